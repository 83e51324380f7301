/**
 * `npm run bench -- lifecycle`: what a test cluster spends its life on: starting, idling, its first requests
 * and resets. Each round measures Skedia and the same processes of Kubernetes.
 */
import { execFile } from 'node:child_process'
import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { jsonMediaType } from '../../../lib/api/meta/codec.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { type E2eCluster, parseJsonOutput } from '../../e2e/cluster.ts'
import { cpuMicroseconds } from '../../../harness/real/children.ts'
import { requireUpstreamPrograms, UpstreamPlane } from '../../processes/upstream-plane.ts'
import { type Contender, contender } from '../apiserver/contender.ts'
import { BenchPodClient } from '../apiserver/pod-client.ts'
import { bin, printHeading, printRow, withCleanup, withCluster } from '../driver.ts'
import { memoryOf } from '../memory.ts'
import { spread } from '../statistics.ts'
import { closedLoop } from '../store/closed-loop.ts'
import { deployToRunning } from './pod-start.ts'

export const lifecycleParts = ['start', 'idle', 'idle-machines', 'pods', 'library', 'requests'] as const
type LifecyclePart = (typeof lifecycleParts)[number]

export interface LifecycleBenchOptions {
  readonly kubeApiserver?: string
  readonly only: readonly LifecyclePart[]
  readonly rounds: number
  readonly idleSeconds: number
  readonly port: number
}

/** By the label of their row. */
type Figures = Readonly<Record<string, number>>

type Round = readonly [skedia: Figures, upstream: Figures]

type Part = { readonly title: string } & (Alternating | { readonly idle: Layout })

interface Alternating {
  readonly skedia: (options: LifecycleBenchOptions) => Promise<Figures>
  readonly upstream?: (options: LifecycleBenchOptions, binary: string) => Promise<Figures>
}

/** The flags of `skedia up`, and the same numbers of processes for Kubernetes. */
const layouts = {
  default: { flags: [], members: 3, replicas: 2 },
  machines: { flags: ['--machines=3'], members: 3, replicas: 3 },
  minimal: { flags: ['--minimal'], members: 1, replicas: 1 },
} as const

type Layout = (typeof layouts)[keyof typeof layouts]

/** Lets the work of a start finish. */
const settleMs = 30_000
const startTimeoutMs = 300_000
/** The groups of processes that are measured. Skedia and Kubernetes both have all groups except the last. */
const groups = {
  'the control plane': /^[macs]\d/,
  'its store': /^m\d/,
  'its apiservers': /^a\d/,
  'its controller-managers and schedulers': /^[cs]\d/,
  'the nodes and the supervisor': /^(?![macs]\d)/,
}
const libraryLabel = 'import and startCluster() with one member, ms'

const parts: Readonly<Record<LifecyclePart, Part>> = {
  start: {
    title: 'Start with simulated pods',
    skedia: (options) => compareStarts((layout) => withSkedia(options, layout, startCost)),
    upstream: (options, binary) =>
      compareStarts((layout) => withUpstream(options, binary, layout, startCost)),
  },
  idle: { title: 'The idle default cluster', idle: layouts.default },
  'idle-machines': { title: 'Three idle machines', idle: layouts.machines },
  pods: { title: 'Start with real pods', skedia: realPods },
  library: {
    title: 'The library in inproc',
    skedia: libraryTimes,
    upstream: (options, binary) =>
      withUpstream(options, binary, layouts.minimal, async (_, ms) => ({ [libraryLabel]: ms })),
  },
  requests: {
    title: 'The first requests',
    skedia: ({ port }) => firstCreates(contender('skedia', bin, port + 1, 3)),
    upstream: ({ port }, binary) => firstCreates(contender('etcd', binary, port + 1, 3)),
  },
}

export async function benchLifecycle(options: LifecycleBenchOptions): Promise<void> {
  const { kubeApiserver } = options
  if (kubeApiserver) requireUpstreamPrograms(kubeApiserver)
  for (const part of options.only.map((name) => parts[name])) {
    const rounds = await ('idle' in part ? idleRounds(options, part.idle) : alternate(options, part))
    printHeading([`${part.title}: median (range)`, 'Skedia', 'Upstream', 'Ratio'])
    for (const label of Object.keys(rounds[0]?.[0] ?? {})) {
      const values = rounds.map(([{ [label]: ours = NaN }, { [label]: theirs = NaN }]) => [
        ours,
        theirs,
        ours / theirs,
      ])
      const column = (at: number) =>
        values
          .map((row) => row[at])
          .filter(isDefined)
          .filter(Number.isFinite)
      printRow([label, ...[0, 1, 2].map((at) => spread(column(at)))])
    }
    console.log()
  }
}

async function alternate(
  options: LifecycleBenchOptions,
  { skedia, upstream }: Alternating,
): Promise<readonly Round[]> {
  const { kubeApiserver } = options
  const rounds: Round[] = []
  while (rounds.length < options.rounds)
    rounds.push([
      await skedia(options),
      kubeApiserver && upstream ? await upstream(options, kubeApiserver) : {},
    ])
  return rounds
}

type Measure<T> = (started: Pick<E2eCluster, 'pids'>, startMs: number) => Promise<T>

function withSkedia<T>({ port }: LifecycleBenchOptions, { flags }: Layout, measure: Measure<T>): Promise<T> {
  return withCluster(port + 20, async (cluster) =>
    measure(cluster, await timeToCreate(cluster, '--runtime=fake', ...flags)),
  )
}

function withUpstream<T>(
  { port }: LifecycleBenchOptions,
  binary: string,
  { members, replicas }: Layout,
  measure: Measure<T>,
): Promise<T> {
  const plane = new UpstreamPlane(createNodePlatform({ component: 'bench', logLevel: 'silent' }), {
    binary,
    dir: `${tmpdir()}/skedia-bench-upstream-${port}`,
    ports: Array.from({ length: replicas }, (_, index) => port + 1 + index),
    etcdPort: port + 4,
    members,
    flags: ['--authorization-mode=Node,RBAC', '--enable-admission-plugins=ServiceAccount,NodeRestriction'],
  })
  return withCleanup(
    async () => measure(plane, await timed(() => plane.startAll(startTimeoutMs))),
    () => plane.close(),
  )
}

interface StartCost {
  readonly ms: number
  readonly cpuMs: number
}

async function startCost(started: Pick<E2eCluster, 'pids'>, ms: number): Promise<StartCost> {
  return {
    ms,
    cpuMs: [...started.pids().values()].reduce((sum, pid) => sum + cpuMicroseconds(pid) / 1000, 0),
  }
}

async function compareStarts(start: (layout: Layout) => Promise<StartCost>): Promise<Figures> {
  // Measure the minimal layout first. The first start after a build is slower because it fills the code
  // caches, and that must not make the other layouts look cheap by comparison.
  const minimal = await start(layouts.minimal)
  const plain = await start(layouts.default)
  const machines = await start(layouts.machines)
  return {
    'up to Ready, ms': plain.ms,
    'up --minimal to Ready, ms': minimal.ms,
    'up --machines 3 to Ready, ms': machines.ms,
    'three machines against the default': machines.ms / plain.ms,
    'the same in CPU time': machines.cpuMs / plain.cpuMs,
  }
}

/** Both sides idle at the same time, so that a change in the machine's speed affects both. */
function idleRounds(options: LifecycleBenchOptions, layout: Layout): Promise<readonly Round[]> {
  const { kubeApiserver, idleSeconds } = options
  return withSkedia(options, layout, (cluster) => {
    const measure = async (plane?: Pick<E2eCluster, 'pids'>): Promise<readonly Round[]> => {
      await delay(Math.min(settleMs, 2 * idleSeconds * 1000))
      const rounds: Round[] = []
      while (rounds.length < options.rounds)
        rounds.push(
          await Promise.all([
            idleCost(cluster.pids(), options),
            idleCost(plane?.pids() ?? new Map(), options),
          ]),
        )
      return rounds
    }
    return kubeApiserver ? withUpstream(options, kubeApiserver, layout, measure) : measure()
  })
}

function realPods({ port }: LifecycleBenchOptions): Promise<Figures> {
  return withCluster(port + 20, async (cluster, user): Promise<Figures> => {
    const machines = await timeToCreate(cluster, '--runtime=auto', ...layouts.machines.flags)
    if (!cluster.hasRealPods) return { [`not measured: ${cluster.file.runtime.reason}`]: NaN }
    const plain = await timeToCreate(cluster, '--runtime=auto')
    await cluster.mustSkedia('down')
    return {
      'up to Ready, ms': plain,
      'the same cluster again, ms': await timed(() => cluster.up()),
      'a new Deployment until its pod runs, ms': await deployToRunning(cluster, user),
      'up --machines 3 to Ready, ms': machines,
      'three machines against the default': machines / plain,
    }
  })
}

async function libraryTimes(): Promise<Figures> {
  const script = fileURLToPath(new URL('library-user.js', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, [script], { cwd: tmpdir() })
  const { library, reset } = parseJsonOutput<Record<'library' | 'reset', number>>(stdout)
  return { [libraryLabel]: library, 'reset() after 100 objects, ms': reset }
}

async function timeToCreate(cluster: E2eCluster, ...flags: readonly string[]): Promise<number> {
  await cluster.purge()
  return timed(() => cluster.create(`--timeout=${startTimeoutMs / 1000}`, ...flags))
}

async function timed(start: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await start()
  return performance.now() - startMs
}

async function firstCreates({ store, server, members }: Contender): Promise<Figures> {
  try {
    await store.start(members)
    await server.start()
    const session = server.connect()
    const client = new BenchPodClient(session, jsonMediaType)
    const load = { clients: 10, seconds: 1.5, pids: new Map<string, number>(), warmUpMs: 0 }
    const { perSecond } = await closedLoop({ ...load, request: () => client.create('default') })
    session.destroy()
    return { 'creates per second in the first 1.5 s, 10 clients': perSecond }
  } finally {
    await server.close()
    await store.close()
  }
}

async function idleCost(
  pids: ReadonlyMap<string, number>,
  { idleSeconds }: LifecycleBenchOptions,
): Promise<Figures> {
  const sum = (names: RegExp, read: (pid: number) => number): number =>
    [...pids].reduce((total, [name, pid]) => total + (names.test(name) ? read(pid) : 0), 0)
  const beforeUs = new Map([...pids.values()].map((pid) => [pid, cpuMicroseconds(pid)]))
  await delay(idleSeconds * 1000)
  const percent = (pid: number): number =>
    (cpuMicroseconds(pid) - (beforeUs.get(pid) ?? 0)) / (idleSeconds * 10_000)
  const megabytes = (pid: number): number => memoryOf(pid).pssMb
  const present = Object.entries(groups).filter(([, names]) =>
    [...pids.keys()].some((name) => names.test(name)),
  )
  return Object.fromEntries([
    ...present.map(([group, names]) => [`CPU of ${group}, % of a core`, sum(names, percent)]),
    ...present.map(([group, names]) => [`memory of ${group}, MB`, sum(names, megabytes)]),
  ])
}
