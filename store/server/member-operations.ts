/**
 * Membership operations (etcd's Cluster service) and leadership transfer. Any member accepts a change and
 * forwards it to the leader, which validates it (`members/rules.ts`) and proposes it in one synchronous step.
 *
 *   member ── request ──▶ leader: validate ─▶ propose change + context ─▶ applied ─▶ response ──▶ member
 *
 * While another change is pending or there is no leader, a request is retried until its deadline.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { Random } from '../../lib/platform/random.ts'
import type { ConfChange } from '../../raft/conf-change.ts'
import { toMemberId } from '../../raft/types.ts'
import type { Caller } from '../auth/actions.ts'
import { StoreError } from '../client/store-client.ts'
import type { Command } from '../machine/command.ts'
import type { MemberAction, MemberRecord } from '../members/actions.ts'
import { isLearner, type MemberInfo, type MembershipChange } from '../members/member-info.ts'
import {
  decodeResponse,
  decodeRequest,
  encodeResponse,
  encodeRequest,
  type MembershipResponse,
  type MembershipRequest,
} from '../members/requests.ts'
import {
  checkAdd,
  checkPromote,
  checkRemove,
  checkUrls,
  findMember,
  type LearnerProgress,
  type MembershipView,
} from '../members/rules.ts'
import { parseBytes } from '../parse.ts'
import { type Responder, type Applied, NotLeader } from './responder.ts'
import type { PeerRequests } from './peer-requests.ts'
import type { LocalReplica } from './replica.ts'

/** Retry interval for a request that cannot be proposed yet. */
const retryMs = 50
/** The name of the peer request that forwards a change to the leader. */
const peerRequestName = 'members'

export interface MemberOptions {
  readonly peerRequests: PeerRequests
  readonly isStrict: boolean
  readonly learnersMax: number
  /** The members from the startup configuration, used until they are published in the log. */
  readonly initial: readonly MemberRecord[]
}

type Done = (response: MembershipResponse) => void

export class MemberOperations {
  readonly #clock: Clock
  readonly #random: Random
  readonly #replica: LocalReplica
  readonly #options: MemberOptions

  constructor(
    platform: { readonly clock: Clock; readonly random: Random },
    replica: LocalReplica,
    options: MemberOptions,
  ) {
    this.#clock = platform.clock
    this.#random = platform.random.fork('member-ids')
    this.#replica = replica
    this.#options = options
    options.peerRequests.handle(peerRequestName, ([cell], respond) => {
      const request = resultOrErrorOf(() => decodeRequest(parseBytes(cell, 'membership request')))
      if (request instanceof StoreError) respond([encodeResponse(request)])
      else this.#handleOnLeader(request, (result) => respond([encodeResponse(result)]))
    })
  }

  /** Returns the members as of the local applied index, sorted by id. */
  members(): readonly MemberInfo[] {
    const { machine, raft } = this.#replica
    const { confState } = raft.status()
    const ids = new Set([
      ...confState.voters,
      ...confState.votersOutgoing,
      ...confState.learners,
      ...confState.learnersNext,
    ])
    return [...ids].sort().map((id) => {
      const given = this.#options.initial.find((record) => record.id === id)
      const record = machine.state.members.get(id) ?? { ...unknownRecord(id), ...given, name: '' }
      return { ...record, isLearner: isLearner(confState, id) }
    })
  }

  list(request: { readonly isLinearizable: boolean }, respond: Responder<readonly MemberInfo[]>): void {
    this.#replica.read(!request.isLinearizable, respond, () => this.members())
  }

  add(
    request: { readonly peerUrls: readonly string[]; readonly isLearner: boolean },
    respond: Responder<MembershipChange>,
    caller?: Caller,
  ): void {
    this.#run({ type: 'add', ...request }, respond, caller)
  }

  remove(id: string, respond: Responder<MembershipChange>, caller?: Caller): void {
    this.#run({ type: 'remove', id }, respond, caller)
  }

  update(
    id: string,
    peerUrls: readonly string[],
    respond: Responder<MembershipChange>,
    caller?: Caller,
  ): void {
    this.#run({ type: 'update', id, peerUrls }, respond, caller)
  }

  promote(id: string, respond: Responder<MembershipChange>, caller?: Caller): void {
    this.#run({ type: 'promote', id }, respond, caller)
  }

  /**
   * Replaces a member. Responds once the new member has been added as a learner and can be started. When it
   * has caught up, the leader swaps the two in one joint change.
   */
  replace(
    request: { readonly remove: string; readonly peerUrls: readonly string[] },
    respond: Responder<MembershipChange>,
    caller?: Caller,
  ): void {
    this.#run({ type: 'replace', ...request }, respond, caller)
  }

  /** Transfers leadership to `id`. As in etcd, this must be called on the leader. */
  moveLeader(id: string, respond: Responder<true>, caller?: Caller): void {
    const { raft, machine } = this.#replica
    const refused = refusal(() => machine.state.auth.checkAdmin(caller))
    const { role, confState } = raft.status()
    if (refused) {
      respond(refused)
    } else if (role !== 'leader') {
      respond(new NotLeader(this.#replica.leaderHint()))
    } else if (id === raft.id) {
      respond(true)
    } else if (!confState.voters.some((voter) => voter === id)) {
      respond(new StoreError('not-leader-transferee', `${id} is not a voting member`))
    } else {
      raft.transferLeadership(toMemberId(id)).then(
        () => respond(true),
        (error: unknown) => respond(new StoreError('timeout', String(error))),
      )
    }
  }

  #run(request: MembershipRequest, respond: Responder<MembershipChange>, caller: Caller | undefined): void {
    const { machine, limits } = this.#replica
    const { auth } = machine.state
    const refused = auth.isEnabled ? refusal(() => auth.checkAdmin(caller)) : undefined
    if (refused) respond(refused)
    else this.#attempt(request, this.#clock.monotonicMs() + limits.requestTimeoutMs, respond)
  }

  #attempt(request: MembershipRequest, deadlineMs: number, respond: Responder<MembershipChange>): void {
    const { raft } = this.#replica
    const { peerRequests } = this.#options
    const { role, leaderId } = raft.status()
    const timeoutMs = deadlineMs - this.#clock.monotonicMs()
    const done = (result: MembershipResponse) => {
      if (result === 'not-leader') this.#later(request, deadlineMs, respond)
      else respond(result)
    }
    if (role === 'leader') {
      this.#handleOnLeader(request, done)
    } else if (leaderId === undefined || timeoutMs <= 0) {
      this.#later(request, deadlineMs, respond)
    } else {
      const cells = [encodeRequest(request)]
      peerRequests.requestPeer({ to: leaderId, name: peerRequestName, cells, timeoutMs }, (responded) => {
        done(
          responded
            ? resultOrErrorOf(() => decodeResponse(parseBytes(responded[0], 'response')))
            : noResponseError(leaderId),
        )
      })
    }
  }

  #later(request: MembershipRequest, deadlineMs: number, respond: Responder<MembershipChange>): void {
    if (this.#replica.isClosed || this.#clock.monotonicMs() >= deadlineMs)
      respond(new StoreError('no-leader', 'no leader accepted the membership change; nothing was changed'))
    else this.#clock.setTimer(retryMs, () => this.#attempt(request, deadlineMs, respond))
  }

  /** Validates and proposes a request on the leader. */
  #handleOnLeader(request: MembershipRequest, done: Done): void {
    const deadlineMs = this.#clock.monotonicMs() + this.#replica.limits.requestTimeoutMs
    this.#proposeUntil(deadlineMs, request, done)
  }

  #proposeUntil(deadlineMs: number, request: MembershipRequest, done: Done): void {
    if (this.#replica.isClosed || this.#replica.raft.status().role !== 'leader') {
      done('not-leader')
      return
    }
    const result = this.#propose(request, done)
    if (result === undefined) return
    if (result instanceof StoreError) done(result)
    else if (this.#clock.monotonicMs() >= deadlineMs) done(result.notYet)
    else this.#clock.setTimer(retryMs, () => this.#proposeUntil(deadlineMs, request, done))
  }

  /**
   * Returns undefined once proposed; `done` then gets the result. `NotYet` requests a retry and carries the
   * error to report at the deadline.
   */
  #propose(request: MembershipRequest, done: Done): StoreError | NotYet | undefined {
    const unready = this.#readinessError()
    if (unready) return { notYet: unready }
    try {
      const plan = this.#plan(request)
      const command: Command = { kind: 'member', action: plan.action }
      const respond: Responder<Applied> = (outcome) =>
        done(outcome instanceof Error ? toResponse(outcome) : this.#change(plan.subject))
      if (!plan.change) {
        this.#replica.propose(command, respond)
        return undefined
      }
      const proposed = this.#replica.proposeChange(plan.change, command, respond)
      if (proposed === 'proposed') return undefined
      if (proposed.isFinal)
        return new StoreError(
          'member-not-enough-started',
          `the membership change was rejected: ${proposed.reason}`,
        )
      return { notYet: new StoreError('timeout', `the membership was not changed: ${proposed.reason}`) }
    } catch (error) {
      if (error instanceof StoreError) return error
      throw error
    }
  }

  /** @throws StoreError */
  #plan(request: MembershipRequest): Plan {
    const view = this.view()
    switch (request.type) {
      case 'add': {
        checkAdd(view, request)
        const member = this.#newMember(request.peerUrls)
        return addition(member, { isLearner: request.isLearner, replaces: undefined })
      }
      case 'remove':
        checkRemove(view, request.id)
        return {
          subject: undefined,
          action: { type: 'remove', id: request.id },
          change: { transition: 'auto', changes: [{ type: 'remove', id: toMemberId(request.id) }] },
        }
      case 'update':
        findMember(view, request.id)
        checkUrls(request.peerUrls)
        return {
          subject: request.id,
          action: { type: 'peer-urls', id: request.id, peerUrls: request.peerUrls },
          change: undefined,
        }
      case 'promote':
        checkPromote(view, request.id, this.progressOf(request.id))
        return {
          subject: request.id,
          action: { type: 'promote', id: request.id },
          change: { transition: 'auto', changes: [{ type: 'add-voter', id: toMemberId(request.id) }] },
        }
      case 'replace': {
        findMember(view, request.remove)
        checkAdd(view, { peerUrls: request.peerUrls, isLearner: true })
        const member = this.#newMember(request.peerUrls)
        return addition(member, { isLearner: true, replaces: request.remove })
      }
    }
  }

  #newMember(peerUrls: readonly string[]): MemberRecord {
    const { members } = this.#replica.machine.state
    for (;;) {
      const id = toHex(this.#random.bytes(8))
      const isTaken = members.get(id) !== undefined || members.isRemoved(id)
      if (!isTaken && id !== noId) return { id, name: '', peerUrls, clientUrls: [] }
    }
  }

  #change(subject: string | undefined): MembershipChange {
    const members = this.members()
    return { member: members.find(({ id }) => id === subject), members }
  }

  /** Returns the input for `members/rules.ts`. */
  view(): MembershipView {
    const { isStrict, learnersMax } = this.#options
    const { id: self, connectedMs } = this.#replica.raft.status()
    return { self, isStrict, learnersMax, members: this.members(), connectedMs: (id) => connectedMs[id] }
  }

  /** Returns a learner's replication progress. Available only on the leader. */
  progressOf(id: string): LearnerProgress | undefined {
    const { progress, lastIndex } = this.#replica.raft.status()
    const found = progress.find((peer) => peer.id === id)
    if (!found) return undefined
    const { state, matchIndex, silentMs } = found
    return { isFollowing: state === 'replicate', matchIndex, silentMs, leaderIndex: lastIndex }
  }

  /** Returns the initial members that are not yet published in the log. */
  unpublished(): readonly MemberInfo[] {
    const { members } = this.#replica.machine.state
    return this.members().filter(({ id }) => members.get(id) === undefined)
  }

  /** A new cluster accepts changes only after its first leader has published the initial members. */
  #readinessError(): StoreError | undefined {
    if (this.unpublished().length === 0) return undefined
    return new StoreError(
      'unavailable',
      'the cluster is not ready for membership changes: its initial members are not in the log yet; nothing was changed',
    )
  }
}

const noId = '0000000000000000'

interface NotYet {
  readonly notYet: StoreError
}

interface Plan {
  /** The member to include in the response. */
  readonly subject: string | undefined
  readonly action: MemberAction
  /** Undefined if the Raft configuration does not change. */
  readonly change: Omit<ConfChange, 'context'> | undefined
}

function addition(
  member: MemberRecord,
  options: { readonly isLearner: boolean; readonly replaces: string | undefined },
): Plan {
  const type = options.isLearner ? 'add-learner' : 'add-voter'
  return {
    subject: member.id,
    action: { type: 'add', member, replaces: options.replaces },
    change: { transition: 'auto', changes: [{ type, id: toMemberId(member.id) }] },
  }
}

function unknownRecord(id: string): MemberRecord {
  return { id, name: '', peerUrls: [], clientUrls: [] }
}

function refusal(check: () => void): StoreError | undefined {
  return resultOrErrorOf(() => {
    check()
    return undefined
  })
}

/** Returns the result of `run`, or the StoreError that it throws. */
function resultOrErrorOf<T>(run: () => T): T | StoreError {
  try {
    return run()
  } catch (error) {
    if (error instanceof StoreError) return error
    throw error
  }
}

function toResponse(error: Error): MembershipResponse {
  return error instanceof StoreError ? error : 'not-leader'
}

function noResponseError(leaderId: string): StoreError {
  return new StoreError(
    'unknown-outcome',
    `the membership may or may not have changed: leader ${leaderId} did not respond; list the members before trying again`,
  )
}
