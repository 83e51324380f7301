/** What a run of an application has tested: who succeeded when, and what its faults could not reveal. */
import { hasHarm, type Injection } from '../../lib/faults/fault.ts'
import type { TraceEvent } from '../../lib/trace/events.ts'
import type { Span } from '../../lib/trace/trace.ts'
import { byName, duration, patternOf } from '../../lib/trace/wording.ts'

/** A write, or an operation of the user's model. While it is pending, it is `unknown` and has no error. */
export interface Attempt {
  readonly client: string
  readonly isWrite: boolean
  readonly callMs: number
  readonly returnMs: number
  readonly outcome: 'acknowledged' | 'failed' | 'unknown'
  readonly error?: string | undefined
}

export const periods = ['before', 'during', 'after'] as const
type Period = (typeof periods)[number]

/** `during` lasts from the start of the first fault to the end of the last. */
export interface ClientCoverage
  extends Readonly<Record<Period, Readonly<Record<Attempt['outcome'], number>>>> {
  readonly client: string
  readonly commonestError?: { readonly message: string; readonly count: number }
}

export interface Coverage {
  readonly clients: readonly ClientCoverage[]
  /** The longest time in which clients were writing, and no write was acknowledged. */
  readonly longestOutage: Span
  /** What the faults of this run cannot reveal. */
  readonly limits: readonly string[]
  /** Signs that the test is weaker than it looks. */
  readonly warnings: readonly string[]
}

/** `events` are those of the pods. */
export function coverageOf(
  attempts: readonly Attempt[],
  faults: readonly Injection[],
  events: readonly TraceEvent[],
): Coverage {
  const span = spanOf(faults)
  const clients = [...new Set(attempts.map(({ client }) => client))].sort(byName).map((client) => {
    const own = attempts.filter((attempt) => attempt.client === client)
    const zero = { acknowledged: 0, failed: 0, unknown: 0 }
    const counts = { before: { ...zero }, during: { ...zero }, after: { ...zero } }
    for (const attempt of own) counts[periodOf(attempt, span)][attempt.outcome] += 1
    const commonestError = commonestErrorOf(own)
    return { client, ...counts, ...(commonestError && { commonestError }) }
  })
  const warnings = clients
    .filter((client) => periods.every((period) => client[period].acknowledged === 0))
    .map(
      ({ client, commonestError }) =>
        `the client ${client} never succeeded: ${commonestError?.message ?? 'no response'}`,
    )
  for (const { client, before, during, after } of faults.length > 0 ? clients : [])
    if (before.acknowledged > 0 && during.acknowledged + after.acknowledged === 0)
      warnings.push(`the client ${client} succeeded only before the faults`)
  const late = attempts.filter((attempt) => attempt.isWrite && periodOf(attempt, span) === 'after')
  if (late.length > 0 && !late.some(isAcknowledged))
    warnings.push('no write succeeded after the faults; the clients may not have reconnected')
  const unsynced = whySyncingIsUntested(faults)
  if (unsynced) warnings.push(unsynced)
  return { clients, longestOutage: longestOutageOf(attempts), limits: limitsOf(faults, events), warnings }
}

/**
 * Says why the faults met no writes, if that is so. A fault may rightly stop all writes, so the question is
 * whether they still succeeded just before it.
 * @param dueMs when the injection of the first fault began, which can be well before it was seen to work
 * @param silenceMsMax the longest time that a working client needs between two acknowledgements
 */
export function stoppedWrites(
  attempts: readonly Attempt[],
  faults: readonly Injection[],
  { dueMs, silenceMsMax }: { readonly dueMs: number; readonly silenceMsMax: number },
): string | undefined {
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
  // One failure is an accident only if a write succeeds later.
  const accidents = writes.some((write) => isAcknowledged(write) && write.callMs > endMs) ? 1 : 0
  const silenceMs = dueMs - last.returnMs
  if (failures.length <= usualFailures(own) + accidents && silenceMs <= silenceMsMax) return undefined
  const error = commonestErrorOf(failures)
  return `the writes had stopped ${duration(silenceMs)} before the first fault${error ? `: ${error.message}` : ''}`
}

/** The most failures between two successes. A client that tries each replica in turn always has some. */
function usualFailures(attempts: readonly Attempt[]): number {
  const successes = attempts.flatMap((attempt, index) => (isAcknowledged(attempt) ? index : []))
  return successes.reduce((most, index, at) => Math.max(most, index - (successes[at - 1] ?? index) - 1), 0)
}

function spanOf(faults: readonly Injection[]): Span {
  return {
    startMs: Math.min(...faults.map(({ startMs }) => startMs)),
    endMs: Math.max(...faults.map(({ endMs }) => endMs)),
  }
}

function periodOf({ callMs, returnMs }: Attempt, { startMs, endMs }: Span): Period {
  return returnMs < startMs ? 'before' : callMs <= endMs ? 'during' : 'after'
}

function isAcknowledged({ outcome }: Attempt): boolean {
  return outcome === 'acknowledged'
}

function whySyncingIsUntested(faults: readonly Injection[]): string | undefined {
  const cuts = faults.filter(isPowerCut)
  if (cuts.length === 0 && faults.some(({ fault }) => fault.kind === 'power-off'))
    return 'syncing was not tested: power-off keeps data that was not synced, and power-cut drops it'
  if (cuts.length > 0 && !cuts.some(({ volumes }) => volumes?.disks))
    return 'syncing was not tested: no power cut hit the disk of a claim'
  if (cuts.some(({ volumes }) => volumes?.directories))
    return 'syncing was not tested on volumes that are directories: they keep data that was not synced'
  return undefined
}

function isPowerCut({ fault }: Injection): boolean {
  return fault.kind === 'power-cut'
}

/** Errors that differ only in a value or a port count as one. */
function commonestErrorOf(attempts: readonly Attempt[]): ClientCoverage['commonestError'] {
  const errors = new Map<string, { readonly message: string; readonly count: number }>()
  for (const message of attempts.flatMap(({ error }) => error ?? []))
    errors.set(patternOf(message), { message, count: (errors.get(patternOf(message))?.count ?? 0) + 1 })
  return [...errors.values()].sort((a, b) => b.count - a.count)[0]
}

/** An outage begins with the first call after a success, so a pause of the clients is none. */
function longestOutageOf(attempts: readonly Attempt[]): Span {
  const writes = attempts.filter(({ isWrite }) => isWrite).sort((a, b) => a.returnMs - b.returnMs)
  let [successMs, startMs] = [-Infinity, Infinity]
  let longest = { startMs: 0, endMs: 0 }
  for (const write of writes) {
    if (write.callMs > successMs || isAcknowledged(write))
      startMs = Math.min(startMs, Math.max(write.callMs, successMs))
    if (write.returnMs - startMs > longest.endMs - longest.startMs)
      longest = { startMs, endMs: write.returnMs }
    if (isAcknowledged(write)) [successMs, startMs] = [write.returnMs, Infinity]
  }
  return longest
}

function limitsOf(faults: readonly Injection[], events: readonly TraceEvent[]): readonly string[] {
  const states = events.filter(({ type }) => type === 'pod')
  const limitOf = (bug: string, name: string, own: readonly Injection[]): string | [] => {
    const { startMs } = spanOf(own)
    if (own.length === 0) return `${bug} (no ${name})`
    // The target may have been a kubelet, or a node without a replica.
    if (states.length > 0 && states.every(({ atMs }) => atMs < startMs))
      return `${bug} (no pod was seen to stop)`
    const isJoint = own.some((one) => own.some((other) => isSimultaneous(one, other)))
    return isJoint ? [] : `${bug} if another replica survives (one ${name} at a time)`
  }
  const crashes = faults.filter(({ fault }) => hasHarm(fault.kind, 'crash', 'power-loss'))
  return [
    faults.some(({ fault }) => hasHarm(fault.kind, 'partition')) ? [] : 'a split brain (no partition)',
    limitOf('data that is only in memory', 'crash', crashes),
    limitOf('a missing fsync', 'power-cut', faults.filter(isPowerCut)),
  ].flat()
}

/** Whether `one` began with or during `other`, and they had more than one target. */
function isSimultaneous(one: Injection, other: Injection): boolean {
  const isDuring = other.startMs <= one.startMs && one.startMs <= other.endMs
  return (
    (isDuring || one.fault.atMs === other.fault.atMs) && new Set([...one.targets, ...other.targets]).size > 1
  )
}
