/**
 * `npm run bench -- lifecycle`: what a test cluster spends its life on: starting, idling, its first requests
 * and resets. Each round measures Skedia, and then etcd with kube-apiserver.
 */
import { execFile } from 'node:child_process'
import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { jsonMediaType } from '../../../api/meta/codec.ts'
import { parsed } from '../../e2e/cluster.ts'
import { cpuMicroseconds } from '../../processes/children.ts'
import { type Contender, contender } from '../apiserver/contender.ts'
import { PodClient } from '../apiserver/pod-client.ts'
import { bin, printHeading, printRow, withCluster } from '../driver.ts'
import { median } from '../statistics.ts'
import { closedLoop } from '../store/closed-loop.ts'

export interface LifecycleBenchOptions {
  readonly kubeApiserver?: string
  readonly rounds: number
  readonly idleSeconds: number
  readonly port: number
}

const rows = {
  up: 'new default cluster to Ready, ms',
  restart: 'the same cluster again, ms',
  idle: 'idle CPU, % of a core',
  minimal: 'up --minimal to Ready, ms',
  library: 'import and startCluster() in inproc with one member, ms',
  reset: 'reset() of that cluster after 100 objects, ms',
  creates: 'creates per second in the first 1.5 s, 10 clients',
} as const

type Round = Partial<Record<keyof typeof rows, number>>

/** Lets the work of a start finish. */
const settleMs = 10_000

export async function benchLifecycle(options: LifecycleBenchOptions): Promise<void> {
  const own: Round[] = []
  const upstream: Round[] = []
  for (let round = 0; round < options.rounds; round += 1) {
    own.push(await measureSkedia(options))
    if (options.kubeApiserver) upstream.push(await measureUpstream(options, options.kubeApiserver))
  }
  const medianOf = (rounds: readonly Round[], row: string): number => {
    const values = rounds.flatMap((round) => new Map(Object.entries(round)).get(row) ?? [])
    return values.length === 0 ? Number.NaN : median(values)
  }
  printHeading(['', 'Skedia', 'Upstream', 'Ratio'])
  for (const [row, label] of Object.entries(rows)) {
    const [ours, theirs] = [medianOf(own, row), medianOf(upstream, row)]
    const cells = [ours, theirs, ours / theirs].map((value) =>
      Number.isNaN(value) ? '' : Number(value.toPrecision(3)),
    )
    printRow([label, ...cells])
  }
}

async function measureSkedia(options: LifecycleBenchOptions): Promise<Round> {
  const timed = async (start: () => Promise<unknown>): Promise<number> => {
    const startMs = performance.now()
    await start()
    return performance.now() - startMs
  }
  const managed = await withCluster(options.port + 20, async (cluster) => {
    await cluster.purge()
    const flags = ['--runtime=fake', `--base-port=${options.port + 20}`]
    const up = await timed(() => cluster.up(...flags))
    const idle = await idlePercent([...cluster.pids().values()], options)
    await cluster.mustSkedia('down')
    const restart = await timed(() => cluster.up())
    await cluster.purge()
    return { up, idle, restart, minimal: await timed(() => cluster.up(...flags, '--minimal')) }
  })
  const script = fileURLToPath(new URL('library-user.js', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, [script], { cwd: tmpdir() })
  const creates = await whileRunning(contender('skedia', bin, options.port + 1, 3), firstCreates)
  return { ...managed, ...parsed<Round>(stdout), creates }
}

async function measureUpstream(options: LifecycleBenchOptions, binary: string): Promise<Round> {
  const upstream = (members: number): Contender => contender('etcd', binary, options.port + 1, members)
  const idle = await whileRunning(upstream(3), async ({ store, server }, up) => ({
    up,
    idle: await idlePercent([server.pid, ...[0, 1, 2].map((index) => store.pid(index))], options),
  }))
  const single = await whileRunning(upstream(1), async (_, startMs) => startMs)
  return { ...idle, minimal: single, library: single, creates: await whileRunning(upstream(3), firstCreates) }
}

/** `measure` gets the time that the start took. */
async function whileRunning<T>(
  one: Contender,
  measure: (one: Contender, startedInMs: number) => Promise<T>,
): Promise<T> {
  const startMs = performance.now()
  try {
    await one.store.start(one.members)
    await one.server.start()
    return await measure(one, performance.now() - startMs)
  } finally {
    await one.server.close()
    await one.store.close()
  }
}

async function firstCreates({ server }: Contender): Promise<number> {
  const session = server.connect()
  const client = new PodClient(session, jsonMediaType)
  const load = { clients: 10, seconds: 1.5, pids: new Map<string, number>(), warmUpMs: 0 }
  const { perSecond } = await closedLoop({ ...load, request: () => client.create('default') })
  session.destroy()
  return perSecond
}

async function idlePercent(pids: readonly number[], { idleSeconds }: LifecycleBenchOptions): Promise<number> {
  const usedUs = (): number => pids.reduce((sum, pid) => sum + cpuMicroseconds(pid), 0)
  await delay(settleMs)
  const beforeUs = usedUs()
  await delay(idleSeconds * 1000)
  return (usedUs() - beforeUs) / (idleSeconds * 10_000)
}
