/**
 * Distributes tests over `e2e.test` processes and clusters.
 *
 * Starting `e2e.test` costs seconds of CPU time, so short tests share a process. Long tests start first, so
 * that none is left running alone at the end.
 */
import type { E2eTest } from './e2e-test.ts'
import type { Result } from './results.ts'

/** The tests of one process, which runs them one after another. */
export type TestBatch = readonly string[]

export interface TestSchedule {
  readonly parallel: readonly TestBatch[]
  readonly serial: readonly TestBatch[]
}

const batchSeconds = 180
const unknownTestSeconds = 30
/** The least time that a test takes, for creating and deleting its namespace. */
const testSecondsMin = 10

/** `earlier` supplies the expected durations. */
export function planSchedule(tests: readonly E2eTest[], earlier: readonly Result[]): TestSchedule {
  const known = new Map(earlier.map(({ test, seconds }) => [test, Math.max(seconds, testSecondsMin)]))
  const secondsOf = (name: string): number => known.get(name) ?? unknownTestSeconds
  const batchesOf = (isSerial: boolean): readonly TestBatch[] => {
    const names = tests.filter((test) => test.isSerial === isSerial).map(({ name }) => name)
    const batches: { names: string[]; seconds: number }[] = []
    for (const name of names.sort((a, b) => secondsOf(b) - secondsOf(a))) {
      const last = batches.at(-1)
      if (last !== undefined && last.seconds + secondsOf(name) <= batchSeconds) {
        last.names.push(name)
        last.seconds += secondsOf(name)
      } else {
        batches.push({ names: [name], seconds: secondsOf(name) })
      }
    }
    return batches.map((batch) => batch.names)
  }
  return { parallel: batchesOf(false), serial: batchesOf(true) }
}

/**
 * The first cluster runs the parallel batches, `processes` at a time, and then serial ones. Any other cluster
 * runs serial batches from the start. A serial batch always has its cluster to itself.
 */
export async function runTestSchedule<Cluster>(
  schedule: TestSchedule,
  { clusters, processes }: { readonly clusters: readonly Cluster[]; readonly processes: number },
  run: (cluster: Cluster, batch: TestBatch) => Promise<void>,
): Promise<void> {
  const parallel = [...schedule.parallel]
  const serial = [...schedule.serial]
  const drain = async (queue: TestBatch[], cluster: Cluster): Promise<void> => {
    for (let batch = queue.shift(); batch !== undefined; batch = queue.shift()) await run(cluster, batch)
  }
  await Promise.all(
    clusters.map(async (cluster, index) => {
      if (index === 0) await Promise.all(Array.from({ length: processes }, () => drain(parallel, cluster)))
      await drain(serial, cluster)
    }),
  )
}
