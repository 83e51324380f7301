/**
 * `npm run bench -- lifecycle`: what a test cluster spends its life on: starting, idling, its first requests
 * and resets. Each round measures Skedia, and then the same processes of Kubernetes.
 */
import { execFile } from 'node:child_process'
import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { jsonMediaType } from '../../../api/meta/codec.ts'
import { createNodePlatform } from '../../../platform/node/platform.ts'
import { parsed } from '../../e2e/cluster.ts'
import { cpuMicroseconds } from '../../processes/children.ts'
import { requireUpstreamPrograms, UpstreamPlane } from '../../processes/upstream-plane.ts'
import { type Contender, contender } from '../apiserver/contender.ts'
import { PodClient } from '../apiserver/pod-client.ts'
import { bin, printHeading, printRow, withCleanup, withCluster } from '../driver.ts'
import { memoryOf } from '../memory.ts'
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
  idle: 'idle CPU of the control plane, % of a core',
  idleOfAll: 'the same with the node and the supervisor',
  memory: 'idle memory of the control plane, MB',
  memoryOfAll: 'the same with the node and the supervisor, MB',
  minimal: 'up --minimal to Ready, ms',
  library: 'import and startCluster() in inproc with one member, ms',
  reset: 'reset() of that cluster after 100 objects, ms',
  creates: 'creates per second in the first 1.5 s, 10 clients',
} as const

type Round = Partial<Record<keyof typeof rows, number>>

/** Lets the work of a start finish. */
const settleMs = 30_000
const startTimeoutMs = 300_000
/** The processes that both sides have: the store, apiservers, controller-managers and schedulers. */
const controlPlane = /^[macs]\d/

export async function benchLifecycle(options: LifecycleBenchOptions): Promise<void> {
  if (options.kubeApiserver) requireUpstreamPrograms(options.kubeApiserver)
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
  const managed = await withCluster(options.port + 20, async (cluster) => {
    await cluster.purge()
    const flags = ['--runtime=fake', `--base-port=${options.port + 20}`]
    const up = await timed(() => cluster.up(...flags))
    const idle = await idleCost(cluster.pids(), options)
    await cluster.mustSkedia('down')
    const restart = await timed(() => cluster.up())
    await cluster.purge()
    return { up, ...idle, restart, minimal: await timed(() => cluster.up(...flags, '--minimal')) }
  })
  const script = fileURLToPath(new URL('library-user.js', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, [script], { cwd: tmpdir() })
  const creates = await firstCreates(contender('skedia', bin, options.port + 1, 3))
  return { ...managed, ...parsed<Round>(stdout), creates }
}

async function measureUpstream(options: LifecycleBenchOptions, binary: string): Promise<Round> {
  const { port } = options
  const platform = createNodePlatform({ component: 'bench', logLevel: 'silent' })
  const measure = (
    members: number,
    ports: readonly number[],
    more?: (plane: UpstreamPlane) => Promise<Round>,
  ) => {
    const dir = `${tmpdir()}/skedia-bench-upstream-${port}`
    const flags = [
      '--authorization-mode=Node,RBAC',
      '--enable-admission-plugins=ServiceAccount,NodeRestriction',
    ]
    const plane = new UpstreamPlane(platform, { binary, dir, ports, etcdPort: port + 3, members, flags })
    const run = async () => ({
      up: await timed(() => plane.startAll(startTimeoutMs)),
      ...(await more?.(plane)),
    })
    return withCleanup(run, () => plane.close())
  }
  const whole = await measure(3, [port + 1, port + 2], (plane) => idleCost(plane.pids(), options))
  const { up: minimal } = await measure(1, [port + 1])
  const creates = await firstCreates(contender('etcd', binary, port + 1, 3))
  return { ...whole, minimal, library: minimal, creates }
}

async function timed(start: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await start()
  return performance.now() - startMs
}

async function firstCreates({ store, server, members }: Contender): Promise<number> {
  try {
    await store.start(members)
    await server.start()
    const session = server.connect()
    const client = new PodClient(session, jsonMediaType)
    const load = { clients: 10, seconds: 1.5, pids: new Map<string, number>(), warmUpMs: 0 }
    const { perSecond } = await closedLoop({ ...load, request: () => client.create('default') })
    session.destroy()
    return perSecond
  } finally {
    await server.close()
    await store.close()
  }
}

async function idleCost(
  pids: ReadonlyMap<string, number>,
  { idleSeconds }: LifecycleBenchOptions,
): Promise<Round> {
  const sum = (names: RegExp, read: (pid: number) => number): number =>
    [...pids].reduce((total, [name, pid]) => total + (names.test(name) ? read(pid) : 0), 0)
  await delay(Math.min(settleMs, 2 * idleSeconds * 1000))
  const beforeUs = new Map([...pids.values()].map((pid) => [pid, cpuMicroseconds(pid)]))
  await delay(idleSeconds * 1000)
  const percent = (pid: number): number =>
    (cpuMicroseconds(pid) - (beforeUs.get(pid) ?? 0)) / (idleSeconds * 10_000)
  const megabytes = (pid: number): number => memoryOf(pid).pssMb
  return {
    idle: sum(controlPlane, percent),
    idleOfAll: sum(/./, percent),
    memory: sum(controlPlane, megabytes),
    memoryOfAll: sum(/./, megabytes),
  }
}
