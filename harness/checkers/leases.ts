/**
 * Checks that a lease lasts for its TTL unless it is revoked, that its keys are deleted in one revision, and
 * that it never reappears. Expiry is a liveness property: the workload waits for expiry and otherwise records
 * a stall.
 */
import { branchOf, type History, hasWritten, isOk, type HistoryOperation } from '../history/history.ts'
import { addTo } from './sorted.ts'
import type { StoreLog } from './store-log.ts'
import type { Violation } from './verdict.ts'
import { leaseEndedBy } from './witness.ts'

interface Lease {
  readonly grant: HistoryOperation
  /** The lease cannot have expired before this time. */
  readonly safeUntilMs: number
  readonly revokes: HistoryOperation[]
}

/** The store counts whole milliseconds, and each new leader rounds again. */
const roundingMs = 10

/** `clockRateMax` is the highest rate of any member's clock, relative to the history's clock. */
export function* checkLeases(history: History, log: StoreLog, clockRateMax: number): Generator<Violation> {
  const leases = new Map<string, Lease>()
  for (const operation of history.operations) {
    const { request, outcome, callMs } = operation
    if (request.type === 'revoke' && outcome.type !== 'failed')
      leases.get(request.lease)?.revokes.push(operation)
    if (request.type !== 'grant' || outcome.type !== 'ok' || outcome.lease === undefined) continue
    const other = leases.get(outcome.lease)
    if (other)
      yield violation(`lease ${outcome.lease} was granted twice`, operation.returnMs, other.grant, operation)
    const safeUntilMs = callMs + (request.ttlSeconds * 1000) / clockRateMax - roundingMs
    leases.set(outcome.lease, { grant: operation, safeUntilMs, revokes: [] })
  }
  if (leases.size === 0) return
  yield* checkResponses(history, leases)
  yield* checkLog(history, log, leases)
}

function violation(message: string, atMs: number, ...operations: readonly HistoryOperation[]): Violation {
  return { checker: 'leases', message, atMs, operations: operations.map(({ id }) => id) }
}

function mustLive(lease: Lease, atMs: number): boolean {
  return atMs < lease.safeUntilMs && !lease.revokes.some(({ callMs }) => callMs < atMs)
}

function* checkResponses(history: History, leases: ReadonlyMap<string, Lease>): Generator<Violation> {
  for (const operation of history.operations) {
    const { outcome, callMs, returnMs } = operation
    const ids = leasesNamedBy(operation)
    for (const id of ids) {
      const lease = leases.get(id)
      if (!lease) continue
      const revoke = lease.revokes.find((each) => each.outcome.type === 'ok' && each.returnMs < callMs)
      if (outcome.type === 'ok' && revoke)
        yield violation(`lease ${id} was alive after it had been revoked`, returnMs, revoke, operation)
      if (
        outcome.type === 'failed' &&
        outcome.code === 'lease-not-found' &&
        ids.length === 1 &&
        mustLive(lease, returnMs)
      )
        yield violation(
          `lease ${id} was not found before its TTL had passed`,
          returnMs,
          lease.grant,
          operation,
        )
    }
  }
}

/** The leases that a linearizable request uses or finds on a key. */
function leasesNamedBy({ request, outcome }: HistoryOperation): readonly string[] {
  if (request.type === 'revoke') return [request.lease]
  if (request.type !== 'txn') return []
  const ids: string[] = []
  const add = ({ lease }: { readonly lease?: string | undefined }): void => {
    if (lease !== undefined && !ids.includes(lease)) ids.push(lease)
  }
  const branch =
    outcome.type === 'ok' ? branchOf(request, outcome.succeeded) : [...request.success, ...request.failure]
  for (const step of branch) if (step.type === 'put') add(step)
  if (outcome.type === 'ok') for (const entries of outcome.results) entries.forEach(add)
  return ids
}

function* checkLog(
  history: History,
  log: StoreLog,
  leases: ReadonlyMap<string, Lease>,
): Generator<Violation> {
  const acknowledged = new Set(
    history.operations
      .filter(isOk)
      .filter(hasWritten)
      .map(({ outcome }) => outcome.revision),
  )
  const attached = new Map<string, string[]>()
  const ended = new Set<string>()
  for (const commit of log.commits) {
    const { revision, seenMs } = commit
    for (const { key, entry } of commit.changes) {
      if (entry?.lease === undefined) continue
      addTo(attached, entry.lease, key)
      if (ended.has(entry.lease))
        yield violation(
          `revision ${revision} attached ${key} to lease ${entry.lease}, which had ended`,
          seenMs,
        )
    }
    const id = acknowledged.has(revision) ? undefined : leaseEndedBy(commit, log)
    const lease = id === undefined ? undefined : leases.get(id)
    if (id === undefined || !lease) continue
    ended.add(id)
    if (mustLive(lease, seenMs))
      yield violation(
        `lease ${id} expired at revision ${revision}, at least ${Math.ceil(lease.safeUntilMs - seenMs)} ms early`,
        seenMs,
        lease.grant,
      )
    const left = attached.get(id)?.find((key) => log.stateAt(revision)({ key })[0]?.lease === id)
    if (left !== undefined)
      yield violation(
        `lease ${id} ended at revision ${revision}, and ${left} outlived it`,
        seenMs,
        lease.grant,
      )
  }
}
