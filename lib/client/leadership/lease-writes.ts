/** The Leases that a candidate writes. Pure. */
import { withoutTermRecord, withTermRecord } from '../../api/coordination/leader-term.ts'
import type { Lease } from '../../api/types.ts'
import { formatMicroTime } from '../../platform/clock.ts'
import { stretchMs } from '../../platform/timeouts/slowdown.ts'
import type { Claimant, Holder, LeaseWrite } from './candidate.ts'
import { durationMsOf, type LeaseTiming, toSeconds } from './lease-timing.ts'

export interface LeaseWriter {
  readonly identity: string
  readonly takesOverEarly: boolean
  readonly timing: Pick<LeaseTiming, 'configured' | 'renewsWithinMs' | 'isPrompt'>
}

/**
 * Returns the Lease that begins or renews a term. Admission policies are written for client-go's Leases,
 * which have no record and a constant duration, so the `fallbacks` are such Leases: one that removes the
 * previous record, and one that leaves the annotations as they are.
 * @param current without a resourceVersion if the Lease does not exist
 */
export function leasesFor(
  { identity, takesOverEarly, timing }: LeaseWriter,
  role: Claimant | Holder,
  current: Lease,
  { sentMs, wallMs, slowdown, canFence }: Omit<LeaseWrite, 'lease'> & { readonly wallMs: number },
): { readonly lease: Lease; readonly fallbacks: readonly Lease[] } {
  const { id, mode, waitsUntilMs } = role.term
  const now = formatMicroTime(wallMs)
  const isSameHolder = current.spec?.holderIdentity === identity
  const isTransition = !isSameHolder && current.metadata.resourceVersion !== undefined
  // The rule "inherit-overlap": the Lease's duration also covers the time that this term must wait for its
  // predecessor.
  const lasting = (durationMs: number): Lease => ({
    apiVersion: 'coordination.k8s.io/v1',
    kind: 'Lease',
    metadata: current.metadata,
    spec: {
      ...current.spec,
      holderIdentity: identity,
      leaseDurationSeconds: toSeconds(Math.max(durationMs, waitsUntilMs - sentMs)),
      acquireTime: (isSameHolder && current.spec?.acquireTime) || now,
      renewTime: now,
      leaseTransitions: (current.spec?.leaseTransitions ?? 0) + (isTransition ? 1 : 0),
    },
  })
  const durationMs = stretchMs(timing.configured.leaseDurationMs, slowdown)
  const next = lasting(durationMs)
  const plain = lasting(timing.configured.leaseDurationMs)
  // The rule "drain-first": allow an early takeover only after the term has been fenced for a whole lease
  // duration. Its earlier, unfenced writes then have as long to finish as those of any other holder.
  const isDrained = mode.kind === 'fenced' && sentMs - mode.sinceMs >= durationMs
  const hasStarted = role.kind === 'holder' && role.hasStarted
  const withinMs = hasStarted ? timing.renewsWithinMs(next) : durationMsOf(timing.configured, next)
  const isPromised = takesOverEarly && canFence && isDrained
  const lease = withTermRecord(next, {
    id,
    renewsWithinMs: isPromised ? withinMs : undefined,
    isPrompt: (isPromised && hasStarted && timing.isPrompt()) || undefined,
    isOverlapping: sentMs < waitsUntilMs || undefined,
  })
  return { lease, fallbacks: [withoutTermRecord(plain), plain] }
}

/** As client-go releases a Lease. */
export function released(lease: Lease, wallMs: number): Lease {
  const now = formatMicroTime(wallMs)
  const spec = {
    ...lease.spec,
    holderIdentity: '',
    leaseDurationSeconds: 1,
    renewTime: now,
    acquireTime: now,
  }
  return { ...lease, spec }
}
