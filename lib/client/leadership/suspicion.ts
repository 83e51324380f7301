/**
 * Decides when a standby considers a fenced holder to have failed. The symptoms are that the holder's
 * connection has closed, or that a renewal is overdue. A slow apiserver or store causes the same symptoms, so
 * the standby first reads the Lease several times. It suspects the holder only if all of these reads succeed,
 * which shows that the holder could have renewed. A renewal that an apiserver has requested is overdue at
 * once.
 */
import type { Lease } from '../../api/types.ts'
import type { Clock } from '../../platform/clock.ts'
import { deadlinesMs, silencesMs } from '../../platform/timeouts/liveness.ts'
import { stretchMs } from '../../platform/timeouts/slowdown.ts'
import type { LeaseView } from './lease-view.ts'

/** The pause before each confirming read. */
const roundMs = 100
/**
 * The longest pause before a confirming read on a slow machine. A limit is needed because one long wait for
 * the CPU raises the measured slowdown for many seconds.
 */
const roundMsMax = 500
/**
 * The number of confirming reads. A holder that still runs renews at once when its connection is reported as
 * closed, so few are needed. An overdue renewal needs more, because the holder may merely be busy.
 */
const rounds = { disconnected: 2, asked: 3, overdue: 7 }
/**
 * Only reads that are faster than this count towards `rounds.asked`. Slower reads show that the machine is
 * loaded.
 */
const fastReadMs = 50

/**
 * Returns the version of the Lease whose holder seems to have failed. Returns undefined if the holder does
 * not promise to fence its writes, or if a read has failed or has stalled. Calls `onFirstRead` before the
 * first read.
 */
export async function awaitSuspicion(
  clock: Clock,
  view: LeaseView,
  signal: AbortSignal,
  onFirstRead: () => void,
): Promise<Lease | undefined> {
  while (!signal.aborted) {
    const { lease, record, changedMs } = view
    if (record?.renewsWithinMs === undefined || !view.canAllFence) return undefined
    const hasChanged = (): boolean => view.lease !== lease
    if (!record.isDisconnected)
      await view.wait(changedMs + record.renewsWithinMs - clock.monotonicMs(), signal, hasChanged)
    // A holder that is still filling its caches sets `renewsWithinMs` to the Lease's whole duration.
    const isBusy = record.renewsWithinMs >= (lease?.spec?.leaseDurationSeconds ?? 0) * 1000
    const needed = record.isDisconnected && !isBusy ? rounds.disconnected : rounds.overdue
    let fastReads = 0
    for (let round = 0; round < needed && !(record.isAsked && fastReads === rounds.asked);) {
      await view.wait(Math.min(stretchMs(roundMs, clock.slowdown()), roundMsMax), signal, hasChanged)
      if (hasChanged()) break
      if (round === 0 && !signal.aborted) onFirstRead()
      const startMs = clock.monotonicMs()
      const isRead = await view.read({ signal }).then(
        () => true,
        () => false,
      )
      const readMs = clock.monotonicMs() - startMs
      if (!isRead || readMs > deadlinesMs.ping) return undefined
      // A slow read counts as half a round. On a loaded machine some reads are always slow, so starting over
      // after each of them would prevent any takeover.
      round += readMs > silencesMs.requests ? 0.5 : 1
      if (readMs < fastReadMs) fastReads += 1
    }
    if (!hasChanged()) return lease
  }
  return undefined
}
