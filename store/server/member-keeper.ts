/**
 * What a member does about the membership by itself, a few times a second: the leader of a cluster that has
 * just begun writes into the log who the members are; each member writes its
 * name and where its clients find it; the leader swaps a replacement in as soon as that has caught up. All of it
 * is read off the replicated state, so it goes on under any leader, from wherever the last one was.
 */
import type { Clock, Timer } from '../../platform/clock.ts'
import type { Log } from '../../platform/log.ts'
import { toMemberId } from '../../raft/types.ts'
import type { MemberRecord } from '../members/actions.ts'
import { whyNotReady } from '../members/rules.ts'
import type { MemberHost, MemberVerbs } from './member-verbs.ts'

const tickMs = 250

export interface MemberKeeperOptions {
  readonly verbs: MemberVerbs
  readonly host: Pick<MemberHost, 'machine' | 'raft' | 'initial' | 'propose' | 'proposeChange'>
  readonly self: MemberRecord
  /** The members, or where they are, have changed. */
  readonly onChanged: () => void
}

export class MemberKeeper {
  readonly #clock: Clock
  readonly #log: Log
  readonly #options: MemberKeeperOptions
  #timer: Timer | undefined
  /** A command of ours is on its way. */
  #isBusy = false
  #places: readonly unknown[] | undefined
  #isClosed = false

  constructor(powers: { readonly clock: Clock; readonly log: Log }, options: MemberKeeperOptions) {
    this.#clock = powers.clock
    this.#log = powers.log
    this.#options = options
  }

  start(): void {
    this.#timer = this.#clock.setTimer(tickMs, () => {
      this.#tick()
      this.start()
    })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #tick(): void {
    if (this.#isClosed) return
    const { verbs, host, onChanged } = this.#options
    const places = host.machine.state.members.clientPlaces()
    if (this.#places !== places) onChanged()
    this.#places = places
    if (this.#isBusy) return
    const isLeader = host.raft.status().role === 'leader'
    const untold = verbs.untold()
    if (untold.length > 0) {
      if (isLeader) this.#tellInitial(untold)
      return
    }
    this.#tellSelf()
    if (isLeader) this.#swapIfReady()
  }

  #tellInitial(untold: readonly MemberRecord[]): void {
    const { host } = this.#options
    const members = host.initial.filter(({ id }) => untold.some((each) => each.id === id))
    if (members.length < untold.length) return
    this.#isBusy = true
    const action = { type: 'initial' as const, members: members.map((member) => ({ ...member, name: '' })) }
    host.propose({ kind: 'member', action }, () => this.#done())
  }

  #tellSelf(): void {
    const { host, self } = this.#options
    const { members } = host.machine.state
    const known = members.get(self.id)
    const isTold = known?.name === self.name && known.clientUrls.join() === self.clientUrls.join()
    if (!known || isTold) return
    this.#isBusy = true
    host.propose({ kind: 'member', action: { type: 'attributes', member: self } }, () => this.#done())
  }

  #swapIfReady(): void {
    const { host, verbs } = this.#options
    const { replacement } = host.machine.state.members
    if (!replacement || this.#isBusy) return
    const { add, remove } = replacement
    const record = host.machine.state.members.get(add)
    if (record?.name === '' || whyNotReady(verbs.progressOf(add)) !== undefined) return
    const changes = [
      { type: 'add-voter' as const, id: toMemberId(add) },
      { type: 'remove' as const, id: toMemberId(remove) },
    ]
    const command = { kind: 'member' as const, action: { type: 'swap' as const, add, remove } }
    const proposed = host.proposeChange({ transition: 'implicit', changes }, command, () => this.#done())
    if (proposed !== 'proposed') return
    this.#isBusy = true
    this.#log.info('a replacement has caught up and takes its place', { add, remove })
  }

  #done(): void {
    this.#isBusy = false
  }
}
