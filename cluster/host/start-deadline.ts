/** A deadline for a process to become ready that also suits a machine which is short of CPU. */
import type { Clock } from '../../platform/clock.ts'
import { isBusy, type Processes } from '../../platform/processes.ts'
import { stretchMs } from '../../platform/slowdown.ts'

/** Ends the wait for a process that never stops computing. */
const busyMaxMs = 300_000

/**
 * Time does not count while the process runs, or waits for a CPU or its disk. The caller's own slowdown would
 * not show that, because the kernel prefers a process that is mostly idle. A restarted process gets no
 * extra time.
 * @returns a function to poll with the current pid, which tells whether the deadline has passed
 */
export function startDeadline(
  {
    clock,
    processes,
  }: { readonly clock: Pick<Clock, 'monotonicMs' | 'slowdown'>; readonly processes: Pick<Processes, 'find'> },
  timeoutMs: number,
): (pid: number | undefined) => boolean {
  const startMs = clock.monotonicMs()
  let [polledMs, busyMs] = [startMs, 0]
  let firstPid: number | undefined
  return (pid) => {
    const nowMs = clock.monotonicMs()
    firstPid ??= pid
    if (pid !== undefined && pid === firstPid && isBusy(processes.find(pid))) busyMs += nowMs - polledMs
    polledMs = nowMs
    return nowMs - startMs - Math.min(busyMs, busyMaxMs) > stretchMs(timeoutMs, clock.slowdown())
  }
}
