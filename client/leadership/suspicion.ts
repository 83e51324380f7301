/**
 * How a standby comes to suspect a fenced holder. The evidence is a closed connection or an overdue renewal.
 * A slow apiserver or store causes the same, so the standby then reads the Lease several times: only while
 * its own requests are answered promptly does the holder have no excuse.
 */
import type { Lease } from '../../api/types.ts'
import type { Clock } from '../../platform/clock.ts'
import { silencesMs } from '../../platform/liveness.ts'
import { stretchMs } from '../../platform/slowdown.ts'
import type { LeaseView } from './lease-view.ts'

/** The pause before each confirming read. */
const roundMs = 100
/** A holder that runs refutes a closed connection at once, but it may be late because it is busy. */
const rounds = { disconnected: 2, overdue: 7 }

/**
 * Returns the version of the Lease whose holder seems to have failed. Returns undefined when there is
 * something else to look at: the holder makes no promise, or a read has failed or was slow.
 */
export async function awaitSuspicion(
  clock: Clock,
  view: LeaseView,
  signal: AbortSignal,
): Promise<Lease | undefined> {
  while (!signal.aborted) {
    const { lease, record, changedMs } = view
    if (record?.renewsWithinMs === undefined || !view.canAllFence) return undefined
    const hasChanged = (): boolean => view.lease !== lease
    if (!record.isDisconnected)
      await view.wait(changedMs + record.renewsWithinMs - clock.monotonicMs(), signal, hasChanged)
    // A holder that is filling its caches asks for the whole duration.
    const isBusy = record.renewsWithinMs >= (lease?.spec?.leaseDurationSeconds ?? 0) * 1000
    const needed = record.isDisconnected && !isBusy ? rounds.disconnected : rounds.overdue
    for (let round = 0; round < needed; round += 1) {
      await view.wait(stretchMs(roundMs, clock.slowdown()), signal, hasChanged)
      if (hasChanged()) break
      const startMs = clock.monotonicMs()
      const isRead = await view.read({ signal }).then(
        () => true,
        () => false,
      )
      if (!isRead || clock.monotonicMs() - startMs > silencesMs.requests) return undefined
    }
    if (!hasChanged()) return lease
  }
  return undefined
}
