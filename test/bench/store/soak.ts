/**
 * A soak test: full load for many minutes, to reveal elections, event-loop stalls, failed requests and memory
 * growth. History is compacted after one minute; Kubernetes keeps five, but writes far less.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { prefixEnd, type StoreClient } from '../../../store/client/index.ts'
import { end, pidOf, startChild, untilCalm } from '../../../harness/real/children.ts'
import { describeStall, isLong, ownMs, readDelays, type EventLoopStall, sharedMs } from './delays.ts'
import type { LoadResult } from './closed-loop.ts'
import type { BenchRow } from './report.ts'
import { loadSubject, residentMb, writtenKey, writtenPrefix } from './scenarios.ts'
import { SkediaCluster, type SkediaClusterOptions } from './skedia-cluster.ts'

const clients = 100
const readers = 5
const readPauseMs = 20
/** Like two apiservers. */
const watchers = 2
const probe = new URL('./delay-probe.js', import.meta.url).href
const idleLoop = fileURLToPath(new URL('./idle-loop.js', import.meta.url))

/** The results of one minute, or of half the run if that is shorter. */
interface Interval {
  readonly load: LoadResult
  readonly residentMb: readonly number[]
}

export interface SoakOptions extends SkediaClusterOptions {
  readonly minutes: number
}

/** Runs the load on a dedicated cluster. */
export async function soak(options: SoakOptions): Promise<readonly BenchRow[]> {
  const { directory, minutes } = options
  const env = { NODE_OPTIONS: `--import=${probe}`, SKEDIA_PROBE_DIR: directory }
  const cluster = new SkediaCluster({ ...options, flags: ['--auto-compaction-retention=1m'], env })
  try {
    await cluster.open()
    const idle = startChild({ path: process.execPath, args: [idleLoop], env, name: 'idle', directory })
    await untilCalm()
    const newChanges = roleChangesOf(cluster)
    await newChanges()
    let elections = 0
    const sinceMs = performance.timeOrigin + performance.now()
    const others = startBackgroundLoad(cluster.client())
    const intervals: Interval[] = []
    const count = Math.max(2, Math.round(minutes))
    for (let n = 1; n <= count; n += 1) {
      const load = await loadSubject(cluster.native(), 'put', { clients, seconds: (minutes * 60) / count })
      intervals.push({ load, residentMb: residentMb(cluster) })
      console.log(
        `soak ${n} of ${count}: ${Math.round(load.perSecond)} puts per second, ${load.failed} failed`,
      )
      for (const change of await newChanges()) {
        console.log(`  ${change}`)
        if (change.includes(' leader: ')) elections += 1
      }
    }
    const failed = intervals.reduce((sum, { load }) => sum + load.failed, await others.end())
    // Members report their stalls on exit.
    await cluster.stop()
    await end(idle, 'SIGTERM')
    const stallsOf = (name: string, pid: number) =>
      readDelays(directory, { name, pid }).stalls.filter(({ atMs }) => atMs >= sinceMs)
    const machine = stallsOf('the idle event loop', pidOf(idle))
    return [
      ...intervalRows('first', intervals[0], minutes),
      ...intervalRows('last', intervals.at(-1), minutes),
      row('failed requests', 'skedia native', 'times', [failed]),
      row('elections after the first', 'skedia', 'times', [elections]),
      row('stalls over 50 ms', 'idle event loop', 'times', [machine.filter(isLong).length]),
      row('longest stall', 'idle event loop', 'ms', [longest(machine)]),
      ...cluster.members.flatMap(({ name, pid }) => stallRows(name, stallsOf(name, pid), machine)),
    ]
  } finally {
    await cluster.close()
  }
}

function row(what: string, subject: string, unit: BenchRow['unit'], rounds: readonly number[]): BenchRow {
  return { what: `soak: ${what}`, subject, unit, rounds }
}

function intervalRows(which: string, interval: Interval | undefined, minutes: number): readonly BenchRow[] {
  if (interval === undefined) return []
  const { load } = interval
  const when = `${which} ${minutes < 2 ? 'half' : 'minute'}`
  const puts = row(`puts, ${clients} clients, ${when}`, 'skedia native', 'per second', [load.perSecond])
  return [
    { ...puts, p50Ms: [load.p50Ms], p99Ms: [load.p99Ms], cpuUs: load.cpuUs },
    row(`resident, ${when}`, 'skedia', 'MB', interval.residentMb),
  ]
}

/**
 * Summarizes a member's stalls. The worst are printed, with their overlap with stalls of the whole machine.
 */
function stallRows(
  name: string,
  stalls: readonly EventLoopStall[],
  machine: readonly EventLoopStall[],
): readonly BenchRow[] {
  const long = stalls.filter(isLong)
  const worst = [...long].sort((one, other) => other.ms - one.ms).slice(0, 10)
  for (const stall of worst) {
    const shared = Math.round(sharedMs(stall, machine))
    console.log(`${name} stalled for ${describeStall(stall)}; delay of the idle event loop: ${shared}`)
  }
  const own = stalls.map(ownMs)
  return [
    row('stalls over 50 ms', name, 'times', [long.length]),
    row('own stalls over 50 ms', name, 'times', [own.filter((ms) => ms > 50).length]),
    row('longest stall', name, 'ms', [longest(stalls)]),
    row('longest own stall', name, 'ms', [Math.max(0, ...own)]),
  ]
}

function longest(stalls: readonly EventLoopStall[]): number {
  return Math.max(0, ...stalls.map(({ ms }) => ms))
}

/** Returns a function that fetches new changes of role, term or leader. A member keeps its last sixteen. */
function roleChangesOf(cluster: SkediaCluster): () => Promise<readonly string[]> {
  const known = new Set<string>()
  return async () => {
    const reported = await Promise.all(
      cluster.members.map(async (member) => {
        const { changes = [] } = (await cluster.status(member))?.detail ?? {}
        return changes.map((change) => `${member.name}: ${change}`)
      }),
    )
    const fresh = reported.flat().filter((change) => !known.has(change))
    for (const change of fresh) known.add(change)
    return fresh
  }
}

/** Runs background reads and watches. `end` returns the number of failures. */
function startBackgroundLoad(client: StoreClient): { end(): Promise<number> } {
  const state = { isOver: false, failed: 0 }
  const prefix = Buffer.from(writtenPrefix)
  const withRetries = async (work: () => Promise<unknown>) => {
    while (!state.isOver) {
      await work().catch(() => {
        if (!state.isOver) state.failed += 1
      })
    }
  }
  const read = async (n: number) => {
    await client.range({ key: Buffer.from(writtenKey(n)) })
    await delay(readPauseMs)
  }
  const watch = async () => {
    const events = client.watch({ key: prefix, rangeEnd: prefixEnd(prefix) })
    while ((await events.read()) !== undefined);
    throw new Error('a watch has ended')
  }
  const all = [
    ...Array.from({ length: readers }, (_, n) => withRetries(() => read(n))),
    ...Array.from({ length: watchers }, () => withRetries(watch)),
  ]
  return {
    end: async () => {
      state.isOver = true
      await client.close()
      await Promise.all(all)
      return state.failed
    },
  }
}
