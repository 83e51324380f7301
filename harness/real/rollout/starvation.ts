/**
 * Finds the periods in which the test, the cluster or a pod got almost no CPU. Requests then time out, and
 * applications suspect their peers, whatever the chart says.
 *
 * Linux reports for each thread how long it has run, and how long it has waited for a CPU
 * (Documentation/scheduler/sched-stats.rst). A late timer of the test itself also counts, because it shows a
 * machine that was suspended. A container that waits because of its own CPU limit does not count, because it
 * would do so in any cluster.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { pid as ownPid } from 'node:process'
import { type Clock, sleep } from '../../../lib/platform/clock.ts'
import type { TimeSpan } from '../../../lib/trace/trace.ts'

const sampleMs = 1_000
/** A thread is starved if, in one sample, it has waited this long, and this many times as long as it ran. */
const waitedMsMin = 700
const slowdownMin = 9
const threadsPerProcessMax = 16

export interface ThreadTimes {
  readonly ranMs: number
  readonly waitedMs: number
  /** In how many periods its container or pod has reached its CPU limit. */
  readonly throttledCount: number
}

/** Calls `onStarved` with each period, on the clock `nowMs`, until `signal` aborts. */
export async function measureStarvation(
  options: { readonly clock: Clock; readonly clusterDirectory: string; nowMs(): number },
  onStarved: (span: TimeSpan) => void,
  signal: AbortSignal,
): Promise<void> {
  const { clock, clusterDirectory, nowMs } = options
  const processes = new ClusterProcesses(clusterDirectory)
  let before = processes.readThreads()
  for (;;) {
    const startMs = nowMs()
    await sleep(clock, sampleMs, signal)
    const now = processes.readThreads()
    const endMs = nowMs()
    const lateMs = endMs - startMs - sampleMs
    const starvedMs = Math.max(starvedMsBetween(before, now), lateMs >= waitedMsMin ? lateMs : 0)
    // The kernel adds a wait when it ends, so a long one may have begun before this sample.
    if (starvedMs > 0) onStarved({ startMs: Math.min(startMs, endMs - starvedMs), endMs })
    before = now
  }
}

/** The longest wait of a starved thread between two samples, or 0. */
export function starvedMsBetween(
  before: ReadonlyMap<string, ThreadTimes>,
  now: ReadonlyMap<string, ThreadTimes>,
): number {
  let longestMs = 0
  for (const [thread, times] of now) {
    const earlier = before.get(thread)
    if (earlier === undefined || times.throttledCount > earlier.throttledCount) continue
    const waitedMs = times.waitedMs - earlier.waitedMs
    if (waitedMs >= waitedMsMin && waitedMs >= slowdownMin * (times.ranMs - earlier.ranMs))
      longestMs = Math.max(longestMs, waitedMs)
  }
  return longestMs
}

/** This process, those whose command line names the cluster's directory, and their descendants. */
class ClusterProcesses {
  readonly #directory: string
  /** By pid. `own` is a process of Skedia, whose other threads only collect garbage and wait for files. */
  #known = new Map<string, 'own' | 'descendant' | 'other'>()

  constructor(directory: string) {
    this.#directory = directory
  }

  readThreads(): ReadonlyMap<string, ThreadTimes> {
    const pids = list('/proc').filter((name) => /^\d+$/.test(name))
    this.#known = new Map(pids.map((pid) => [pid, this.#classify(pid)]))
    const threads = new Map<string, ThreadTimes>()
    for (const [pid, relation] of this.#known) {
      if (relation === 'other') continue
      const ids = relation === 'own' ? [pid] : list(`/proc/${pid}/task`).slice(0, threadsPerProcessMax)
      const throttledCount = relation === 'own' ? 0 : throttledCountOf(pid)
      for (const id of ids) {
        const [ranNs, waitedNs] = read(`/proc/${pid}/task/${id}/schedstat`).split(' ')
        if (waitedNs !== undefined)
          threads.set(id, { ranMs: Number(ranNs) / 1e6, waitedMs: Number(waitedNs) / 1e6, throttledCount })
      }
    }
    return threads
  }

  #classify(pid: string): 'own' | 'descendant' | 'other' {
    const known = this.#known.get(pid)
    if (known !== undefined) return known
    if (pid === `${ownPid}` || read(`/proc/${pid}/cmdline`).includes(this.#directory)) return 'own'
    const parent = /^PPid:\s+([1-9]\d*)/m.exec(read(`/proc/${pid}/status`))?.[1]
    // The other children of this process are the user's clients, or other clusters.
    if (parent === undefined || parent === `${ownPid}`) return 'other'
    return this.#classify(parent) === 'other' ? 'other' : 'descendant'
  }
}

/** Counts for the process's cgroup and for its parent, which is the pod's. */
function throttledCountOf(pid: string): number {
  const groups = read(`/proc/${pid}/cgroup`)
  const v1 = /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)/m.exec(groups)?.[1]
  const path = v1 === undefined ? `/sys/fs/cgroup${/^0::(.*)/m.exec(groups)?.[1]}` : `/sys/fs/cgroup/cpu${v1}`
  const countAt = (group: string): number =>
    Number(/^nr_throttled (\d+)/m.exec(read(`${group}/cpu.stat`))?.[1] ?? 0)
  // The limit of a group around the whole cluster, as in a CI job, is starvation.
  return path.includes('kubepods') ? countAt(path) + countAt(`${path}/..`) : 0
}

/** Empty if the process has ended, or the system has no /proc. */
function read(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

function list(path: string): readonly string[] {
  try {
    return readdirSync(path)
  } catch {
    return []
  }
}
