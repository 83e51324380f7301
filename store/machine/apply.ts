/**
 * The replicated state and what a log entry does to it. Deterministic: the same entries in the same order
 * give the same bytes on every member and on every replay. No clock, no randomness, no I/O except reading
 * records; what is to be written comes back as records.
 *
 * Errors: a `Refusal` is part of the state machine (every member refuses alike; the entry counts as
 * applied). Anything else thrown here is this member's own trouble and halts it.
 */
import { unreachable } from '../../platform/assert.ts'
import type { AppliedEntry } from '../../raft/state-machine.ts'
import { type ConfState, type LogIndex, type Term, toLogIndex, toTerm } from '../../raft/types.ts'
import { type Alarm, AlarmTable } from '../alarm/alarm-table.ts'
import type { AuthAction, Caller } from '../auth/actions.ts'
import { AuthState } from '../auth/auth-state.ts'
import { checkCommand, checkTxnAccess } from '../auth/check.ts'
import type { TxnRequest } from '../client/store-client.ts'
import { Refusal } from '../errors.ts'
import { type Lease, LeaseTable } from '../lease/lease-table.ts'
import { MemberTable } from '../members/member-table.ts'
import { Mvcc, type RecordSource, type RevisionChanges } from '../mvcc/mvcc.ts'
import { applyTxn, deleteKeys, type TxnOutcome } from '../txn/txn.ts'
import { decodeTxn } from '../txn/txn-codec.ts'
import { hasPut } from '../txn/validate.ts'
import { initialLevel, knownLevel } from './cluster-level.ts'
import { type Command, decodeFrame, type PlainCommand } from './command.ts'

/** What one command came to. */
export type CommandOutcome =
  | ({ readonly ok: true; readonly revision: number } & Effects)
  | { readonly ok: false; readonly refusal: Refusal }

/** What the proposer wants to know of what its command did. */
interface Effects {
  readonly txn?: TxnOutcome
  readonly lease?: Lease
  /** Of an auth command: where it lies in the log, and the auth revision after it. */
  readonly auth?: { readonly index: LogIndex; readonly revision: number }
  /** The alarms that were raised or ended. */
  readonly alarms?: readonly Alarm[]
}

const nothing: Effects = {}

export interface EntryOutcome {
  readonly index: LogIndex
  readonly term: Term
  /** One per command of the entry, in order; none when nobody waits for them. */
  readonly outcomes: readonly CommandOutcome[]
  /** Those that were carried out. Every member follows them with its tokens, which are not replicated. */
  readonly authActions: readonly AuthAction[]
}

/** Takes a revision's changes before the next command is applied: that one may read them. */
export type ChangeSink = (changes: RevisionChanges) => void

interface ApplyOptions {
  readonly sink: ChangeSink
  /** True only on the member that proposed the entry. The others skip reads that only its answers need. */
  readonly wantsResults: boolean
  /** Collects `EntryOutcome.authActions`. */
  readonly authActions: AuthAction[]
}

export class StoreState {
  readonly mvcc: Mvcc
  readonly leases = new LeaseTable()
  readonly auth = new AuthState()
  /** Who the members are and where; whether they vote is in `confState`. */
  readonly members = new MemberTable()
  readonly alarms = new AlarmTable()
  /** See `cluster-level.ts`. */
  level = initialLevel
  index: LogIndex = toLogIndex(0)
  term: Term = toTerm(0)
  confState: ConfState | undefined
  /** Log index of the newest compaction: what it made unreachable is removed once a checkpoint covers it. */
  compactIndex = 0

  constructor(read: RecordSource) {
    this.mvcc = new Mvcc(read)
  }

  /** The live keys that are attached to a lease. */
  keysOfLease(id: string): readonly string[] {
    return this.mvcc.keysOfLease(id)
  }

  /** Applies the next entry. @throws any error that is not deterministic: the member must halt */
  apply({ entry, confState, context }: AppliedEntry, wantsResults: boolean, sink: ChangeSink): EntryOutcome {
    this.index = entry.index
    this.term = entry.term
    if (confState) this.confState = confState
    const data = entry.kind === 'normal' ? entry.data : context
    const authActions: AuthAction[] = []
    const outcomes = data ? this.#applyFrame(data, { sink, wantsResults, authActions }) : []
    // Raft gives no context with a change that no longer fitted the membership, and was not made.
    if (entry.kind === 'conf-change' && !context) outcomes.push({ ok: false, refusal: overtaken() })
    return { index: entry.index, term: entry.term, outcomes, authActions }
  }

  #applyFrame(data: Uint8Array, options: ApplyOptions): CommandOutcome[] {
    const { leaseClockMs, commands } = decodeFrame(data)
    this.leases.advance(leaseClockMs)
    const outcomes: CommandOutcome[] = []
    for (const command of commands) {
      const outcome = this.#applyCommand(command, options)
      if (options.wantsResults) outcomes.push(outcome)
    }
    return outcomes
  }

  #applyCommand(command: Command, options: ApplyOptions): CommandOutcome {
    try {
      const caller = command.kind === 'as' ? command.caller : undefined
      const plain = command.kind === 'as' ? command.command : command
      if (plain.kind === 'txn') return this.#applyTxn(decodeTxn(plain.request), caller, options)
      checkCommand(this, caller, plain)
      const effects = this.#execute(plain, options)
      return { ok: true, revision: this.mvcc.revision, ...effects }
    } catch (error) {
      if (error instanceof Refusal) return { ok: false, refusal: error }
      throw error
    }
  }

  #applyTxn(
    request: TxnRequest,
    caller: Caller | undefined,
    { sink, wantsResults }: ApplyOptions,
  ): CommandOutcome {
    checkTxnAccess(this, caller, request)
    if (this.alarms.has('nospace') && hasPut(request)) throw noSpace()
    const txn = applyTxn(this, request, wantsResults)
    if (txn.changes) sink(txn.changes)
    return { ok: true, revision: txn.revision, txn }
  }

  #execute(command: Exclude<PlainCommand, { kind: 'txn' }>, { sink, authActions }: ApplyOptions): Effects {
    switch (command.kind) {
      case 'lease-grant':
        if (this.alarms.has('nospace')) throw noSpace()
        this.leases.grant(command.id, command.ttlMs)
        return nothing
      case 'lease-keep-alive':
        return { lease: this.leases.keepAlive(command.id) }
      case 'lease-revoke':
        this.#endLease(command.id, sink)
        return nothing
      case 'lease-expire':
        for (const id of command.ids) if (this.leases.isExpired(id)) this.#endLease(id, sink)
        return nothing
      case 'compact':
        this.#compact(command.revision)
        return nothing
      case 'tick':
        return nothing
      case 'auth':
        this.auth.apply(command.action)
        authActions.push(command.action)
        return { auth: { index: this.index, revision: this.auth.revision } }
      case 'member':
        this.members.apply(command.action)
        return nothing
      case 'alarm':
        return { alarms: this.#alarm(command) }
      case 'raise-level':
        this.level = Math.max(this.level, knownLevel(command.level))
        return nothing
      default:
        return unreachable(command)
    }
  }

  #alarm(command: Extract<Command, { kind: 'alarm' }>): readonly Alarm[] {
    const { action, memberId, alarm, isAutomatic } = command
    const changed =
      action === 'activate'
        ? this.alarms.activate({ memberId, alarm, isAutomatic })
        : this.alarms.deactivate(memberId, alarm)
    return changed ? [changed] : []
  }

  #endLease(id: string, sink: ChangeSink): void {
    this.leases.revoke(id)
    const ended = deleteKeys(this.mvcc, this.mvcc.keysOfLease(id))
    if (ended) sink(ended)
  }

  #compact(revision: number): void {
    const { mvcc } = this
    if (revision > mvcc.revision) {
      throw new Refusal('future-revision', `cannot compact revision ${revision}, now is ${mvcc.revision}`)
    }
    if (revision <= mvcc.compactRevision) {
      throw new Refusal(
        'compacted',
        `revision ${revision} was compacted already, up to ${mvcc.compactRevision}`,
        {
          revision: mvcc.compactRevision,
        },
      )
    }
    mvcc.compact(revision)
    this.compactIndex = this.index
  }
}

function noSpace(): Refusal {
  return new Refusal(
    'no-space',
    'a member has no room for more (alarm nospace): delete keys and compact; the alarm ends by itself when there is room',
  )
}

function overtaken(): Refusal {
  return new Refusal('unavailable', 'another change of the membership came first; nothing was changed')
}
