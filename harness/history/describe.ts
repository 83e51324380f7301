/** Formats parts of a history for verdicts, replays and reports. */
import { unreachable } from '../../lib/platform/assert.ts'
import type { Call } from '../../lib/trace/trace.ts'
import {
  type Change,
  type Entry,
  type Guard,
  type Keys,
  mayWrite,
  type Operation,
  type Outcome,
  type Request,
  type Step,
} from './history.ts'

const entriesShownMax = 8

/** `#41 client2@m1 get r/3 → [r/3=v17@52] at revision 60` */
export function describeOperation(operation: Operation): string {
  return `#${operation.id} ${operation.client} ${describeExchange(operation)}`
}

export function callOf(operation: Operation): Call {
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

export function describeExchange({ request, outcome }: Operation): string {
  return `${describeRequest(request)} → ${describeOutcome(outcome)}`
}

export function describeEntries(entries: readonly Entry[]): string {
  const listed = entries
    .slice(0, entriesShownMax)
    .map(({ key, value, modRevision }) => `${key}=${value}${modRevision > 0 ? `@${modRevision}` : ''}`)
  const more = entries.length - listed.length
  return `[${listed.join(' ')}${more > 0 ? ` and ${more} more` : ''}]`
}

/** With all its fields. */
export function describeEntry(entry: Entry | undefined): string {
  if (!entry) return 'nothing'
  const { key, value, modRevision, createRevision, version, lease } = entry
  return `${key}=${value}@${modRevision} (version ${version}, created at ${createRevision}${lease ? `, lease ${lease}` : ''})`
}

export function describeChanges(changes: readonly Change[]): string {
  return (
    changes.map(({ key, entry }) => (entry ? `put ${describeEntry(entry)}` : `delete ${key}`)).join(', ') ||
    'nothing'
  )
}

export function describeKeys({ key, isPrefix }: Keys): string {
  return isPrefix ? `${key}*` : key
}

function describeRequest(request: Request): string {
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

function describeGuard(guard: Guard): string {
  return 'value' in guard ? `${guard.key}=${guard.value}` : `${guard.key}@${guard.modRevision}`
}

function describeSteps(steps: readonly Step[]): string {
  return steps.map(describeStep).join(', ') || 'nothing'
}

function describeStep(step: Step): string {
  if (step.type === 'put')
    return `put ${step.key}=${step.value}${step.lease ? ` with lease ${step.lease}` : ''}`
  return `${step.type} ${describeKeys(step)}${step.type === 'get' && step.limit ? ` limit ${step.limit}` : ''}`
}

function describeOutcome(outcome: Outcome): string {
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
