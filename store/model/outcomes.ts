/** Converts what the store's state machine returns into the text that the model predicts. */
import type { OperationResult } from '../client/index.ts'
import type { CommandOutcome, StoreState } from '../machine/apply.ts'
import { decodeKeyValue } from '../mvcc/record.ts'
import type { OperationOutcome } from '../txn/txn.ts'
import { anyAuthError, type Expected, type ModelState } from './model.ts'
import { showResponse } from './text.ts'

/** Describes the difference, or returns undefined if there is none. */
export function findMismatch(outcome: CommandOutcome | undefined, expected: Expected): string | undefined {
  const found = outcome?.ok ? showSuccess(outcome) : (outcome?.refusal.code ?? 'nothing')
  const code = /auth|user|role|permission/.test(found) && !outcome?.ok ? anyAuthError : found
  const isExpected = typeof expected === 'string' ? expected === found : expected.includes(code)
  if (isExpected) return undefined
  return `returned\n      ${found}\n    instead of\n      ${typeof expected === 'string' ? expected : expected.join(' or ')}`
}

function showSuccess({ txn, revision }: Extract<CommandOutcome, { ok: true }>): string {
  return txn
    ? showResponse({ revision, succeeded: txn.succeeded, results: txn.results.map(resultOf) })
    : `revision ${revision}`
}

function resultOf(outcome: OperationOutcome): OperationResult {
  switch (outcome.type) {
    case 'put':
      return { type: 'put', prevKv: outcome.previous && decodeKeyValue(outcome.previous) }
    case 'delete':
      return {
        type: 'delete',
        deleted: outcome.deleted,
        prevKvs: outcome.previous.map((each) => decodeKeyValue(each)),
      }
    case 'range':
      return { ...outcome, kvs: outcome.records.map((each) => decodeKeyValue(each)) }
    case 'txn':
      return { ...outcome, results: outcome.results.map(resultOf) }
  }
}

/** Summarizes the state except for the keys, which are compared through reads and watches. */
export function summarizeStore({ mvcc, leases, alarms, auth }: StoreState): string {
  return JSON.stringify({
    revisions: [mvcc.compactRevision, mvcc.revision],
    leases: leases.list().map(({ id, ttlMs, expiresAtMs }) => `${id} ${ttlMs} ${expiresAtMs}`),
    expired: leases
      .expired(leases.clockMs, 100)
      .map(({ id }) => id)
      .sort(),
    alarms: alarms.list().map(({ alarm, memberId }) => `${alarm} ${memberId}`),
    auth: [auth.isEnabled, auth.revision, auth.userNames(), auth.roleNames()],
  })
}

export function summarizeModel({
  revision,
  compactRevision,
  clockMs,
  leases,
  alarms,
  access,
}: ModelState): string {
  return JSON.stringify({
    revisions: [compactRevision, revision],
    leases: [...leases].map(([id, { ttlMs, expiresAtMs }]) => `${id} ${ttlMs} ${expiresAtMs}`).sort(),
    expired: [...leases]
      .filter(([, { expiresAtMs }]) => expiresAtMs <= clockMs)
      .map(([id]) => id)
      .sort(),
    alarms: [...alarms].sort(),
    auth: [
      access.isEnabled,
      access.revision,
      Object.keys(access.users).sort(),
      Object.keys(access.roles).sort(),
    ],
  })
}
