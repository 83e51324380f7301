/**
 * Keeps one member's full disk from stopping the cluster. The member asks the other voters whether they have
 * space. If a quorum has space, the member transfers its leadership and raises no alarm. It then runs as a
 * follower until its reserve is used up, and halts. If no quorum has space, as on a shared disk, the member
 * raises the `nospace` alarm, which stops puts and leaves room for deletes.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import type { Log } from '../../lib/platform/log.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import type { MemberId } from '../../raft/types.ts'
import type { PeerRequests } from './peer-requests.ts'
import type { LocalReplica } from './replica.ts'

const requestName = 'has-space'

export class FullDisk {
  /**
   * Whether the other voters that have space form a quorum. Undefined until this member's disk is full and
   * the voters have answered.
   */
  hasQuorumOfOthers: boolean | undefined
  readonly #log: Log
  readonly #replica: LocalReplica
  readonly #peers: PeerRequests
  #isAsking = false

  constructor(log: Log, replica: LocalReplica, peers: PeerRequests) {
    this.#log = log
    this.#replica = replica
    this.#peers = peers
    peers.handle(requestName, (_cells, respond) => respond([!this.#isFull]))
  }

  get #isFull(): boolean {
    return this.#replica.machine.backend.status().isFull
  }

  /** Call a few times a second. */
  tick(): void {
    if (!this.#isFull) this.hasQuorumOfOthers = undefined
    if (!this.#isFull || this.#isAsking) return
    this.#isAsking = true
    void this.#ask()
      .catch((error: unknown) =>
        this.#log.warn('the disk is full, but no other member took over', { error: messageOf(error) }),
      )
      .finally(() => (this.#isAsking = false))
  }

  async #ask(): Promise<void> {
    const { raft } = this.#replica
    const { voters } = raft.standing.confState
    const timeoutMs = stretchMs(deadlinesMs.ping, raft.slowdown)
    const withSpace: MemberId[] = []
    const askOne = (to: MemberId): Promise<void> =>
      new Promise((resolve) =>
        this.#peers.requestPeer({ to, name: requestName, cells: [], timeoutMs }, (cells) => {
          if (cells?.[0] === true) withSpace.push(to)
          resolve()
        }),
      )
    await Promise.all(voters.filter((id) => id !== raft.id).map(askOne))
    this.hasQuorumOfOthers = 2 * withSpace.length > voters.length
    if (this.hasQuorumOfOthers && this.#replica.isLeader && !this.#replica.isClosed)
      await raft.transferLeadership(withSpace[0])
  }
}
