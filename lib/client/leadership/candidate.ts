/**
 * The states of a candidate in a leader election, and the pure function that steps between them. The names in
 * backquotes are those of harness/spec/tla/Terms.tla. All times are on the candidate's monotonic clock.
 *
 *                 acquire               stored                 end
 *     standby ─────────────▶ claimant ──────────▶ holder ─────────────▶ resting
 *      ▲   ▲                    │                  │  ▲                    │
 *      │   └────────────────────┘                  └──┘ sent, stored,      │
 *      │    failed, or stored too late                  failed, …          │
 *      └───────────────────────────────────────────────────────────────────┘
 *                                      rested
 */
import { type TermRecord, termRecordOf } from '../../api/coordination/leader-term.ts'
import type { Lease } from '../../api/types.ts'
import { assert, unreachable } from '../../platform/assert.ts'
import { sometimes } from '../../platform/instrumentation/coverage.ts'
import { backoffMs, backoffs } from '../../platform/timeouts/liveness.ts'
import { stretchMs } from '../../platform/timeouts/slowdown.ts'
import { durationMsOf, type LeaderElectionTimings, retryPeriodMsOf } from './lease-timing.ts'

export interface CandidateConfig extends LeaderElectionTimings {
  /** The Lease's holderIdentity. */
  readonly identity: string
  /**
   * Identifies this run of the process, and so differs after a restart. It is the prefix of the id of each
   * term.
   */
  readonly processId: string
}

/** The latest version of the Lease that the candidate has seen. */
export interface SeenLease {
  readonly lease: Lease | undefined
  readonly record: TermRecord | undefined
  /** When the candidate first saw this version. */
  readonly changedMs: number
}

/** `mode`: whether the term's writes are conditional on it. */
export type FencingMode =
  { readonly kind: 'fenced'; readonly sinceMs: number } | { readonly kind: 'unfenced' }

/** A term that this process has begun, or has tried to begin. */
export interface OwnTerm {
  readonly id: string
  readonly mode: FencingMode
  /** `waits`: when the terms that this one replaced before their expiry will have expired. */
  readonly waitsUntilMs: number
  /**
   * Identify the term's last stored write of the Lease and the writes sent since. The candidate recognizes
   * its own Lease by them if admission removes the term record.
   */
  readonly stamps: readonly string[]
}

export interface Standby {
  readonly kind: 'standby'
}

/** A candidate whose write of the Lease for a new term is in flight. */
export interface Claimant {
  readonly kind: 'claimant'
  readonly term: OwnTerm
}

export interface Holder {
  readonly kind: 'holder'
  readonly term: OwnTerm
  readonly sinceMs: number
  /**
   * `Expire`: when the holder stops whatever is not fenced, unless it has renewed the Lease; see
   * `term-deadline.ts`. No candidate counts the Lease as expired earlier.
   */
  readonly expiresMs: number
  /** The time between renewals. */
  readonly periodMs: number
  /** Whether the holder's caches are filled. */
  readonly hasStarted: boolean
  /** The number of consecutive renewals at which the holder could not do its work. */
  readonly blockedRenewals: number
}

/** A candidate whose term has ended, and that does not campaign yet. */
export interface Resting {
  readonly kind: 'resting'
  readonly untilMs: number
  /** Why the candidate gave up the Lease. Undefined if it lost the Lease instead. */
  readonly resignation: string | undefined
}

export type CandidacyRole = Standby | Claimant | Holder | Resting

export interface LeaseCandidate {
  readonly role: CandidacyRole
  /** The candidate's most recent term that has ended. The Lease may still belong to that term. */
  readonly previous: OwnTerm | undefined
  /** The number of terms that the candidate has claimed. */
  readonly claims: number
  readonly hasLed: boolean
  /** The number of terms in a row that were shorter than a Lease's duration. */
  readonly shortTerms: number
}

/** A write of the Lease by a claimant or holder, and the conditions under which it was made. */
export interface LeaseWrite {
  readonly lease: Lease
  readonly sentMs: number
  readonly slowdown: number
  readonly canFence: boolean
}

/** `Acquire`, if the Lease allows it. */
interface Acquire {
  readonly kind: 'acquire'
  readonly seen: SeenLease
  /** The version of the Lease whose holder seems to have failed; see `suspicion.ts`. */
  readonly suspected: Lease | undefined
  readonly slowdown: number
  readonly canFence: boolean
}

export type CandidateEvent =
  | Acquire
  | { readonly kind: 'sent'; readonly write: LeaseWrite }
  /** Completes `Acquire` or `Renew`. `stored` is the Lease as admission has left it. */
  | { readonly kind: 'stored'; readonly write: LeaseWrite; readonly stored: Lease }
  /** The write was refused, or its outcome is unknown. */
  | { readonly kind: 'failed' }
  | { readonly kind: 'started' }
  /** After each renewal: why the holder cannot do its work, if it cannot. */
  | { readonly kind: 'checked'; readonly obstacle: string | undefined }
  /** The term has expired, the Lease belongs to another, or the process stops. */
  | { readonly kind: 'end' }
  | { readonly kind: 'released' }
  | { readonly kind: 'rested' }

/** A holder resigns after this many renewals in a row at which it could not do its work. */
const blockedRenewalsMax = 2
/**
 * A holder that resigns does not campaign for this many retry periods, so that another candidate has time to
 * poll the Lease and take it.
 */
const resignationPeriods = 3
const standby: Standby = { kind: 'standby' }

export const newCandidate: LeaseCandidate = {
  role: standby,
  previous: undefined,
  claims: 0,
  hasLed: false,
  shortTerms: 0,
}

/** @throws AssertionFailed if the event cannot happen in the candidate's role */
export function stepCandidacy(
  config: CandidateConfig,
  candidate: LeaseCandidate,
  event: CandidateEvent,
  nowMs: number,
): LeaseCandidate {
  const { role } = candidate
  const expected = (): string => `a ${role.kind} candidate gets no event "${event.kind}"`
  switch (event.kind) {
    case 'acquire':
      assert(role.kind === 'standby', expected)
      return acquire(config, candidate, event, nowMs)
    case 'sent':
      assert(role.kind === 'claimant' || role.kind === 'holder', expected)
      return { ...candidate, role: afterSending(config, role, event.write) }
    case 'stored': {
      assert(role.kind === 'claimant' || role.kind === 'holder', expected)
      const holder = afterStoring(config, role, event, nowMs)
      if (role.kind === 'holder' || nowMs < holder.expiresMs)
        return { ...candidate, role: holder, hasLed: true }
      return { ...candidate, role: standby, previous: holder.term }
    }
    case 'failed':
      assert(role.kind === 'claimant' || role.kind === 'holder', expected)
      if (role.kind === 'claimant') return { ...candidate, role: standby, previous: role.term }
      return { ...candidate, role: { ...role, blockedRenewals: 0 } }
    case 'started':
      assert(role.kind === 'holder', expected)
      return { ...candidate, role: { ...role, hasStarted: true } }
    case 'checked': {
      assert(role.kind === 'holder', expected)
      const blockedRenewals = event.obstacle === undefined ? 0 : role.blockedRenewals + 1
      if (blockedRenewals < blockedRenewalsMax) return { ...candidate, role: { ...role, blockedRenewals } }
      return end(config, { ...candidate, role }, event.obstacle, nowMs)
    }
    case 'end':
      assert(role.kind === 'holder', expected)
      return end(config, { ...candidate, role }, undefined, nowMs)
    case 'released':
      assert(role.kind === 'standby' || role.kind === 'resting', expected)
      return { ...candidate, previous: undefined }
    case 'rested':
      assert(role.kind === 'resting', expected)
      return { ...candidate, role: standby }
    default:
      return unreachable(event)
  }
}

/**
 * Whether the Lease belongs to `term`. A Lease without a term record belongs to it only if the Lease matches
 * one of the term's `stamps`.
 */
export function isLeaseOfTerm(term: OwnTerm | undefined, { lease, record }: SeenLease): boolean {
  if (term === undefined || lease === undefined) return false
  return record ? record.id === term.id : term.stamps.includes(stampOf(lease))
}

/** Whether the Lease shows the term's latest write, and cannot be mistaken for an earlier one. */
export function showsLatestWrite(term: OwnTerm, seen: SeenLease): boolean {
  const at = seen.lease ? term.stamps.indexOf(stampOf(seen.lease)) : -1
  return isLeaseOfTerm(term, seen) && at > 0 && at === term.stamps.length - 1
}

/**
 * Whether this candidate wrote the Lease, and so may take it without waiting for it to expire.
 *
 * A Lease with the same identity from another process also counts, so that a restarted process takes its
 * Lease back. That applies only until this process has led once. Otherwise two live processes with one
 * identity would keep taking the Lease from each other.
 */
export function isOwnLease(
  config: CandidateConfig,
  { previous, hasLed }: LeaseCandidate,
  seen: SeenLease,
): boolean {
  if (isLeaseOfTerm(previous, seen)) return true
  if (seen.lease?.spec?.holderIdentity !== config.identity) return false
  return !hasLed || seen.record === undefined || seen.record.id.startsWith(config.processId)
}

/**
 * Whether the candidate may release the Lease. It may not while its term still waits for a predecessor's term
 * to expire, because a successor would not know that it has to wait too.
 */
export function canRelease({ previous }: LeaseCandidate, seen: SeenLease, nowMs: number): boolean {
  return (
    previous !== undefined &&
    isLeaseOfTerm(previous, seen) &&
    !seen.record?.isOverlapping &&
    nowMs >= previous.waitsUntilMs
  )
}

function acquire(
  config: CandidateConfig,
  candidate: LeaseCandidate,
  event: Acquire,
  nowMs: number,
): LeaseCandidate {
  const { lease, record, changedMs } = event.seen
  const durationMs = Math.max(stretchMs(config.leaseDurationMs, event.slowdown), durationMsOf(config, lease))
  const expiresMs = changedMs + durationMs
  const hasOtherHolder = Boolean(lease?.spec?.holderIdentity) && !isOwnLease(config, candidate, event.seen)
  const isEarly = hasOtherHolder && nowMs < expiresMs
  if (isEarly && lease !== event.suspected) return candidate
  assert(
    !isEarly || record?.renewsWithinMs !== undefined,
    'only a holder that promises to fence is suspected',
  )
  sometimes('leader election: an expired Lease is taken over', hasOtherHolder && !isEarly)
  sometimes('leader election: a fenced holder is replaced early', isEarly)
  const claims = candidate.claims + 1
  const term: OwnTerm = {
    id: `${config.processId}.${claims}`,
    mode: event.canFence ? { kind: 'fenced', sinceMs: Number.NEGATIVE_INFINITY } : { kind: 'unfenced' },
    waitsUntilMs: isEarly || record?.isOverlapping ? expiresMs : 0,
    stamps: [],
  }
  return { ...candidate, claims, role: { kind: 'claimant', term } }
}

function afterSending(
  config: CandidateConfig,
  role: Claimant | Holder,
  write: LeaseWrite,
): Claimant | Holder {
  const isPromised = termRecordOf(write.lease)?.renewsWithinMs !== undefined
  assert(!isPromised || role.term.mode.kind === 'fenced', `term ${role.term.id} promises, but does not fence`)
  const term = { ...role.term, stamps: [...role.term.stamps, stampOf(write.lease)] }
  if (role.kind === 'claimant') return { ...role, term }
  // If the write shortens the Lease, make the expiry earlier now. The write may be applied even if its
  // response is lost.
  const expiresMs = Math.min(role.expiresMs, write.sentMs + stretchMs(config.renewDeadlineMs, write.slowdown))
  return { ...role, term, expiresMs }
}

function afterStoring(
  config: CandidateConfig,
  role: Claimant | Holder,
  { write, stored }: { readonly write: LeaseWrite; readonly stored: Lease },
  nowMs: number,
): Holder {
  // Other candidates honour only the duration that was stored.
  const storedMs = durationMsOf(config, stored)
  const slowdown = storedMs < durationMsOf(config, write.lease) ? 1 : write.slowdown
  const heldMs = stretchMs(config.renewDeadlineMs, slowdown)
  const periodMs = retryPeriodMsOf(config, stretchMs(config.leaseDurationMs, slowdown))
  assert(
    periodMs < heldMs && heldMs < storedMs,
    () => `a Lease of ${storedMs} ms is held for ${heldMs} ms and renewed every ${periodMs} ms`,
  )
  // The rule "withdraw-first": a term stops fencing its writes only here, after the stored Lease has stopped
  // promising that they are fenced.
  const canFence = write.canFence && termRecordOf(stored)?.id === role.term.id
  const fenced: FencingMode =
    role.term.mode.kind === 'fenced' ? role.term.mode : { kind: 'fenced', sinceMs: nowMs }
  return {
    sinceMs: nowMs,
    hasStarted: false,
    blockedRenewals: 0,
    ...role,
    kind: 'holder',
    term: { ...role.term, mode: canFence ? fenced : { kind: 'unfenced' }, stamps: [stampOf(stored)] },
    expiresMs: write.sentMs + heldMs,
    periodMs,
  }
}

function end(
  config: CandidateConfig,
  candidate: LeaseCandidate & { readonly role: Holder },
  resignation: string | undefined,
  nowMs: number,
): LeaseCandidate {
  const { term, sinceMs } = candidate.role
  // Back off after short terms. Each term fills its caches anew, so a quick series of terms would overload
  // the apiservers.
  const shortTerms = nowMs - sinceMs < config.leaseDurationMs ? candidate.shortTerms + 1 : 0
  const pauseMs = shortTerms === 0 ? 0 : backoffMs(backoffs.costly, shortTerms - 1)
  const restMs = Math.max(pauseMs, resignation === undefined ? 0 : resignationPeriods * config.retryPeriodMs)
  return {
    ...candidate,
    role: { kind: 'resting', untilMs: nowMs + restMs, resignation },
    previous: term,
    shortTerms,
  }
}

function stampOf({ spec }: Lease): string {
  return `${spec?.holderIdentity} ${spec?.renewTime}`
}
