/** What all benchmarks share: the `skedia` command, a cluster that never outlives them, and their output. */
import { fileURLToPath } from 'node:url'
import { E2eCluster } from '../e2e/cluster.ts'
import { E2eUser } from '../e2e/user.ts'

export const bin = fileURLToPath(new URL('../../../bin/skedia.js', import.meta.url))

/** The largest clusters take minutes to start and to stop. */
const commandTimeoutMs = 900_000
/** Calls of `withCleanup` can be nested, and an interrupt waits for all of them. */
const cleanups = new Set<() => Promise<void>>()
const interrupts = ['SIGINT', 'SIGTERM']

/** `measure` creates the cluster with the flags that it needs. */
export function withCluster<T>(
  basePort: number,
  measure: (cluster: E2eCluster, user: E2eUser) => Promise<T>,
): Promise<T> {
  const cluster = new E2eCluster(`bench-${basePort}`, basePort, commandTimeoutMs)
  const user = new E2eUser(cluster)
  return withCleanup(
    () => measure(cluster, user).finally(() => user.close()),
    () => cluster.purge(),
  )
}

/** Cleans up once, also after Ctrl-C, which does not reach the processes of a detached cluster. */
export async function withCleanup<T>(run: () => Promise<T>, cleanUp: () => Promise<void>): Promise<T> {
  let cleaned: Promise<void> | undefined
  const finish = (): Promise<void> => (cleaned ??= cleanUp())
  const onInterrupt = (): void => {
    void Promise.allSettled(Array.from(cleanups, (one) => one())).then(() => process.exit(1))
  }
  cleanups.add(finish)
  for (const signal of interrupts) process.on(signal, onInterrupt)
  try {
    return await run()
  } finally {
    await finish()
    cleanups.delete(finish)
    for (const signal of interrupts) process.off(signal, onInterrupt)
  }
}

/** Starts a Markdown table. */
export function printHeading(cells: readonly string[]): void {
  printRow(cells)
  printRow(cells.map(() => '---'))
}

export function printRow(cells: readonly (string | number)[]): void {
  console.log(`| ${cells.join(' | ')} |`)
}
