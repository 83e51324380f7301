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
import type { Answer } from './answer.ts'
import type { CompactionOperations } from './compaction.ts'
import type { KeyValueOperations } from './key-values.ts'
import type { LeaseOperations } from './leases.ts'
import type { Replica } from './replica.ts'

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
  readonly may: <T>(answer: Answer<T>, check: Check) => boolean
  /** Passes a result on only if `check` still passes. */
  readonly rechecked: <T>(answer: Answer<T>, check: (state: CheckedState, result: T) => void) => Answer<T>
}

export function authorizedOperations(
  verbs: ClientOperations,
  replica: Replica,
  caller: Caller | undefined,
): ClientOperations {
  const gate = gateOf(replica, caller)
  const { may, isUser } = gate
  return {
    kv: checkedKeyValues(verbs.kv, gate),
    leases: checkedLeases(verbs.leases, gate),
    compaction: {
      // Any user may compact, because Kubernetes compacts without being root.
      compact: (request, answer) => {
        if (may(answer, isUser)) verbs.compaction.compact(request, answer)
      },
    },
    alarms: {
      alarm: (request, answer) => {
        const check: Check = request.action === 'get' ? isUser : ({ auth }) => auth.checkAdmin(caller)
        if (may(answer, check)) verbs.alarms.alarm(request, answer)
      },
    },
  }
}

function gateOf(replica: Replica, caller: Caller | undefined): Gate {
  const may: Gate['may'] = (answer, check) => {
    const refusal = replica.guard(() => check(replica.machine.state))
    if (refusal) answer(refusal)
    return refusal === undefined
  }
  return {
    caller,
    may,
    isUser: ({ auth }) => auth.checkUser(caller),
    rechecked: (answer, check) => (result) => {
      if (result instanceof Error || may(answer, (state) => check(state, result))) answer(result)
    },
  }
}

function checkedKeyValues(
  kv: ClientOperations['kv'],
  { caller, may, rechecked }: Gate,
): ClientOperations['kv'] {
  return {
    range: (request, answer) => {
      const check: Check = (state) => checkRead(state, caller, request)
      if (may(answer, check)) kv.range(request, rechecked(answer, check))
    },
    txn: (request, answer, options) => {
      const check: Check = (state) => checkTxnAccess(state, caller, request)
      if (!may(answer, check)) return
      if (isReadOnly(request)) kv.txn(request, rechecked(answer, check), options)
      else kv.txn(request, answer, { caller })
    },
  }
}

function checkedLeases(leases: ClientOperations['leases'], gate: Gate): ClientOperations['leases'] {
  const { caller, isUser, may, rechecked } = gate
  return {
    grant: (request, answer) => {
      if (may(answer, isUser)) leases.grant(request, answer)
    },
    revoke: (id, answer) => {
      if (may(answer, (state) => checkLeaseWrite(state, caller, id))) leases.revoke(id, answer, caller)
    },
    // A user who may not write a key must not keep it alive either.
    keepAlive: (id, answer) => {
      if (may(answer, (state) => checkLeaseWrite(state, caller, id))) leases.keepAlive(id, answer)
    },
    timeToLive: (request, answer) => {
      const check: Check = request.withKeys ? (state) => checkLeaseRead(state, caller, request.id) : isUser
      if (may(answer, check)) leases.timeToLive(request, rechecked(answer, check))
    },
    // All leases or none, as in etcd: the caller must be allowed to read the keys of each.
    list: (answer) => {
      const mayReadAll = (state: CheckedState, ids: readonly string[]): void => {
        for (const id of ids) checkLeaseRead(state, caller, id)
      }
      if (may(answer, isUser)) leases.list(rechecked(answer, mayReadAll))
    },
  }
}
