/**
 * Lease verbs, on any member: writes go through the log, so a renewal and a revocation have one order and
 * none that is renewed after its end is told otherwise. Source: etcd v3rpc/lease.go, lease/lessor.go.
 */
import { toHex } from '../../platform/hex.ts'
import type { Random } from '../../platform/random.ts'
import type { Caller } from '../auth/actions.ts'
import { StoreError } from '../client/store-client.ts'
import { commandAs } from '../machine/command.ts'
import { fromKeyText } from '../mvcc/key.ts'
import { isLeaseId } from '../parse.ts'
import { type Answer, mapAnswer } from './answer.ts'
import type { Replica } from './replica.ts'

/** etcd's `MaxLeaseTTL`. */
const ttlSecondsMax = 9_000_000_000
/** While leases exist, an entry carries the lease clock to the followers at least so often. */
const leaseClockEveryMs = 1_000
const expiriesPerEntryMax = 500

export interface LeaseGranted {
  readonly id: string
  readonly ttlSeconds: number
  readonly revision: number
}

export interface LeaseTimeToLive {
  readonly id: string
  readonly revision: number
  /** 0 when the lease is gone. */
  readonly grantedTtlSeconds: number
  /** Whole seconds left; -1 when the lease is gone. */
  readonly ttlSeconds: number
  /** Empty when not asked for. */
  readonly keys: readonly Uint8Array[]
}

export interface LeaseOptions {
  readonly random: Random
  /** Shorter ones live so long: a lease must outlive an election. */
  readonly ttlSecondsMin: number
}

export class LeaseOperations {
  readonly #replica: Replica
  readonly #options: LeaseOptions
  /** The last tick proposed expiries, which may still be on their way. */
  #isExpiring = false

  constructor(replica: Replica, options: LeaseOptions) {
    this.#replica = replica
    this.#options = options
  }

  /** `id`: chosen by the client; errors: `lease-exists`, `lease-ttl-too-large`. */
  grant(request: { readonly id?: string; readonly ttlSeconds: number }, answer: Answer<LeaseGranted>): void {
    if (!this.#replica.mayServe(answer)) return
    if (request.ttlSeconds > ttlSecondsMax) {
      answer(
        new StoreError(
          'lease-ttl-too-large',
          `a lease of ${request.ttlSeconds} s was asked for, the longest is ${ttlSecondsMax} s`,
        ),
      )
      return
    }
    const ttlSeconds = Math.max(request.ttlSeconds || 0, this.#options.ttlSecondsMin)
    const id = request.id ?? this.#newId()
    this.#replica.propose(
      { kind: 'lease-grant', id, ttlMs: Math.round(ttlSeconds * 1000) },
      mapAnswer(answer, ({ revision }) => ({ id, ttlSeconds, revision })),
    )
  }

  /** Positive as etcd's 64-bit number. */
  #newId(): string {
    const bytes = this.#options.random.bytes(8)
    bytes[0] = (bytes[0] ?? 0) & 0x7f
    bytes[7] = (bytes[7] ?? 0) | 1
    return toHex(bytes)
  }

  /** `caller` is checked when the command is applied. */
  revoke(id: string, answer: Answer<{ readonly revision: number }>, caller?: Caller): void {
    if (!this.#replica.mayServe(answer)) return
    if (!isLeaseId(id)) {
      answer(new StoreError('lease-not-found', `${id} is the id of no lease`))
      return
    }
    this.#replica.propose(
      commandAs(caller, { kind: 'lease-revoke', id }),
      mapAnswer(answer, ({ revision }) => ({ revision })),
    )
  }

  /** `ttlSeconds` 0: the lease is gone. */
  keepAlive(id: string, answer: Answer<{ readonly ttlSeconds: number; readonly revision: number }>): void {
    if (!isLeaseId(id)) {
      answer({ ttlSeconds: 0, revision: this.#replica.machine.state.mvcc.revision })
      return
    }
    this.#replica.propose({ kind: 'lease-keep-alive', id }, (result) => {
      if (!(result instanceof Error)) {
        answer({ ttlSeconds: (result.lease?.ttlMs ?? 0) / 1000, revision: result.revision })
      } else if (result.code === 'lease-not-found') {
        answer({ ttlSeconds: 0, revision: this.#replica.machine.state.mvcc.revision })
      } else {
        answer(result)
      }
    })
  }

  timeToLive(
    { id, withKeys }: { readonly id: string; readonly withKeys: boolean },
    answer: Answer<LeaseTimeToLive>,
  ): void {
    this.#replica.read(false, answer, () => {
      const { leases, mvcc } = this.#replica.machine.state
      const lease = leases.get(id)
      const { revision } = mvcc
      if (!lease) return { id, revision, grantedTtlSeconds: 0, ttlSeconds: -1, keys: [] }
      const leftMs = Math.max(0, lease.expiresAtMs - this.#replica.leaseClock.nowMs())
      return {
        id,
        revision,
        grantedTtlSeconds: lease.ttlMs / 1000,
        ttlSeconds: Math.floor(leftMs / 1000),
        keys: withKeys ? mvcc.keysOfLease(id).map(fromKeyText) : [],
      }
    })
  }

  /** All ids, those that end first before the others. */
  list(answer: Answer<readonly string[]>): void {
    this.#replica.read(false, answer, () =>
      [...this.#replica.machine.state.leases.list()]
        .sort((a, b) => a.expiresAtMs - b.expiresAtMs)
        .map(({ id }) => id),
    )
  }

  /**
   * On the leader: ends the leases that have run out, and keeps the lease clock going. Call a few times a
   * second.
   */
  tick(nowMs: number): void {
    const replica = this.#replica
    const { leases } = replica.machine.state
    if (leases.size === 0 || !replica.leaseClock.isRunning || !replica.isLeader) return
    const ids = leases.expired(replica.leaseClock.nowMs(), expiriesPerEntryMax).map(({ id }) => id)
    this.#isExpiring = ids.length > 0 && !this.#isExpiring
    // Outcomes do not matter: a later tick finds what is still to do.
    if (this.#isExpiring)
      replica.confirmLeadership(() => replica.propose({ kind: 'lease-expire', ids }, () => {}))
    else if (nowMs - replica.lastProposalMs >= leaseClockEveryMs) replica.propose({ kind: 'tick' }, () => {})
  }
}
