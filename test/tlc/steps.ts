/**
 * Translates what members have reported into steps of `RaftTrace.tla`. It decides nothing: a wrong guess
 * here makes TLC reject a correct run, and cannot make it accept a step that the specification forbids.
 */
import type { Cause, TracedState, DriverTraceEvent } from '../../raft/driver/trace.ts'
import type { Message } from '../../raft/message.ts'
import type { ConfState } from '../../raft/types.ts'
import { raftInvariants } from './scopes.ts'
import type { TlcModel } from './tlc.ts'

/** A member's term, vote and end of log, as the arguments of `HasState`. */
type Image = readonly [term: number, vote: string, index: number, lastTerm: number]

interface Member {
  readonly name: string
  state: TracedState
  disk: Image
  /** The specification's pending writes. `sequence` is the real write that covers one, once that is known. */
  writes: { readonly image: Image; sequence: number | undefined }[]
  submitted: number
  durable: number
  /** Whether a read that the member hands out next was confirmed by a round, or by another leader. */
  hasConfirmedRead: boolean
}

export interface Translation {
  readonly steps: readonly string[]
  readonly model: TlcModel
}

/** Covers the first cluster in the trace, up to `stepsMax` or until a member is forced to lead alone. */
export function translate(events: Iterable<DriverTraceEvent>, stepsMax: number): Translation {
  const translator = new Translator()
  for (const event of events) if (translator.steps.length >= stepsMax || !translator.add(event)) break
  const { steps, names, founders } = translator
  const constants = {
    Members: `{${[...names.values()].join(', ')}}`,
    Founders: founders,
    IsSyncAtomic: 'FALSE',
    Off: '{}',
    Trace: `<<\n${steps.join(',\n')}>>`,
  }
  return { steps, model: { module: 'RaftTrace', constants, invariants: raftInvariants, view: 'Position' } }
}

class Translator {
  readonly steps: string[] = []
  readonly names = new Map<string, string>()
  founders = '{}'
  readonly #members = new Map<string, Member>()
  /** By term. */
  readonly #leaders = new Map<number, string>()
  /** The indexes of the membership changes that any member has applied, in order. */
  readonly #changes = new Set<number>()
  #cluster: string | undefined

  /** Returns false if the trace cannot go on. */
  add(event: DriverTraceEvent): boolean {
    if ('sent' in event) {
      for (const message of event.sent) this.#sent(message)
      return true
    }
    const { cause, state } = event
    if (cause.type === 'start') {
      this.#cluster ??= cause.cluster
      if (cause.isForced || cause.cluster !== this.#cluster) return false
      this.#start(event.member, state)
      return true
    }
    const member = this.#members.get(event.member)
    if (member === undefined) return false
    if (cause.type === 'durable') this.#sync(member, (member.durable = cause.sequence))
    this.#changeRole(member, state)
    if (cause.type === 'ready') for (const index of cause.changes) this.#apply(member, index)
    if (state.role === 'leader') this.#lead(member, cause, state)
    else this.#follow(member, cause, state)
    if (cause.type === 'ready') member.submitted = cause.sequence
    if (cause.type === 'ready') for (const write of member.writes) write.sequence ??= cause.sequence
    if (`${this.#imageOf(state)}` !== `${this.#imageOf(member.state)}`)
      this.#step(member, 'HasState', ...this.#imageOf(state))
    if (state.role === 'leader' && JSON.stringify(state.conf) !== JSON.stringify(member.state.conf))
      this.#step(member, 'HasConf', this.#confOf(state.conf))
    member.state = state
    return true
  }

  #start(id: string, state: TracedState): void {
    if (this.#members.size === 0) this.founders = this.#setOf(state.conf.voters)
    const image = this.#imageOf(state)
    const { disk = [0, 'None', 0, 0] as const, writes = [] } = this.#members.get(id) ?? {}
    const member: Member = {
      ...{ name: this.#nameOf(id), state, disk: image, writes: [] },
      ...{ submitted: 0, durable: 0, hasConfirmedRead: false },
    }
    this.#members.set(id, member)
    const images = [disk, ...writes.map((write) => write.image)]
    const exact = images.findIndex((other) => `${other}` === `${image}`)
    // A member can crash after it has installed a snapshot and before it has reported the install.
    const kept =
      exact >= 0 ? exact : images.findIndex(([term, vote]) => term === image[0] && vote === image[1])
    for (let count = 0; count < kept; count += 1) this.#step(member, 'Sync')
    this.#step(member, 'Restart')
    if (exact < 0) {
      this.#step(member, 'Install', state.last.index)
      this.#step(member, 'Sync')
    }
    this.#step(member, 'HasState', ...image)
    this.#step(member, 'KnowCommit', state.commitIndex)
    if (exact >= 0)
      for (const index of this.#changes) if (index <= state.appliedIndex) this.#step(member, 'Apply', index)
  }

  #changeRole(member: Member, state: TracedState): void {
    const before = member.state
    const [term, vote] = this.#imageOf(state)
    const [, , ...end] = this.#imageOf(before)
    const isActive = ({ role }: TracedState) => role === 'leader' || role === 'candidate'
    if (term > before.term && vote === member.name) {
      this.#write(member, [term, vote, ...end], 'Campaign', term)
      this.#step(member, 'HasConf', this.#confOf(before.conf))
      return
    }
    if (term > before.term) this.#write(member, [term, 'None', ...end], 'Follow', term)
    else if (isActive(before) && !isActive(state)) this.#step(member, 'Follow', term)
    if (state.vote !== undefined && (term > before.term || state.vote !== before.vote))
      this.#write(member, [term, vote, ...end], 'Vote', vote)
  }

  #lead(member: Member, cause: Cause, state: TracedState): void {
    const before = member.state
    const { term, commitIndex, round, proposed, last } = state
    if (commitIndex > before.commitIndex)
      this.#step(member, before.role === 'leader' ? 'Commit' : 'KnowCommit', commitIndex)
    if (before.role !== 'leader') {
      this.#leaders.set(term, member.name)
      this.#write(member, this.#imageOf(state), 'Lead')
    } else if (last.index > before.last.index && proposed) {
      this.#write(member, this.#imageOf(state), 'ProposeChange', this.#confOf(proposed))
    } else if (last.index > before.last.index) {
      this.#write(member, this.#imageOf(state), 'Propose')
    }
    if (before.round && before.round.id !== round?.id) {
      this.#step(member, 'Read', before.round.index)
      member.hasConfirmedRead = true
    }
    if (cause.type === 'ready') {
      // Only a sole voter needs no round.
      for (const index of member.hasConfirmedRead ? [] : new Set(cause.reads)) {
        this.#step(member, 'BeginRound')
        this.#step(member, 'Read', index)
      }
      member.hasConfirmedRead = false
    }
    if (round && round.id !== before.round?.id) this.#step(member, 'BeginRound')
  }

  #follow(member: Member, cause: Cause, state: TracedState): void {
    const before = member.state
    const image = this.#imageOf(state)
    const hasNewLog = state.last.index !== before.last.index || state.last.term !== before.last.term
    if (cause.type === 'install') {
      const isCovered = member.writes.every(({ sequence }) => sequence !== undefined)
      this.#write(member, image, 'Install', state.last.index)
      // The installed snapshot is already durable, so it waits only for the writes before it.
      if (isCovered) for (const write of member.writes) write.sequence ??= member.submitted
      this.#sync(member, member.durable)
      return
    }
    if (cause.type === 'append' && hasNewLog)
      this.#write(member, image, 'Accept', cause.term, cause.previous, cause.last)
    if (state.commitIndex > before.commitIndex) this.#step(member, 'KnowCommit', state.commitIndex)
    if (cause.type === 'read-index-response') member.hasConfirmedRead = true
    if (cause.type !== 'heartbeat' || cause.term !== state.term) return
    const leader = this.#members.get(cause.from)
    if (leader?.state.term === cause.term && leader.state.round?.id === cause.readId)
      this.#step(member, 'ConfirmRound', leader.name)
  }

  #apply(member: Member, index: number): void {
    this.#changes.add(index)
    this.#step(member, 'Apply', index)
  }

  #sent(message: Message): void {
    const member = { name: this.#nameOf(message.from) }
    const to = this.#nameOf(message.to)
    const { term } = message
    if (message.type === 'vote') this.#step(member, 'SendRequest', term, message.lastIndex, message.lastTerm)
    else if (message.type === 'vote-response') this.#step(member, 'SendVote', to, term)
    // The sender of a snapshot may no longer lead, and then ignores the acknowledgement.
    else if (message.type === 'append-accepted' && this.#leaders.get(term) === to)
      this.#step(member, 'SendAck', term, message.matchIndex)
  }

  #sync(member: Member, sequence: number): void {
    for (
      let [next] = member.writes;
      next && (next.sequence ?? Number.POSITIVE_INFINITY) <= sequence;
      [next] = member.writes
    ) {
      member.disk = next.image
      member.writes.shift()
      this.#step(member, 'Sync')
    }
  }

  #write(member: Member, image: Image, action: string, ...args: readonly (string | number)[]): void {
    member.writes.push({ image, sequence: undefined })
    this.#step(member, action, ...args)
  }

  #step({ name }: Pick<Member, 'name'>, action: string, ...args: readonly (string | number)[]): void {
    this.steps.push(`<<${[name, `"${action}"`, ...args].join(', ')}>>`)
  }

  #imageOf({ term, vote, last }: TracedState): Image {
    return [term, vote === undefined ? 'None' : this.#nameOf(vote), last.index, last.term]
  }

  #confOf({ voters, votersOutgoing, learners, learnersNext }: ConfState): string {
    const outgoing = this.#setOf(votersOutgoing)
    const others = this.#setOf([...learners, ...learnersNext])
    return `[voters |-> ${this.#setOf(voters)}, outgoing |-> ${outgoing}, learners |-> ${others}]`
  }

  #setOf(ids: readonly string[]): string {
    return `{${ids.map((id) => this.#nameOf(id)).join(', ')}}`
  }

  #nameOf(id: string): string {
    const name = this.names.get(id) ?? `m${this.names.size + 1}`
    this.names.set(id, name)
    return name
  }
}
