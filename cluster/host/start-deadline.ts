/** A deadline for a process to become ready that also suits a machine which is short of CPU. */
import type { Clock } from '../../lib/platform/clock.ts'
import { isProcessBusy, type Processes } from '../../lib/platform/processes.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'

interface DeadlinePlatform {
  readonly clock: Pick<Clock, 'monotonicMs' | 'slowdown'>
  readonly processes: Pick<Processes, 'find'>
}

/**
 * At most this much busy time is left out of the count, so that the wait also ends for a process that never
 * stops computing.
 */
const busyMaxMs = 300_000

/**
 * Time does not count while the process is busy, unless the process has restarted since the first poll.
 * @returns a function to poll with the current pid, which tells whether the deadline has passed
 */
export function startDeadline(
  platform: DeadlinePlatform,
  timeoutMs: number,
): (pid: number | undefined) => boolean {
  const idleMs = idleStopwatch(platform)
  let firstPid: number | undefined
  return (pid) => {
    firstPid ??= pid
    return (
      idleMs(pid !== undefined && pid === firstPid ? [pid] : []) >
      stretchMs(timeoutMs, platform.clock.slowdown())
    )
  }
}

/**
 * A stopwatch that stops while one of the processes runs, or waits for a CPU or its disk. The caller cannot
 * infer those waits from its own slowdown, because the kernel prefers a mostly idle process such as the
 * caller.
 * @returns a function to poll with the current pids, which returns the time counted so far
 */
export function idleStopwatch({ clock, processes }: DeadlinePlatform): (pids: readonly number[]) => number {
  const startMs = clock.monotonicMs()
  let polledMs = startMs
  let busyMs = 0
  return (pids) => {
    const nowMs = clock.monotonicMs()
    if (pids.some((pid) => isProcessBusy(processes.find(pid)))) busyMs += nowMs - polledMs
    polledMs = nowMs
    return nowMs - startMs - Math.min(busyMs, busyMaxMs)
  }
}
