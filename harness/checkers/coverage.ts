/** What a run of an application has tested: who succeeded when, and what its faults could not reveal. */
import { hasHarm, witnessOfKind } from '../../lib/faults/fault.ts'
import { witnesses } from '../../lib/faults/witness.ts'
import { defined } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { TimeSpan } from '../../lib/trace/trace.ts'
import { byNaturalOrder, describeDuration, listed, moment, patternOf } from '../../lib/trace/wording.ts'
import type { ApplicationRecord, CallAttempt, InjectedFault } from './application-record.ts'
import type { Verdict } from './verdict.ts'

export const periods = ['before', 'during', 'after'] as const
type Period = (typeof periods)[number]

/** `during` lasts from the start of the first fault to the end of the last. */
export interface ClientCoverage
  extends Readonly<Record<Period, Readonly<Record<CallAttempt['outcome'], number>>>> {
  readonly client: string
  readonly commonestError?: { readonly message: string; readonly count: number }
}

export interface Coverage {
  readonly clients: readonly ClientCoverage[]
  /** The longest time in which clients were writing, and no write was acknowledged. */
  readonly longestOutage: TimeSpan
  /** What the faults of this run cannot reveal. */
  readonly limits: readonly string[]
  /** Signs that the test is weaker than it looks. Each asks for a change by the user. */
  readonly warnings: readonly string[]
}

export function applicationCoverageOf(record: ApplicationRecord, { result, violations }: Verdict): Coverage {
  const { attempts, faults } = record
  const span = spanOf(faults)
  const clients = [...new Set(attempts.map(({ client }) => client))].sort(byNaturalOrder).map((client) => {
    const own = attempts.filter((attempt) => attempt.client === client)
    const zero = { acknowledged: 0, failed: 0, unknown: 0 }
    const counts = { before: { ...zero }, during: { ...zero }, after: { ...zero } }
    for (const attempt of own) counts[periodOf(attempt, span)][attempt.outcome] += 1
    const commonestError = commonestErrorOf(own)
    return { client, ...counts, ...(commonestError && { commonestError }) }
  })
  const late = attempts.filter((attempt) => attempt.isWrite && periodOf(attempt, span) === 'after')
  const warnings = [
    ...clients.map((client) => clientWarning(client, record)),
    late.length > 0 &&
      !late.some(isAcknowledged) &&
      !record.failure &&
      'no write succeeded after the faults; the clients may not have reconnected',
    ...(faults.some(countsAsTested) ? missingWitnesses(record) : []),
    result === 'held' &&
      record.hasRealPods &&
      record.replicas.length > 0 &&
      record.scheduledFaultCount === 0 &&
      'no fault was scheduled, so Skedia cannot tell whether one touched a replica',
    result === 'held' && syncWarning(record),
  ].filter((warning) => typeof warning === 'string')
  const hasLostData = violations.some(({ checker }) => checker === 'lost-writes')
  return {
    clients,
    longestOutage: longestOutageOf(attempts),
    limits: limitsOf(record, hasLostData),
    warnings,
  }
}

/** Whether the fault has touched a replica, and did not lack its witness. */
export function countsAsTested({ touched, witness }: InjectedFault): boolean {
  return touched.length > 0 && witness?.isSeen !== false
}

/** For each fault of a replica that lacks its witness, what would make it count. */
export function missingWitnesses({ faults }: ApplicationRecord): readonly string[] {
  return faults
    .filter((fault) => fault.touched.length > 0 && !countsAsTested(fault))
    .map((fault) => {
      const { kind, startMs, witness } = fault
      const wanted = defined(witnessOfKind(kind), `the witness of ${kind}`)
      // An earlier fault may already have dropped the packets or failed the writes that this one would meet.
      const isMasked = faults.some(
        (other) =>
          other.startMs <= startMs &&
          other.endMs >= fault.endMs &&
          countsAsTested(other) &&
          other.touched.some((name) => fault.touched.includes(name)),
      )
      const advice = isMasked ? 'let it outlast the other faults of its replicas' : witnesses[wanted]
      return `the ${kind} at ${moment(startMs, 1)} does not count, because ${witness?.text}; to make it count, ${advice}`
    })
}

/** A secondary refuses writes. That is normal as long as it responds, and another client succeeds. */
function clientWarning(
  { client, commonestError }: ClientCoverage,
  { attempts, faults }: ApplicationRecord,
): string | undefined {
  const own = attempts.filter((attempt) => attempt.client === client)
  const successes = own.filter(isAcknowledged)
  const isRefused = own.some(({ hasResponse }) => hasResponse)
  const hasPeer = attempts.some((one) => isAcknowledged(one) && one.isWrite === own[0]?.isWrite)
  if (successes.length === 0 && !(isRefused && hasPeer))
    return `the client ${client} never succeeded: ${commonestError?.message ?? 'no response'}`
  // A client that only fails after the faults may have a replica that has become a secondary, or is starting.
  const hasStopped = faults.length > 0 && own.every(({ returnMs }) => returnMs < spanOf(faults).startMs)
  return hasStopped && successes.length > 0
    ? `the client ${client} succeeded only before the faults`
    : undefined
}

function syncWarning({ faults, volumes }: ApplicationRecord): string | undefined {
  if (faults.length > 0 && faults.every(({ kind }) => kind === 'power-off'))
    return 'syncing was not tested: power-off keeps data that was not synced, and power-cut drops it'
  const cuts = faults.filter(({ kind }) => kind === 'power-cut')
  if (cuts.length === 0) return undefined
  const hit = volumes.filter(({ replica }) => cuts.some(({ touched }) => touched.includes(replica)))
  if (!hit.some(({ isDisk }) => isDisk)) return 'syncing was not tested: no power cut hit the disk of a claim'
  const spared = new Set(hit.filter(({ isDisk, isWritten }) => isWritten && !isDisk).map(({ name }) => name))
  return spared.size === 0
    ? undefined
    : `syncing was not tested on the volume ${listed([...spared])}: a directory keeps data that was not synced`
}

/**
 * Says why the faults met no writes, if that is so. A fault may rightly stop all writes, so the question is
 * whether writes still succeeded just before the first fault.
 */
export function stoppedWrites({ attempts, faults, silenceMsMax }: ApplicationRecord): string | undefined {
  const dueMs = Math.min(...faults.map((fault) => fault.dueMs))
  const writes = attempts.filter(({ isWrite }) => isWrite)
  if (writes.length > 0 && !writes.some(isAcknowledged)) return 'no write was acknowledged'
  if (faults.length === 0 || writes.length === 0) return undefined
  const { endMs } = spanOf(faults)
  const [last] = writes
    .filter((write) => isAcknowledged(write) && write.callMs <= endMs)
    .sort((a, b) => b.returnMs - a.returnMs)
  if (last === undefined) return 'no write was acknowledged before the faults had ended'
  const own = writes.filter(({ client, returnMs }) => client === last.client && returnMs < dueMs)
  const failures = own.filter(({ error, callMs }) => error && callMs >= last.returnMs)
  // One more failure than usual is excused as an accident, but only if a write succeeds later.
  const accidents = writes.some((write) => isAcknowledged(write) && write.callMs > endMs) ? 1 : 0
  const silenceMs = dueMs - last.returnMs
  if (failures.length <= usualFailures(own) + accidents && silenceMs <= silenceMsMax) return undefined
  const error = commonestErrorOf(failures)
  return `the writes had stopped ${describeDuration(silenceMs)} before the first fault${error ? `: ${error.message}` : ''}`
}

/** The most failures between two successes. A client that tries each replica in turn always has some. */
function usualFailures(attempts: readonly CallAttempt[]): number {
  const successes = attempts
    .map((attempt, index) => (isAcknowledged(attempt) ? index : undefined))
    .filter(isDefined)
  return successes.reduce((most, index, at) => Math.max(most, index - (successes[at - 1] ?? index) - 1), 0)
}

function spanOf(faults: readonly TimeSpan[]): TimeSpan {
  return {
    startMs: Math.min(...faults.map(({ startMs }) => startMs)),
    endMs: Math.max(...faults.map(({ endMs }) => endMs)),
  }
}

function periodOf({ callMs, returnMs }: CallAttempt, { startMs, endMs }: TimeSpan): Period {
  return returnMs < startMs ? 'before' : callMs <= endMs ? 'during' : 'after'
}

function isAcknowledged({ outcome }: CallAttempt): boolean {
  return outcome === 'acknowledged'
}

/** Errors that differ only in a value or a port count as one. */
function commonestErrorOf(attempts: readonly CallAttempt[]): ClientCoverage['commonestError'] {
  const errors = new Map<string, { readonly message: string; readonly count: number }>()
  for (const message of attempts.map(({ error }) => error).filter(isDefined))
    errors.set(patternOf(message), { message, count: (errors.get(patternOf(message))?.count ?? 0) + 1 })
  return [...errors.values()].sort((a, b) => b.count - a.count)[0]
}

/** An outage begins with the first call after a success, so a pause of the clients is none. */
function longestOutageOf(attempts: readonly CallAttempt[]): TimeSpan {
  const writes = attempts.filter(({ isWrite }) => isWrite).sort((a, b) => a.returnMs - b.returnMs)
  let successMs = -Infinity
  let startMs = Infinity
  let longest = { startMs: 0, endMs: 0 }
  for (const write of writes) {
    if (write.callMs > successMs || isAcknowledged(write))
      startMs = Math.min(startMs, Math.max(write.callMs, successMs))
    if (write.returnMs - startMs > longest.endMs - longest.startMs)
      longest = { startMs, endMs: write.returnMs }
    if (isAcknowledged(write)) {
      successMs = write.returnMs
      startMs = Infinity
    }
  }
  return longest
}

function limitsOf({ faults, replicas }: ApplicationRecord, hasLostData: boolean): readonly string[] {
  const hits = faults.filter(countsAsTested)
  const limitOf = (bug: string, name: string, own: readonly InjectedFault[]): string | [] => {
    if (own.length === 0) return `${bug} (no ${name} of a replica)`
    const together = own.map(
      (one) =>
        new Set(own.filter((other) => beginsDuring(one, other)).flatMap(({ touched }) => touched)).size,
    )
    // A run that has lost data may have revealed the bug although a replica survived.
    const isJoint = hasLostData || replicas.length === 1 || together.some((count) => count > 1)
    return isJoint ? [] : `${bug} if another replica survives (one ${name} at a time)`
  }
  const crashes = hits.filter(({ kind }) => hasHarm(kind, 'crash', 'power-loss'))
  const powerCuts = hits.filter(({ kind }) => kind === 'power-cut')
  return [
    hits.some(({ kind }) => hasHarm(kind, 'partition')) || replicas.length === 1
      ? []
      : 'a split brain (no partition)',
    limitOf('data that is only in memory', 'crash', crashes),
    limitOf('a missing fsync', 'power-cut', powerCuts),
  ].flat()
}

function beginsDuring(one: InjectedFault, other: InjectedFault): boolean {
  return one.dueMs === other.dueMs || (other.startMs <= one.startMs && one.startMs <= other.endMs)
}
