/**
 * How long a lease is sure to last while its renewals wait in the log, uncommitted.
 *
 * If the leader is lost, some prefix of the waiting entries survives, and the next leader continues the lease
 * clock from the last of them. The worst prefix ends just before a renewal: it has all the time that passed
 * until that renewal, but not the renewal itself.
 *
 *   lease clock   0 ────── 2 ───── 3.5 ───── 5      a lease of 5 s, renewed at 0 (committed), 2 and 3.5
 *   time left     5        3        3.5             it is sure to last 3 s
 */
import type { StoreLease } from './lease-table.ts'

/**
 * `stampsMs` are the lease clock's readings in the unapplied renewals, in the order of the log. The result
 * counts from the last renewal, and is not positive if the lease may have expired.
 */
export function assuredMs(
  lease: Pick<StoreLease, 'ttlMs' | 'expiresAtMs'>,
  stampsMs: readonly number[],
): number {
  let leastMs = lease.ttlMs
  let { expiresAtMs } = lease
  for (const stampMs of stampsMs) {
    leastMs = Math.min(leastMs, expiresAtMs - stampMs)
    expiresAtMs = stampMs + lease.ttlMs
  }
  return leastMs
}
