/**
 * Wraps client operations with one caller's permission checks while auth is enabled. Each request is checked
 * on arrival. Permissions can change while it is in flight, so a read is checked again just before its
 * response and a write is checked again at apply time (`auth/check.ts`).
 */
import type { Caller } from '../auth/actions.ts'
import {
  type CheckedState,
  checkLeaseRead,
  checkLeaseWrite,
  checkRead,
  checkTxnAccess,
} from '../auth/check.ts'
import { isReadOnly } from '../txn/validate.ts'
import type { AlarmOperations } from './alarms.ts'
import type { Responder } from './responder.ts'
import type { CompactionOperations } from './compaction.ts'
import type { KeyValueOperations } from './key-values.ts'
import type { LeaseOperations } from './leases.ts'
import type { LocalReplica } from './replica.ts'

/** Operations whose permissions depend on the request. Auth and member operations do their own checks. */
export interface ClientOperations {
  readonly kv: Pick<KeyValueOperations, 'range' | 'txn'>
  readonly leases: Pick<LeaseOperations, 'grant' | 'revoke' | 'keepAlive' | 'timeToLive' | 'list'>
  readonly compaction: Pick<CompactionOperations, 'compact'>
  readonly alarms: Pick<AlarmOperations, 'alarm'>
}

/** @throws Refusal */
type Check = (state: CheckedState) => void

interface Gate {
  readonly caller: Caller | undefined
  readonly isUser: Check
  /** Runs `check`. If it fails, responds with the error and returns false. */
  readonly may: <T>(respond: Responder<T>, check: Check) => boolean
  /** Passes a result on only if `check` still passes. */
  readonly rechecked: <T>(
    respond: Responder<T>,
    check: (state: CheckedState, result: T) => void,
  ) => Responder<T>
}

export function authorizedOperations(
  operations: ClientOperations,
  replica: LocalReplica,
  caller: Caller | undefined,
): ClientOperations {
  const gate = gateOf(replica, caller)
  const { may, isUser } = gate
  return {
    kv: checkedKeyValues(operations.kv, gate),
    leases: checkedLeases(operations.leases, gate),
    compaction: {
      // Any user may compact here, because Skedia's apiserver compacts without being root. For etcd's API,
      // `etcd/calls.ts` requires root.
      compact: (request, respond) => {
        if (may(respond, isUser)) operations.compaction.compact(request, respond)
      },
    },
    alarms: {
      alarm: (request, respond) => {
        const check: Check = request.action === 'get' ? isUser : ({ auth }) => auth.checkAdmin(caller)
        if (may(respond, check)) operations.alarms.alarm(request, respond)
      },
    },
  }
}

function gateOf(replica: LocalReplica, caller: Caller | undefined): Gate {
  const may: Gate['may'] = (respond, check) => {
    const refusal = replica.guard(() => check(replica.machine.state))
    if (refusal) respond(refusal)
    return refusal === undefined
  }
  return {
    caller,
    may,
    isUser: ({ auth }) => auth.checkUser(caller),
    rechecked: (respond, check) => (result) => {
      if (result instanceof Error || may(respond, (state) => check(state, result))) respond(result)
    },
  }
}

function checkedKeyValues(
  kv: ClientOperations['kv'],
  { caller, may, rechecked }: Gate,
): ClientOperations['kv'] {
  return {
    range: (request, respond) => {
      const check: Check = (state) => checkRead(state, caller, request)
      if (may(respond, check)) kv.range(request, rechecked(respond, check))
    },
    txn: (request, respond, options) => {
      const check: Check = (state) => checkTxnAccess(state, caller, request)
      if (!may(respond, check)) return
      // Pass the caller even for a read-only transaction, because a long read goes through the log and is
      // authorized again at apply time.
      kv.txn(request, isReadOnly(request) ? rechecked(respond, check) : respond, { ...options, caller })
    },
  }
}

function checkedLeases(leases: ClientOperations['leases'], gate: Gate): ClientOperations['leases'] {
  const { caller, isUser, may, rechecked } = gate
  return {
    grant: (request, respond) => {
      if (may(respond, isUser)) leases.grant(request, respond)
    },
    revoke: (id, respond) => {
      if (may(respond, (state) => checkLeaseWrite(state, caller, id))) leases.revoke(id, respond, caller)
    },
    // A user who may not write a key must not keep it alive either.
    keepAlive: (id, respond) => {
      if (may(respond, (state) => checkLeaseWrite(state, caller, id))) leases.keepAlive(id, respond)
    },
    timeToLive: (request, respond) => {
      const check: Check = request.withKeys ? (state) => checkLeaseRead(state, caller, request.id) : isUser
      if (may(respond, check)) leases.timeToLive(request, rechecked(respond, check))
    },
    // As in etcd, the caller must be allowed to read the keys of every lease. Otherwise the whole request is
    // refused.
    list: (respond) => {
      const mayReadAll = (state: CheckedState, ids: readonly string[]): void => {
        for (const id of ids) checkLeaseRead(state, caller, id)
      }
      if (may(respond, isUser)) leases.list(rechecked(respond, mayReadAll))
    },
  }
}
