/** The members of the Raft layer, the requests that they receive, and the oracles that watch them. */
import { pick, type Random } from '../../../../lib/platform/random.ts'
import { type ConfChange, initialConfState, type SingleChange } from '../../../../raft/conf-change.ts'
import type { RawNode } from '../../../../raft/raw-node.ts'
import { type ConfState, type MemberId, toMemberId } from '../../../../raft/types.ts'
import type { Administration } from '../../faults/sim-target.ts'
import { RaftObserver, rankMembers } from '../../oracles/raft-observer.ts'
import { memberNames } from '../../scenarios/scenario.ts'
import type { UnmetCondition, Simulation } from '../../run/simulation.ts'
import { CoreContract } from './contract.ts'
import { CoreMember, type MemberParts } from './member.ts'
import { CoreNetwork, noNoise } from './network.ts'
import type { RaftSettings } from './scenario.ts'

/**
 * The limit on members. It includes removed members, which keep running so that they can disturb the others.
 */
const membersMax = 8

export class RaftCoreCluster implements Administration {
  readonly members = new Map<string, CoreMember>()
  readonly observer: RaftObserver
  /** The number of messages sent so far, other than heartbeats and their responses. */
  busyMessages = 0
  readonly #simulation: Simulation
  readonly #parts: MemberParts
  readonly #random: Random
  /** The configuration of the most advanced member. */
  #latest: { readonly index: number; readonly confState: ConfState }
  #serial = 0

  constructor(simulation: Simulation, settings: RaftSettings) {
    const confState = initialConfState(memberNames(settings.members).map(toMemberId))
    const observer = new RaftObserver(simulation)
    this.observer = observer
    this.#simulation = simulation
    this.#random = simulation.world.random.fork('requests')
    this.#latest = { index: 0, confState }
    this.#parts = {
      simulation,
      settings,
      network: new CoreNetwork(simulation, settings.noise),
      contract: new CoreContract(simulation, observer.safety, settings.core, confState),
      onDown: (name) => observer.down(name),
      onStep: (step, core) => {
        const { after, sent } = step
        observer.observe(step)
        const { role } = core.status()
        if (role.kind === 'leader' && sent[0]?.type === 'heartbeat')
          for (const [id, { matchIndex }] of role.progress) observer.safety.checkMatch(step, id, matchIndex)
        for (const { type } of sent)
          if (type !== 'heartbeat' && type !== 'heartbeat-response') this.busyMessages += 1
        if (after.appliedIndex > this.#latest.index)
          this.#latest = { index: after.appliedIndex, confState: after.confState }
      },
    }
  }

  get confState(): ConfState {
    return this.#latest.confState
  }

  /** The current members, including learners. */
  get names(): readonly MemberId[] {
    const { voters, votersOutgoing, learners } = this.confState
    return [...new Set([...voters, ...votersOutgoing, ...learners])].sort()
  }

  get leader(): CoreMember | undefined {
    // Ignore removed members unless they lead. A member that has missed its own removal can be a candidate in
    // a term that the others never reach.
    const relevant = [...this.members].filter(
      ([id, { status }]) => this.names.some((name) => name === id) || status?.role === 'leader',
    )
    const first = this.members.get(
      rankMembers(
        relevant.map(([id]) => id),
        this.members,
      )[0] ?? '',
    )
    return first?.status?.role === 'leader' ? first : undefined
  }

  /** Starts the members, and sends them requests until the faults end. */
  start(): void {
    const { roles, outside, world } = this.#simulation
    const { pauseMs, faultsEndMs } = this.#parts.settings
    roles.set('leader', () => rankMembers(this.names, this.members).slice(0, 1))
    roles.set('follower', () => rankMembers(this.confState.voters, this.members).slice(1, 2))
    roles.set('members', () => this.names)
    for (const id of this.names) this.#add(id)
    const next = (): void => {
      if (world.nowMs >= faultsEndMs) return
      this.#request()
      outside.clock.setTimer(2 * pauseMs * this.#random.float(), next)
    }
    next()
    outside.clock.setTimer(faultsEndMs, () => {
      this.#parts.network.noise = noNoise
    })
  }

  /** Proposes a command and requests a read on every member that considers itself the leader. */
  serve(): void {
    for (const member of this.#leaders())
      member.running?.after(0, (core) => {
        this.#propose(core)
        this.#parts.contract.read(core)
      })
  }

  /** Reports a problem unless all members follow a leader, have applied its log and have served all reads. */
  findLag(): UnmetCondition {
    // Rank only the current members, because a removed one can be left in a higher term than the leader's.
    const leader = this.members.get(rankMembers(this.names, this.members)[0] ?? '')?.status
    if (leader?.role !== 'leader') return 'there is no leader'
    if (leader.confState.autoLeave) return 'the joint configuration has not been left'
    for (const id of this.names) {
      const running = this.members.get(id)?.running
      const appliedIndex = running?.status?.appliedIndex ?? 0
      if (running?.core.status().leaderId !== leader.id) return `${id} does not follow the leader`
      if (appliedIndex < leader.lastIndex)
        return `${id} has applied ${appliedIndex} of ${leader.lastIndex} entries`
      if (this.#parts.contract.hasPendingRead(id)) return `${id} has not confirmed a read`
    }
    return undefined
  }

  addMember(): boolean {
    return this.#change(() => this.#addition())
  }

  removeMember(name: string): boolean {
    return this.#change(() => [this.#removal(name)])
  }

  replaceMember(name: string): boolean {
    return this.#change(() => [...this.#addition(), this.#removal(name)])
  }

  /** Moves leadership to the named member, or away from it when it leads. */
  transferLeadership(name: string): boolean {
    const { leader } = this
    const others = this.confState.voters.filter((id) => id !== leader?.id)
    if (!leader || others.length === 0) return false
    const to = name === leader.id ? pick(this.#random, others) : toMemberId(name)
    leader.running?.after(0, (core, nowMs) => this.#parts.contract.transfer(core, to, nowMs))
    return true
  }

  #request(): void {
    const { contract, settings } = this.#parts
    const random = this.#random
    const anyone = pick(random, [...this.members.values()])
    const draw = random.int(100)
    if (draw < settings.electionPercent) {
      this.#forceElection(anyone)
    } else if (draw < settings.electionPercent + settings.changePercent) {
      this.#changeAnything()
    } else if (random.int(3) === 0) {
      anyone.running?.after(0, (core) =>
        random.int(8) === 0 ? contract.dropRead(core) : contract.read(core),
      )
    } else if (random.int(4) === 0) {
      this.serve()
    } else {
      const count = pick(random, [1, 1, 1, 3])
      const proposers = random.int(8) === 0 ? [anyone] : this.#leaders()
      for (const member of proposers)
        member.running?.after(0, (core) => {
          for (let left = count; left > 0; left -= 1) this.#propose(core)
        })
    }
  }

  #propose(core: RawNode): void {
    this.#serial += 1
    const data = new Uint8Array(2 + this.#random.int(40))
    data.set([this.#serial, this.#serial >> 8])
    this.#parts.contract.propose(core, data)
  }

  /** Provokes an election, which is safe at any time, even after a false report that the leader is gone. */
  #forceElection(member: CoreMember): void {
    const { leader } = this
    const draw = this.#random.int(4)
    if (draw === 0 || !leader) member.running?.after(0, (core, nowMs) => core.campaign(nowMs))
    else if (draw === 1) this.transferLeadership(member.id)
    else
      for (const each of this.members.values())
        each.running?.after(0, (core, nowMs) => this.#parts.contract.leaderGone(core, leader.id, nowMs))
  }

  #changeAnything(): void {
    const someone = (): MemberId => pick(this.#random, this.names)
    const choices: readonly (() => readonly SingleChange[])[] = [
      () => [],
      () => this.#addition(),
      () => [this.#removal(someone())],
      () => [{ type: 'add-voter', id: pick(this.#random, [someone(), ...this.confState.learners]) }],
      () => [...this.#addition(), ...this.#addition(), this.#removal(someone()), this.#removal(someone())],
    ]
    this.#change(pick(this.#random, choices))
  }

  /**
   * Proposes a membership change on every member. That includes deposed leaders, and members that do not
   * lead, which must refuse it.
   */
  #change(draw: () => readonly SingleChange[]): boolean {
    const leaders = this.#leaders()
    for (const member of leaders) {
      const transition = pick(this.#random, ['auto', 'auto', 'auto', 'implicit', 'explicit'] as const)
      const change: ConfChange = { transition, changes: draw() }
      member.running?.after(0, (core) => this.#parts.contract.change(core, change))
    }
    for (const { id, running } of this.members.values())
      if (running && running.status?.role !== 'leader')
        this.#parts.contract.change(running.core, {
          transition: 'auto',
          changes: [{ type: 'add-voter', id }],
        })
    return leaders.length > 0
  }

  #addition(): readonly SingleChange[] {
    if (this.members.size >= membersMax) return []
    const id = toMemberId(`m${this.members.size + 1}`)
    this.#add(id)
    return [{ type: pick(this.#random, ['add-voter', 'add-voter', 'add-learner'] as const), id }]
  }

  #removal(name: string): SingleChange {
    return { type: pick(this.#random, ['remove', 'add-learner'] as const), id: toMemberId(name) }
  }

  #leaders(): readonly CoreMember[] {
    return [...this.members.values()].filter(({ status }) => status?.role === 'leader')
  }

  #add(id: MemberId): void {
    const member = new CoreMember(id, this.confState, this.#parts)
    this.members.set(id, member)
    this.#simulation.slots.set(id, member.slot)
    member.slot.start()
  }
}
