/** Reads the results of `delay-probe.ts` after the process has exited. */
import { existsSync, readFileSync } from 'node:fs'

/** A period in which the event loop was blocked. */
export interface EventLoopStall {
  /** Start, in Unix time. */
  readonly atMs: number
  readonly ms: number
  /** CPU time of the main thread. */
  readonly ranMs: number
  /** Time in the run queue. The rest of the stall was spent blocked in system calls. */
  readonly waitedMs: number
  /** Time in GC pauses. */
  readonly gcMs: number
  /** Major page faults of the main thread. */
  readonly pagesRead: number
}

export interface Delays {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
  /** Stalls longer than 5 ms. */
  readonly stalls: readonly EventLoopStall[]
}

/** @throws Error if the process was killed or ran without the probe */
export function readDelays(
  directory: string,
  { name, pid }: { readonly name: string; readonly pid: number },
): Delays {
  const path = `${directory}/delay-${pid}.json`
  if (!existsSync(path)) throw new Error(`${name} wrote no event-loop delays to ${path}`)
  return JSON.parse(readFileSync(path, 'utf8')) as Delays // unsafe: the probe's own file
}

/** True above 50 ms, the limit for a store member. */
export function isLong({ ms }: EventLoopStall): boolean {
  return ms > 50
}

/** How long `stall` overlaps with one of `others`. */
export function sharedMs({ atMs, ms }: EventLoopStall, others: readonly EventLoopStall[]): number {
  const shares = others.map(
    (other) => Math.min(atMs + ms, other.atMs + other.ms) - Math.max(atMs, other.atMs),
  )
  return shares.reduce((sum, share) => sum + Math.max(0, share), 0)
}

/** The length of the stall without its run-queue wait. */
export function ownMs({ ms, waitedMs }: EventLoopStall): number {
  return Math.max(0, ms - waitedMs)
}

/** For example `212 ms at 12:00:03.120: CPU 15, …`. */
export function describeStall({ atMs, ms, ranMs, waitedMs, gcMs, pagesRead }: EventLoopStall): string {
  const all = Math.round(ms)
  const ran = Math.round(ranMs)
  const waited = Math.round(waitedMs)
  const gc = Math.round(gcMs)
  const at = new Date(atMs).toISOString().slice(11, 23)
  return `${all} ms at ${at}: CPU ${ran}, run queue ${waited}, GC ${gc}, major faults ${pagesRead}`
}
