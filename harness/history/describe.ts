/** Formats parts of a history for verdicts, replays and reports. */
import { unreachable } from '../../lib/platform/assert.ts'
import type { TracedCall } from '../../lib/trace/trace.ts'
import {
  type KeyChange,
  type KeyEntry,
  type TransactionGuard,
  type KeySelector,
  mayWrite,
  type HistoryOperation,
  type HistoryOutcome,
  type HistoryRequest,
  type TransactionStep,
} from './history.ts'

const entriesShownMax = 8

/** `#41 client2@m1 get r/3 → [r/3=v17@52] at revision 60` */
export function describeOperation(operation: HistoryOperation): string {
  return `#${operation.id} ${operation.client} ${describeExchange(operation)}`
}

export function storeCallOf(operation: HistoryOperation): TracedCall {
  const { client, callMs, returnMs, outcome, request } = operation
  const isPending = outcome.type === 'unknown' && returnMs === callMs
  return {
    client,
    callMs,
    returnMs: isPending ? undefined : returnMs,
    outcome: outcome.type,
    isWrite: mayWrite(request),
    text: describeExchange(operation),
  }
}

export function describeExchange({ request, outcome }: HistoryOperation): string {
  return `${describeRequest(request)} → ${describeOutcome(outcome)}`
}

export function describeEntries(entries: readonly KeyEntry[]): string {
  const listed = entries
    .slice(0, entriesShownMax)
    .map(({ key, value, modRevision }) => `${key}=${value}${modRevision > 0 ? `@${modRevision}` : ''}`)
  const more = entries.length - listed.length
  return `[${listed.join(' ')}${more > 0 ? ` and ${more} more` : ''}]`
}

/** Describes an entry with all its fields. */
export function describeEntry(entry: KeyEntry | undefined): string {
  if (!entry) return 'nothing'
  const { key, value, modRevision, createRevision, version, lease } = entry
  return `${key}=${value}@${modRevision} (version ${version}, created at ${createRevision}${lease ? `, lease ${lease}` : ''})`
}

export function describeKeyChanges(changes: readonly KeyChange[]): string {
  return (
    changes.map(({ key, entry }) => (entry ? `put ${describeEntry(entry)}` : `delete ${key}`)).join(', ') ||
    'nothing'
  )
}

export function describeKeys({ key, isPrefix }: KeySelector): string {
  return isPrefix ? `${key}*` : key
}

function describeRequest(request: HistoryRequest): string {
  switch (request.type) {
    case 'txn': {
      const { guards, success, failure } = request
      if (guards.length === 0) return describeSteps(success)
      return `if ${guards.map(describeGuard).join(' and ')} then ${describeSteps(success)} else ${describeSteps(failure)}`
    }
    case 'local-read':
      return `local ${describeStep(request.get)}${request.revision ? ` of revision ${request.revision}` : ''}`
    case 'grant':
      return `grant a lease of ${request.ttlSeconds} s`
    case 'revoke':
      return `revoke lease ${request.lease}`
    case 'compact':
      return `compact revision ${request.revision}`
    default:
      return unreachable(request)
  }
}

function describeGuard(guard: TransactionGuard): string {
  return 'value' in guard ? `${guard.key}=${guard.value}` : `${guard.key}@${guard.modRevision}`
}

function describeSteps(steps: readonly TransactionStep[]): string {
  return steps.map(describeStep).join(', ') || 'nothing'
}

function describeStep(step: TransactionStep): string {
  if (step.type === 'put')
    return `put ${step.key}=${step.value}${step.lease ? ` with lease ${step.lease}` : ''}`
  return `${step.type} ${describeKeys(step)}${step.type === 'get' && step.limit ? ` limit ${step.limit}` : ''}`
}

function describeOutcome(outcome: HistoryOutcome): string {
  if (outcome.type !== 'ok') return `${outcome.type} (${outcome.code})`
  const { succeeded, results, revision, lease } = outcome
  const words = [
    succeeded ? 'ok' : 'else',
    lease,
    ...results.map(describeEntries),
    revision && `at revision ${revision}`,
  ]
  return words.filter(Boolean).join(' ')
}
