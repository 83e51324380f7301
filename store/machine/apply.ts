/**
 * The replicated state and the logic that applies log entries to it. Apply is deterministic: the same entries
 * produce the same bytes on every member and on every replay. It uses no clock, no randomness and no I/O
 * except reading records; new records are returned for the caller to write.
 *
 * A `StoreRefusal` is deterministic, so the entry still counts as applied. Any other exception is a local
 * failure and halts the member.
 */
import { unreachable } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { Slice, type Sliced } from '../../lib/platform/async/slices.ts'
import { extendLineage, type Lineage } from '../../raft/lineage.ts'
import type { AppliedEntry } from '../../raft/state-machine.ts'
import { type ConfState, type LogIndex, type Term, toLogIndex, toTerm } from '../../raft/types.ts'
import { type Alarm, AlarmTable } from '../alarm/alarm-table.ts'
import type { AuthAction } from '../auth/actions.ts'
import { AuthState } from '../auth/auth-state.ts'
import { checkCommand, checkTxnAccess } from '../auth/check.ts'
import { StoreRefusal } from '../errors.ts'
import { type StoreLease, LeaseTable } from '../lease/lease-table.ts'
import { MemberTable } from '../members/member-table.ts'
import { Mvcc, type RecordSource, type RevisionChanges } from '../mvcc/mvcc.ts'
import { applyTxn, deleteLeaseKeys, type TxnOutcome } from '../txn/txn.ts'
import { decodeTxn } from '../txn/txn-codec.ts'
import { hasPut } from '../txn/validate.ts'
import { initialLevel, knownLevel } from './cluster-level.ts'
import { type Command, decodeFrame, type PlainCommand } from './command.ts'

export type CommandOutcome =
  | ({ readonly ok: true; readonly revision: number } & Effects)
  | { readonly ok: false; readonly refusal: StoreRefusal }

/** The results that are returned to a command's proposer. */
interface Effects {
  readonly txn?: TxnOutcome
  readonly lease?: StoreLease
  /** For an auth command: its log index and the resulting auth revision. */
  readonly auth?: { readonly index: LogIndex; readonly revision: number }
  /** The alarms that were raised or cleared. */
  readonly alarms?: readonly Alarm[]
}

const nothing: Effects = {}

export interface EntryOutcome {
  readonly index: LogIndex
  readonly term: Term
  /** One per command, in order. Empty unless `wantsResults` was set. */
  readonly outcomes: readonly CommandOutcome[]
  /** The successful auth actions. Each member uses them to update its local tokens. */
  readonly authActions: readonly AuthAction[]
}

/** Receives a revision's changes before the next command, which may read them, is applied. */
export type ChangeSink = (changes: RevisionChanges) => void

interface ApplyOptions {
  readonly sink: ChangeSink
  readonly slice: Slice
  /**
   * True only on the member that proposed the entry. Other members skip reads that only the response needs.
   */
  readonly wantsResults: boolean
  /** Collects `EntryOutcome.authActions`. */
  readonly authActions: AuthAction[]
}

export class StoreState {
  readonly mvcc: Mvcc
  readonly leases = new LeaseTable()
  readonly auth = new AuthState()
  /** Member names and addresses. Voting status is in `confState`. */
  readonly members = new MemberTable()
  readonly alarms = new AlarmTable()
  /** See `cluster-level.ts`. */
  level = initialLevel
  index: LogIndex = toLogIndex(0)
  term: Term = toTerm(0)
  confState: ConfState | undefined
  /**
   * The lineage is excluded from every hash, because it starts at an earlier index on members that were
   * upgraded earlier.
   */
  lineage: Lineage = []
  /** The log index of the latest compaction. Its garbage is removed once a checkpoint covers this index. */
  compactIndex = 0

  constructor(read: RecordSource) {
    this.mvcc = new Mvcc(read)
  }

  /** The live keys that are attached to a lease. */
  keysOfLease(id: string): readonly string[] {
    return this.mvcc.keysOfLease(id)
  }

  /** Applies the next entry. @throws any error that is not deterministic: the member must halt */
  *apply(
    { entry, confState, context }: AppliedEntry,
    wantsResults: boolean,
    sink: ChangeSink,
    slice: Slice = new Slice(),
  ): Sliced<EntryOutcome> {
    this.index = entry.index
    this.term = entry.term
    this.lineage = extendLineage(this.lineage, entry)
    if (confState) this.confState = confState
    const data = entry.kind === 'normal' ? entry.data : context
    const authActions: AuthAction[] = []
    const outcomes = data ? yield* this.#applyFrame(data, { sink, slice, wantsResults, authActions }) : []
    // Raft omits the context if the change had become invalid and was applied as a no-op.
    if (entry.kind === 'conf-change' && !context) outcomes.push({ ok: false, refusal: overtaken() })
    return { index: entry.index, term: entry.term, outcomes, authActions }
  }

  *#applyFrame(data: Uint8Array, options: ApplyOptions): Sliced<CommandOutcome[]> {
    const { leaseClockMs, commands } = decodeFrame(data)
    this.leases.advance(leaseClockMs)
    const outcomes: CommandOutcome[] = []
    for (const command of commands) {
      const outcome = yield* this.#applyCommand(command, options)
      if (options.wantsResults) outcomes.push(outcome)
    }
    return outcomes
  }

  *#applyCommand(command: Command, options: ApplyOptions): Sliced<CommandOutcome> {
    try {
      const caller = command.kind === 'as' ? command.caller : undefined
      const plain = command.kind === 'as' ? command.command : command
      if (plain.kind === 'txn') {
        const request = decodeTxn(plain.request)
        checkTxnAccess(this, caller, request)
        if (this.alarms.has('nospace') && hasPut(request)) throw noSpace()
        const txn = yield* applyTxn(this, request, options)
        if (txn.changes) options.sink(txn.changes)
        return { ok: true, revision: txn.revision, txn }
      }
      checkCommand(this, caller, plain)
      const effects = yield* this.#execute(plain, options)
      return { ok: true, revision: this.mvcc.revision, ...effects }
    } catch (error) {
      if (error instanceof StoreRefusal) return { ok: false, refusal: error }
      throw error
    }
  }

  *#execute(command: Exclude<PlainCommand, { kind: 'txn' }>, options: ApplyOptions): Sliced<Effects> {
    switch (command.kind) {
      case 'lease-grant':
        if (this.alarms.has('nospace')) throw noSpace()
        this.leases.grant(command.id, command.ttlMs)
        return nothing
      case 'lease-keep-alive':
        return { lease: this.leases.keepAlive(command.id) }
      case 'lease-revoke':
        yield* this.#endLease(command.id, options)
        return nothing
      case 'lease-expire':
        sometimes(
          'store: an expiry names a lease that is still valid',
          command.ids.some((id) => this.leases.has(id) && !this.leases.isExpired(id)),
        )
        for (const id of command.ids) if (this.leases.isExpired(id)) yield* this.#endLease(id, options)
        return nothing
      case 'compact':
        this.#compact(command.revision)
        return nothing
      case 'tick':
        return nothing
      case 'auth':
        this.auth.apply(command.action)
        options.authActions.push(command.action)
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

  *#endLease(id: string, { sink, slice }: ApplyOptions): Sliced {
    this.leases.revoke(id)
    const ended = yield* deleteLeaseKeys(this.mvcc, this.mvcc.keysOfLease(id), slice)
    if (ended) sink(ended)
  }

  #compact(revision: number): void {
    const { mvcc } = this
    if (revision > mvcc.revision) {
      throw new StoreRefusal(
        'future-revision',
        `cannot compact revision ${revision}: the current revision is ${mvcc.revision}`,
      )
    }
    if (revision <= mvcc.compactRevision) {
      throw new StoreRefusal(
        'compacted',
        `revision ${revision} is already compacted (compact revision ${mvcc.compactRevision})`,
        {
          revision: mvcc.compactRevision,
        },
      )
    }
    mvcc.compact(revision)
    this.compactIndex = this.index
  }
}

function noSpace(): StoreRefusal {
  return new StoreRefusal(
    'no-space',
    'a member is out of space (alarm nospace): delete keys and compact; the alarm clears automatically once space is available',
  )
}

function overtaken(): StoreRefusal {
  return new StoreRefusal(
    'unavailable',
    'a conflicting membership change was applied first; nothing was changed',
  )
}
