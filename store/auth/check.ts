/**
 * Pure authorization checks. A request is checked before it is proposed, to fail early, and again on every
 * member when it is applied, against the users and roles at that point.
 *
 * Both branches of a transaction, including nested ones, are checked before any compare is evaluated, because
 * the choice of branch itself leaks data.
 *
 * Source: etcd apply_auth.go and v3_server.go. The tests cover etcd's past bypasses: nested transactions,
 * prev_kv and leases in nested puts, open-ended watches, and anonymous maintenance, compaction and lease
 * calls.
 */
import type { Compare, TxnOperation, TxnRequest } from '../client/store-client.ts'
import type { PlainCommand } from '../machine/command.ts'
import { type KeyRange, toKeyRange } from '../mvcc/key.ts'
import type { Caller } from './actions.ts'
import type { AuthState } from './auth-state.ts'

/** The part of the state that authorization reads. */
export interface CheckedState {
  readonly auth: AuthState
  readonly keysOfLease: (id: string) => readonly string[]
}

/** @throws Refusal */
export function checkTxnAccess(state: CheckedState, caller: Caller | undefined, request: TxnRequest): void {
  if (!state.auth.isEnabled) return
  // Even a transaction with no keys requires a valid user.
  state.auth.checkUser(caller)
  for (const compare of request.compare) checkCompare(state, caller, compare)
  for (const operation of request.success) checkOperation(state, caller, operation)
  for (const operation of request.failure) checkOperation(state, caller, operation)
}

function checkCompare({ auth }: CheckedState, caller: Caller | undefined, compare: Compare): void {
  auth.checkRange(caller, 'read', toKeyRange(compare.key, compare.rangeEnd))
}

function checkOperation(state: CheckedState, caller: Caller | undefined, operation: TxnOperation): void {
  const { auth } = state
  if (operation.type === 'txn') {
    checkTxnAccess(state, caller, operation.request)
    return
  }
  const range = toKeyRange(operation.key, operation.type === 'put' ? undefined : operation.rangeEnd)
  if (operation.type === 'range') {
    auth.checkRange(caller, 'read', range)
    return
  }
  auth.checkRange(caller, 'write', range)
  if (operation.prevKv) auth.checkRange(caller, 'read', range)
  if (operation.type === 'put' && operation.lease !== undefined) {
    checkLeaseWrite(state, caller, operation.lease)
  }
}

/**
 * Authorizes attaching a key to a lease, renewing it or revoking it. All attached keys must be writable,
 * because they are deleted with the lease. @throws Refusal
 */
export function checkLeaseWrite(state: CheckedState, caller: Caller | undefined, lease: string): void {
  checkLeaseKeys(state, caller, { lease, access: 'write' })
}

/** Authorizes listing a lease or its keys. @throws Refusal */
export function checkLeaseRead(state: CheckedState, caller: Caller | undefined, lease: string): void {
  checkLeaseKeys(state, caller, { lease, access: 'read' })
}

function checkLeaseKeys(
  state: CheckedState,
  caller: Caller | undefined,
  { lease, access }: { readonly lease: string; readonly access: 'read' | 'write' },
): void {
  if (!state.auth.isEnabled) return
  state.auth.checkUser(caller)
  for (const key of state.keysOfLease(lease)) {
    state.auth.checkRange(caller, access, { start: key, end: `${key}\0` })
  }
}

/** Authorizes a range or watch. Every key in the range must be readable. @throws Refusal */
export function checkRead(
  state: CheckedState,
  caller: Caller | undefined,
  request: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array | undefined },
): void {
  if (!state.auth.isEnabled) return
  const range: KeyRange = toKeyRange(request.key, request.rangeEnd)
  state.auth.checkRange(caller, 'read', range)
}

/**
 * Authorizes a command at apply time. A command without a caller is either internal (lease clock, expiry,
 * auto-compaction, alarms) or was proposed while auth was disabled. The latter is rejected if it now requires
 * a user. @throws Refusal
 */
export function checkCommand(
  state: CheckedState,
  caller: Caller | undefined,
  command: Exclude<PlainCommand, { kind: 'txn' }>,
): void {
  if (!state.auth.isEnabled) return
  switch (command.kind) {
    case 'lease-revoke':
      return checkLeaseWrite(state, caller, command.id)
    case 'auth':
      return command.action.type === 'authenticate' ? undefined : state.auth.checkAdmin(caller)
    default:
      return caller === undefined ? undefined : state.auth.checkUser(caller)
  }
}
