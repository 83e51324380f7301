/**
 * Records event-loop delay and the causes of each stall, and writes them to `SKEDIA_PROBE_DIR` at exit. The
 * soak test loads it into members with `node --import`.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { monitorEventLoopDelay, PerformanceObserver } from 'node:perf_hooks'
import { setInterval } from 'node:timers'
import type { Delays, EventLoopStall } from './delays.ts'

const tickMs = 10
const stallMsMin = 5
/** Shorter GC pauses cannot explain a stall. */
const gcMsMin = 5
const stallsMax = 100_000

const delay = monitorEventLoopDelay({ resolution: 5 })
delay.enable()

const collections: { readonly startMs: number; readonly endMs: number }[] = []
new PerformanceObserver((list) => {
  for (const { startTime, duration } of list.getEntries())
    if (duration >= gcMsMin) collections.push({ startMs: startTime, endMs: startTime + duration })
}).observe({ entryTypes: ['gc'] })

const mainThread = `/proc/self/task/${process.pid}`

/**
 * The main thread's CPU time and run-queue wait (sched-stats.rst), and its major page faults (majflt in
 * proc(5), the tenth field after the name).
 */
function scheduled(): Pick<EventLoopStall, 'ranMs' | 'waitedMs' | 'pagesRead'> {
  if (process.platform !== 'linux') return { ranMs: 0, waitedMs: 0, pagesRead: 0 } // needs procfs
  const [ranNs, waitedNs] = readFileSync(`${mainThread}/schedstat`, 'utf8').split(' ')
  const stat = readFileSync(`${mainThread}/stat`, 'utf8')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return { ranMs: Number(ranNs) / 1e6, waitedMs: Number(waitedNs) / 1e6, pagesRead: Number(fields[9]) }
}

const stalls: Omit<EventLoopStall, 'gcMs'>[] = []
let before = { atMs: performance.now(), ...scheduled() }
setInterval(() => {
  const now = { atMs: performance.now(), ...scheduled() }
  const ms = now.atMs - before.atMs - tickMs
  if (ms > stallMsMin && stalls.length < stallsMax) {
    stalls.push({
      atMs: before.atMs,
      ms,
      ranMs: now.ranMs - before.ranMs,
      waitedMs: now.waitedMs - before.waitedMs,
      pagesRead: now.pagesRead - before.pagesRead,
    })
  }
  before = now
}, tickMs).unref()

/** The part of the stall spent in GC pauses. */
function gcMsOf({ atMs, ms }: Omit<EventLoopStall, 'gcMs'>): number {
  const endMs = atMs + ms + tickMs
  const shares = collections.map((each) => Math.min(each.endMs, endMs) - Math.max(each.startMs, atMs))
  return shares.reduce((sum, share) => sum + Math.max(0, share), 0)
}

process.on('exit', () => {
  const directory = process.env['SKEDIA_PROBE_DIR']
  if (directory === undefined) return
  const found: Delays = {
    p50Ms: delay.percentile(50) / 1e6,
    p99Ms: delay.percentile(99) / 1e6,
    maxMs: delay.max / 1e6,
    stalls: stalls.map((stall) => ({
      ...stall,
      atMs: performance.timeOrigin + stall.atMs,
      gcMs: gcMsOf(stall),
    })),
  }
  writeFileSync(`${directory}/delay-${process.pid}.json`, JSON.stringify(found))
})
