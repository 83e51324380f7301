/**
 * Responds to a lease renewal whose log entry does not commit, because the disks of a quorum stall.
 *
 * etcd renews in the leader's memory, and makes that safe by giving every lease its whole TTL again after an
 * election. Skedia's leases keep their remaining time instead. So the leader appends a renewal, has a quorum
 * confirm that it still leads, which needs no disk, and responds with the time that the lease will last even
 * if the entry is lost (`lease/assured-time.ts`). That is less than the whole TTL, and makes a client renew
 * sooner.
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import type { LogIndex } from '../../raft/types.ts'
import { assuredMs } from '../lease/assured-time.ts'
import { encodeFrame } from '../machine/command.ts'
import type { PeerRequests } from './peer-requests.ts'
import type { LocalReplica } from './replica.ts'

export interface LeaseRenewed {
  /** 0 if the lease does not exist. */
  readonly ttlSeconds: number
  readonly revision: number
}

/** Receives undefined if not even one second can be promised. */
type RenewalCallback = (renewed: LeaseRenewed | undefined) => void

interface AppendedRenewal {
  readonly index: LogIndex
  readonly stampMs: number
}

/**
 * The limit on unapplied renewals for each lease. A client that renews twice a second reaches the limit after
 * eight minutes.
 */
const appendedMax = 1000

export class StalledRenewals {
  readonly #replica: LocalReplica
  readonly #peerRequests: PeerRequests
  /** By lease, the renewals that this member has appended in `#term` and has not applied. */
  readonly #appended = new Map<string, AppendedRenewal[]>()
  #term = 0

  constructor(replica: LocalReplica, peerRequests: PeerRequests) {
    this.#replica = replica
    this.#peerRequests = peerRequests
    peerRequests.handle('renew-lease', ([id], respond) => {
      if (typeof id !== 'string') respond([])
      else
        this.#renewAsLeader(id, (renewed) => respond(renewed ? [renewed.ttlSeconds, renewed.revision] : []))
    })
  }

  /**
   * Renews a lease on the leader. A follower forwards the request. A leader of an earlier release does not
   * know the request, so `done` then receives undefined.
   */
  renew(id: string, done: RenewalCallback): void {
    const { leaderId } = this.#replica.raft.standing
    if (leaderId === undefined || this.#replica.isLeader) {
      this.#renewAsLeader(id, done)
      return
    }
    this.#peerRequests.requestPeer(
      { to: leaderId, name: 'renew-lease', cells: [id], timeoutMs: deadlinesMs.ping },
      (cells = []) => {
        const [ttlSeconds, revision] = cells
        done(
          typeof ttlSeconds === 'number' && typeof revision === 'number'
            ? { ttlSeconds, revision }
            : undefined,
        )
      },
    )
  }

  /** Call after applying entries. */
  applied(): void {
    for (const id of this.#appended.keys()) if (this.#unapplied(id).length === 0) this.#appended.delete(id)
  }

  #unapplied(id: string): readonly AppendedRenewal[] {
    const { machine, term } = this.#replica
    const appended = term === this.#term ? (this.#appended.get(id) ?? []) : []
    return appended.filter(({ index }) => index > machine.state.index)
  }

  #renewAsLeader(id: string, done: RenewalCallback): void {
    const replica = this.#replica
    const { term } = replica
    const last = this.#append(id)
    if (last === undefined) {
      done(undefined)
      return
    }
    // The read is linearizable, so it sees every completed revocation, and proves that no later leader exists
    // yet.
    replica.read<LeaseRenewed | undefined>(
      false,
      (renewed) => done(renewed instanceof Error ? undefined : renewed),
      () => {
        const { leases, mvcc } = replica.machine.state
        const lease = leases.get(id)
        if (lease === undefined || replica.term !== term) return undefined
        const stampsMs = this.#unapplied(id)
          .filter(({ index }) => index <= last)
          .map(({ stampMs }) => stampMs)
        const ttlSeconds = Math.floor(assuredMs(lease, stampsMs) / 1000)
        sometimes(
          'store: a renewal succeeds before its entry is committed',
          ttlSeconds > 0 && stampsMs.length > 0,
        )
        return ttlSeconds > 0 ? { ttlSeconds, revision: mvcc.revision } : undefined
      },
    )
  }

  /**
   * Appends a renewal as an entry of its own, so that its lease clock stamp is known. Only a leader can do
   * this.
   */
  #append(id: string): LogIndex | undefined {
    const { leaseClock, machine, raft, isClosed } = this.#replica
    const earlier = this.#unapplied(id)
    if (isClosed || !leaseClock.isRunning || !machine.state.leases.has(id) || earlier.length >= appendedMax)
      return undefined
    const stampMs = leaseClock.nowMs()
    const result = raft.propose(
      encodeFrame({ leaseClockMs: stampMs, commands: [{ kind: 'lease-keep-alive', id }] }),
    )
    if (!result.accepted) return undefined
    if (result.term !== this.#term) this.#appended.clear()
    this.#term = result.term
    this.#appended.set(id, [...earlier, { index: result.index, stampMs }])
    return result.index
  }
}
