/**
 * `npm run bench -- store`: three Skedia members and three etcd members on the same disk, measured
 * alternately. Both use their defaults, and acknowledge a write after fdatasync on a majority.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { untilCalm, requirePrograms } from '../../../harness/real/children.ts'
import type { LoadResult } from './closed-loop.ts'
import { EtcdCluster, installedEtcdVersion } from './etcd-cluster.ts'
import { type BenchReport, type BenchRow, thisMachine, toMarkdown, reportAsText } from './report.ts'
import {
  type FanOut,
  failover,
  fanOut,
  fill,
  type LoadKind,
  listedKey,
  listedKeys,
  loadSubject,
  residentMb,
  restartMs,
} from './scenarios.ts'
import { SkediaCluster } from './skedia-cluster.ts'
import { soak } from './soak.ts'
import type { MeasuredCluster, BenchSubject } from './subject.ts'

/** In the order in which they run: memory is read before anything else has been written. */
export const defaultScenarios = [
  'memory',
  'list',
  'get',
  'watch',
  'put',
  'txn',
  'failover',
  'restart',
] as const
export const scenarioNames = [...defaultScenarios, 'soak'] as const
export type ScenarioName = (typeof scenarioNames)[number]

export interface StoreBenchOptions {
  readonly only: readonly ScenarioName[]
  /** Label substrings that select subjects. */
  readonly subjects?: readonly string[]
  readonly seconds: number
  readonly rounds: number
  readonly clients: readonly number[]
  readonly restartKeys: number
  /** The duration of the soak test. */
  readonly minutes: number
  readonly tls: boolean
  readonly grpc: boolean
  readonly markdown?: true
  readonly port: number
  readonly out?: string
}

interface Bench {
  readonly options: StoreBenchOptions
  readonly subjects: readonly BenchSubject[]
  readonly rows: BenchRow[]
}

/** Runs the selected scenarios and prints the report. */
export async function benchStore(options: StoreBenchOptions): Promise<void> {
  if (options.subjects?.some((label) => label.includes('etcd'))) requirePrograms('etcd')
  const version = installedEtcdVersion()
  const root = `${tmpdir()}/skedia-bench-${process.pid}`
  // The soak test starts its own cluster, with no others running.
  const isSoakAlone = options.only.every((name) => name === 'soak')
  const wants = (label: string) =>
    !isSoakAlone && (options.subjects?.some((each) => label.includes(each)) ?? true)
  const skedia = new SkediaCluster({
    directory: `${root}/skedia`,
    basePort: options.port,
    isTls: options.tls,
  })
  const etcd = new EtcdCluster({ directory: `${root}/etcd`, basePort: options.port + 100 })
  const subjects = [
    ...(wants('skedia native') ? [skedia.native()] : []),
    ...(options.grpc && wants('skedia gRPC') ? [skedia.grpc()] : []),
    ...(version !== undefined && wants('etcd gRPC') ? [etcd.grpc()] : []),
  ]
  const clusters = [...new Set<MeasuredCluster>(subjects.map(({ cluster }) => cluster))]
  try {
    if (clusters.includes(skedia)) await skedia.open()
    if (clusters.includes(etcd)) await etcd.open()
    const bench: Bench = { options, subjects, rows: [] }
    for (const name of scenarioNames) if (options.only.includes(name)) await scenarios[name](bench)
    report(options, {
      machine: thisMachine(),
      etcd: version,
      connections: options.tls ? 'TLS' : 'plaintext',
      seconds: options.seconds,
      rows: bench.rows,
    })
  } finally {
    await Promise.all([skedia.close(), etcd.close()])
    rmSync(root, { recursive: true, force: true })
  }
}

const scenarios: Readonly<Record<ScenarioName, (bench: Bench) => Promise<void>>> = {
  memory: benchMemory,
  list: async (bench) => {
    await ensureListed(bench)
    await benchLoad(bench, 'list-500', { what: 'list 500 of 100,000', clients: [10] })
    await benchLoad(bench, 'list-1', { what: 'list limit=1 of 100,000', clients: [1] })
  },
  get: async (bench) => {
    await ensureListed(bench)
    await benchLoad(bench, 'get', { what: 'get, linearizable', clients: [1, 100] })
    await benchLoad(bench, 'serializable-get', { what: 'get, serializable', clients: [1, 100] })
  },
  watch: benchWatch,
  put: (bench) => benchLoad(bench, 'put', { what: 'put 1 KiB', clients: bench.options.clients }),
  txn: (bench) => benchLoad(bench, 'txn', { what: 'Kubernetes txn 1 KiB', clients: [10, 100] }),
  failover: benchFailover,
  restart: benchRestart,
  soak: benchSoak,
}

/** The first subject of each cluster: a cluster's data does not depend on the protocol. */
function perCluster({ subjects }: Bench): readonly BenchSubject[] {
  return subjects.filter(({ cluster }, i) => subjects.findIndex((other) => other.cluster === cluster) === i)
}

const warmUpSliceSeconds = 2
const warmUpSlicesMax = 15
const filled = new WeakSet<MeasuredCluster>()

async function ensureListed(bench: Bench): Promise<void> {
  for (const subject of perCluster(bench)) {
    if (filled.has(subject.cluster)) continue
    const startMs = performance.now()
    await fill(subject, listedKey, listedKeys)
    filled.add(subject.cluster)
    console.log(
      `${subject.label}: ${listedKeys} keys written in ${Math.round(performance.now() - startMs)} ms`,
    )
  }
}

async function benchMemory(bench: Bench): Promise<void> {
  await ensureListed(bench)
  for (const subject of perCluster(bench)) {
    const rounds = residentMb(subject.cluster)
    add(bench, { what: 'resident, 100,000 keys', subject: subject.cluster.name, unit: 'MB', rounds })
  }
}

async function benchLoad(
  bench: Bench,
  kind: LoadKind,
  plan: { readonly what: string; readonly clients: readonly number[] },
): Promise<void> {
  const { options, subjects } = bench
  const { seconds, rounds } = options
  const warmUp = { clients: 100, seconds: warmUpSliceSeconds }
  for (const subject of subjects) await settle(() => loadSubject(subject, kind, warmUp))
  for (const clients of plan.clients) {
    const results = new Map<string, LoadResult[]>()
    for (let round = 0; round < rounds; round += 1) {
      for (const subject of subjects) {
        await untilCalm()
        note(results, subject.label, await loadSubject(subject, kind, { clients, seconds }))
      }
    }
    const what = `${plan.what}, ${clients} client${clients === 1 ? '' : 's'}`
    for (const [subject, measured] of results) add(bench, rowOf(what, subject, measured))
  }
}

/** Warms up the JIT compiler: runs the load until the cost per request fails to drop twice in a row. */
async function settle(load: () => Promise<LoadResult>): Promise<void> {
  let least = Number.POSITIVE_INFINITY
  let steady = 0
  for (let slice = 0; slice < warmUpSlicesMax && steady < 2; slice += 1) {
    const cost = Object.values((await load()).cpuUs).reduce((sum, each) => sum + each, 0)
    steady = cost < 0.95 * least ? 0 : steady + 1
    least = Math.min(least, cost)
  }
}

function note(results: Map<string, LoadResult[]>, subject: string, result: LoadResult): void {
  results.set(subject, [...(results.get(subject) ?? []), result])
}

function rowOf(what: string, subject: string, results: readonly LoadResult[]): BenchRow {
  const sorted = [...results].sort((one, other) => one.perSecond - other.perSecond)
  const middle = sorted[sorted.length >> 1]
  return {
    what,
    subject,
    unit: 'per second',
    rounds: results.map(({ perSecond }) => perSecond),
    p50Ms: results.map(({ p50Ms }) => p50Ms),
    p99Ms: results.map(({ p99Ms }) => p99Ms),
    failed: results.reduce((sum, { failed }) => sum + failed, 0),
    ...(middle === undefined ? {} : { cpuUs: middle.cpuUs }),
  }
}

async function benchWatch(bench: Bench): Promise<void> {
  const { subjects, options } = bench
  const warmUp = { clients: 10, seconds: warmUpSliceSeconds }
  for (const subject of subjects) await settle(() => loadSubject(subject, 'watch', warmUp))
  const found = new Map<BenchSubject, FanOut[]>(subjects.map((subject) => [subject, []]))
  for (let round = 0; round < options.rounds; round += 1) {
    for (const [subject, rounds] of found) {
      await untilCalm()
      rounds.push(await fanOut(subject))
    }
  }
  for (const [subject, rounds] of found) {
    const leaderUs = rounds.map((each) => each.leaderUs).sort((one, other) => one - other)
    add(bench, {
      what: 'one event to 1,000 watchers',
      subject: subject.label,
      unit: 'ms',
      rounds: rounds.map(({ p99Ms }) => p99Ms),
      p50Ms: rounds.map(({ p50Ms }) => p50Ms),
      p99Ms: rounds.map(({ p99Ms }) => p99Ms),
      cpuUs: { leader: leaderUs[leaderUs.length >> 1] ?? 0 },
    })
  }
}

async function benchFailover(bench: Bench): Promise<void> {
  const labels = { kill: 'kill -9', pause: 'SIGSTOP', cut: 'cut links' }
  for (const fault of ['kill', 'pause', 'cut'] as const) {
    for (const subject of perCluster(bench)) {
      // etcd has no fault port.
      if (fault === 'cut' && subject.cluster.name === 'etcd') continue
      const rounds: number[] = []
      for (let round = 0; round < bench.options.rounds; round += 1)
        rounds.push(await failover(subject, fault))
      add(bench, { what: `${labels[fault]} of the leader`, subject: subject.label, unit: 'ms', rounds })
    }
  }
}

async function benchRestart(bench: Bench): Promise<void> {
  const { restartKeys } = bench.options
  if (restartKeys === 0) return
  for (const subject of perCluster(bench)) {
    const startMs = performance.now()
    await fill(subject, (n) => `/bench/restart/${`${n}`.padStart(9, '0')}`, restartKeys)
    console.log(
      `${subject.label}: ${restartKeys} keys written in ${Math.round(performance.now() - startMs)} ms`,
    )
    const what = `restart with ${restartKeys.toLocaleString('en')} keys`
    add(bench, {
      what,
      subject: subject.cluster.name,
      unit: 'ms',
      rounds: [await restartMs(subject.cluster)],
    })
  }
}

async function benchSoak(bench: Bench): Promise<void> {
  const { tls, port, minutes } = bench.options
  const directory = `${tmpdir()}/skedia-soak-${process.pid}`
  const rows = await soak({ directory, basePort: port + 250, isTls: tls, minutes })
  for (const row of rows) add(bench, row)
}

/** Prints each row immediately, so that an interrupted run still gives results. */
function add(bench: Bench, row: BenchRow): void {
  bench.rows.push(row)
  const values = row.rounds.map((each) => Math.round(each * 100) / 100).join(' ')
  const cpu = Object.entries(row.cpuUs ?? {}).map(([name, us]) => `${name} ${us.toFixed(1)}`)
  console.log(
    `${row.what}: ${row.subject}: ${values} ${row.unit}${cpu.length > 0 ? `; µs CPU: ${cpu.join(', ')}` : ''}`,
  )
}

function report(options: StoreBenchOptions, found: BenchReport): void {
  console.log(`\n${options.markdown ? toMarkdown(found) : reportAsText(found)}`)
  const stamp = new Date().toISOString().slice(0, 19).replaceAll(':', '')
  const path = options.out ?? `bench-results/store-${stamp}.json`
  mkdirSync('bench-results', { recursive: true })
  writeFileSync(path, `${JSON.stringify({ v: 1, ...found }, undefined, 2)}\n`)
  console.log(`written to ${path}`)
}
