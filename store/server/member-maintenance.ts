/**
 * Background membership tasks. Each member publishes its name and client URLs. The leader publishes a new
 * cluster's initial members, swaps in a replacement that has caught up, and raises the cluster level. All of
 * this is driven by replicated state, so any leader can continue it.
 */
import type { Log } from '../../lib/platform/log.ts'
import { toMemberId } from '../../raft/types.ts'
import { levelOfRelease, levelToRaise } from '../machine/cluster-level.ts'
import type { MemberRecord } from '../members/actions.ts'
import { promotionBlocker } from '../members/rules.ts'
import type { MemberOperations } from './member-operations.ts'
import type { LocalReplica } from './replica.ts'

export interface MemberMaintenanceOptions {
  readonly operations: MemberOperations
  readonly replica: LocalReplica
  /** The members from the startup configuration. */
  readonly initial: readonly MemberRecord[]
  readonly self: MemberRecord
  /** Called at least once, when this member is in the member list and may serve etcd's clients. */
  readonly onServing: () => void
}

export class MemberMaintenance {
  readonly #log: Log
  readonly #options: MemberMaintenanceOptions
  /** True while a proposal is in flight. */
  #isBusy = false
  #startup: 'waiting' | 'reading' | 'ready' = 'waiting'

  constructor(platform: { readonly log: Log }, options: MemberMaintenanceOptions) {
    this.#log = platform.log
    this.#options = options
  }

  /** Whether `tick` has nothing to do or to wait for. */
  get isSettled(): boolean {
    const { hasLeader, machine } = this.#options.replica
    const { members, level } = machine.state
    return hasLeader && this.#isPublished() && !members.replacement && level === levelOfRelease
  }

  /** Call on every cluster change, and a few times a second until it is settled. */
  tick(): void {
    if (this.#startup !== 'ready' && this.#isPublished()) this.#finishStartup()
    const { isLeader, hasLeader } = this.#options.replica
    if (this.#isBusy || !hasLeader) return
    const unpublished = this.#options.operations.unpublished()
    if (unpublished.length > 0) {
      if (isLeader) this.#publishInitial(unpublished)
      return
    }
    this.#publishSelf()
    if (!isLeader) return
    this.#swapIfReady()
    this.#raiseLevel()
  }

  /**
   * Makes a linearizable read, which shows that the log has been replayed. The only voter of a cluster serves
   * only after that read, so that not even a serializable read misses a write that the voter acknowledged
   * before a crash. Any other member serves at once, because it must also serve without a quorum.
   */
  #finishStartup(): void {
    const { replica, onServing, self } = this.#options
    if (replica.raft.status().confState.voters.some((id) => id !== self.id)) onServing()
    if (this.#startup !== 'waiting' || !replica.hasLeader) return
    this.#startup = 'reading'
    const onRead = (result: unknown): void => {
      this.#startup = result instanceof Error ? 'waiting' : 'ready'
      if (result instanceof Error)
        return this.#log.warn('not ready yet: the first read failed', { error: result.message })
      onServing()
      // Do not reword this line. Programs that start etcd wait for it.
      this.#log.info('ready to serve client requests')
    }
    replica.read(false, onRead, () => true)
  }

  #raiseLevel(): void {
    const { replica } = this.#options
    const level = levelToRaise(replica.machine.state.level, replica.raft.status())
    if (level === undefined || this.#isBusy) return
    this.#isBusy = true
    replica.propose({ kind: 'raise-level', level }, () => this.#done())
  }

  #publishInitial(unpublished: readonly MemberRecord[]): void {
    const { replica } = this.#options
    const members = this.#options.initial.filter(({ id }) => unpublished.some((each) => each.id === id))
    if (members.length < unpublished.length) return
    this.#isBusy = true
    const action = { type: 'initial' as const, members: members.map((member) => ({ ...member, name: '' })) }
    replica.propose({ kind: 'member', action }, () => this.#done())
  }

  #isPublished(): boolean {
    const { replica, self } = this.#options
    const known = replica.machine.state.members.get(self.id)
    return known?.name === self.name && known.clientUrls.join() === self.clientUrls.join()
  }

  #publishSelf(): void {
    const { replica, self } = this.#options
    if (!replica.machine.state.members.get(self.id) || this.#isPublished()) return
    this.#isBusy = true
    replica.propose({ kind: 'member', action: { type: 'attributes', member: self } }, () => this.#done())
  }

  #swapIfReady(): void {
    const { replica, operations, self } = this.#options
    const { replacement } = replica.machine.state.members
    if (!replacement || this.#isBusy) return
    const { add, remove } = replacement
    const record = replica.machine.state.members.get(add)
    // A replacement that was promoted by hand can be the leader, which does not track its own progress.
    const isBehind = add !== self.id && promotionBlocker(operations.progressOf(add)) !== undefined
    if (record?.name === '' || isBehind) return
    const changes = [
      { type: 'add-voter' as const, id: toMemberId(add) },
      { type: 'remove' as const, id: toMemberId(remove) },
    ]
    const command = { kind: 'member' as const, action: { type: 'swap' as const, add, remove } }
    const proposed = replica.proposeChange({ transition: 'implicit', changes }, command, () => this.#done())
    if (proposed !== 'proposed') return
    this.#isBusy = true
    this.#log.info('replacement member has caught up; swapping it in', { add, remove })
  }

  #done(): void {
    this.#isBusy = false
  }
}
