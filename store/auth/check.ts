/**
 * Whether a caller may do what a request says: once before it is proposed, for an early answer, and again
 * when it is applied, alike on every member, against users and roles as they are then. Pure.
 *
 * A transaction is checked whole, both branches and everything nested in them, before a compare is looked at:
 * which branch would be taken is itself an answer. Source: etcd apply_auth.go and v3_server.go; the bypasses
 * that it had (nested transactions; prev_kv and leases of nested puts; watches from a single key on;
 * maintenance calls, compaction and leases without a user) are tests here.
 */
import type { Compare, Operation, TxnRequest } from '../client/store-client.ts'
import type { PlainCommand } from '../machine/command.ts'
import { type KeyRange, toKeyRange } from '../mvcc/key.ts'
import type { Caller } from './actions.ts'
import type { AuthState } from './auth-state.ts'

/** What checks look at: users and roles, and the keys of a lease. */
export interface CheckedState {
  readonly auth: AuthState
  readonly keysOfLease: (id: string) => readonly string[]
}

/** @throws Refusal */
export function checkTxnAccess(state: CheckedState, caller: Caller | undefined, request: TxnRequest): void {
  if (!state.auth.isEnabled) return
  // A transaction without keys in it must still be somebody's.
  state.auth.checkUser(caller)
  for (const compare of request.compare) checkCompare(state, caller, compare)
  for (const operation of request.success) checkOperation(state, caller, operation)
  for (const operation of request.failure) checkOperation(state, caller, operation)
}

function checkCompare({ auth }: CheckedState, caller: Caller | undefined, compare: Compare): void {
  auth.checkRange(caller, 'read', toKeyRange(compare.key, compare.rangeEnd))
}

function checkOperation(state: CheckedState, caller: Caller | undefined, operation: Operation): void {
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
 * For attaching a key to a lease, and for renewing or revoking one: every key that hangs on it must be
 * writable, since it goes when the lease goes. @throws Refusal
 */
export function checkLeaseWrite(state: CheckedState, caller: Caller | undefined, lease: string): void {
  checkLeaseKeys(state, caller, { lease, access: 'write' })
}

/** For being told a lease's keys, or a list of leases. @throws Refusal */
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

/**
 * For ranges and watches: every key of the range, so a watch needs as much as a range does.
 * @throws Refusal
 */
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
 * What a command needs of its caller when it is applied. Without a caller it is the leader's own (the lease
 * clock, expiry, compaction by the clock, alarms), or was proposed while auth was off: then what belongs to a
 * user is refused. @throws Refusal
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
