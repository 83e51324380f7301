/**
 * Lease operations, available on any member. Renewals go through the log, so they are ordered with
 * revocations and can never succeed after a lease has ended. If the log stalls, `stalled-renewals.ts`
 * responds.
 * Source: etcd v3rpc/lease.go, lease/lessor.go.
 */
import { type Clock, type Timer } from '../../lib/platform/clock.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { Random } from '../../lib/platform/random.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { Caller } from '../auth/actions.ts'
import { StoreError } from '../client/store-client.ts'
import { commandAs } from '../machine/command.ts'
import { fromKeyText } from '../mvcc/key.ts'
import { isLeaseId } from '../parse.ts'
import { type Responder, mapResponse } from './responder.ts'
import type { LocalReplica } from './replica.ts'
import type { LeaseRenewed, StalledRenewals } from './stalled-renewals.ts'

/** etcd's `MaxLeaseTTL`. */
const ttlSecondsMax = 9_000_000_000
/** While leases exist, the lease clock is replicated at least this often. */
const leaseClockEveryMs = 1_000
/** While no lease expires this soon, the clock is replicated less often, which saves each member syncs. */
export const distantExpiryMs = 600_000
const distantClockEveryMs = 5_000
/** How soon an expiry that is overdue is looked at again. */
const overdueRetryMs = 250
/** A renewal counts as stalled after a tenth of the TTL, or after this time. */
const commitWaitMsMax = 1_000
const expiriesPerEntryMax = tunable('lease expiries per entry', 500, [1])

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
  /** Empty unless requested. */
  readonly keys: readonly Uint8Array[]
}

export interface LeaseOptions {
  readonly clock: Clock
  readonly random: Random
  /** Shorter TTLs are raised to this value, because a lease must outlive an election. */
  readonly ttlSecondsMin: number
  readonly stalledRenewals: StalledRenewals
}

export class LeaseOperations {
  /** Called on the leader when a lease may have expired, so that the owner calls `tick` at once. */
  onDue: () => void = () => {}
  readonly #replica: LocalReplica
  readonly #options: LeaseOptions
  /** True if the last tick proposed expiries, which may still be in flight. */
  #isExpiring = false
  #expiryTimer: { readonly dueMs: number; readonly timer: Timer } | undefined

  constructor(replica: LocalReplica, options: LeaseOptions) {
    this.#replica = replica
    this.#options = options
  }

  /** The client may choose the `id`. Errors: `lease-exists`, `lease-ttl-too-large`. */
  grant(
    request: { readonly id?: string; readonly ttlSeconds: number },
    respond: Responder<LeaseGranted>,
  ): void {
    if (!this.#replica.mayServe(respond)) return
    if (request.ttlSeconds > ttlSecondsMax) {
      respond(
        new StoreError(
          'lease-ttl-too-large',
          `the lease TTL of ${request.ttlSeconds} s exceeds the maximum of ${ttlSecondsMax} s`,
        ),
      )
      return
    }
    const ttlSeconds = Math.max(request.ttlSeconds || 0, this.#options.ttlSecondsMin)
    const id = request.id ?? this.#newId()
    this.#replica.propose(
      { kind: 'lease-grant', id, ttlMs: Math.round(ttlSeconds * 1000) },
      mapResponse(respond, ({ revision }) => ({ id, ttlSeconds, revision })),
    )
  }

  /** Generates an id that is positive as an int64. */
  #newId(): string {
    const bytes = this.#options.random.bytes(8)
    bytes[0] = (bytes[0] ?? 0) & 0x7f
    bytes[7] = (bytes[7] ?? 0) | 1
    return toHex(bytes)
  }

  /** `caller` is checked when the command is applied. */
  revoke(id: string, respond: Responder<{ readonly revision: number }>, caller?: Caller): void {
    if (!this.#replica.mayServe(respond)) return
    if (!isLeaseId(id)) {
      respond(new StoreError('lease-not-found', `${id} is not a valid lease id`))
      return
    }
    this.#replica.propose(
      commandAs(caller, { kind: 'lease-revoke', id }),
      mapResponse(respond, ({ revision }) => ({ revision })),
    )
  }

  /**
   * Responds with the time that the lease will last at least. While the log stalls, that is less than its
   * TTL.
   */
  keepAlive(id: string, respond: Responder<LeaseRenewed>): void {
    const { machine } = this.#replica
    if (!isLeaseId(id)) {
      respond({ ttlSeconds: 0, revision: machine.state.mvcc.revision })
      return
    }
    let isAnswered = false
    const answer: Responder<LeaseRenewed> = (result) => {
      if (isAnswered) return
      isAnswered = true
      timer.cancel()
      respond(result)
    }
    const renewStalled = (failure?: StoreError): void =>
      this.#options.stalledRenewals.renew(id, (renewed) => {
        const result = renewed ?? failure
        if (result !== undefined) answer(result)
      })
    const ttlMs = machine.state.leases.get(id)?.ttlMs ?? Infinity
    const timer = this.#options.clock.setTimer(Math.min(ttlMs / 10, commitWaitMsMax), () => renewStalled())
    this.#replica.propose({ kind: 'lease-keep-alive', id }, (result) => {
      if (!(result instanceof Error)) {
        answer({ ttlSeconds: (result.lease?.ttlMs ?? 0) / 1000, revision: result.revision })
      } else if (result.code === 'lease-not-found') {
        answer({ ttlSeconds: 0, revision: machine.state.mvcc.revision })
      } else if (result instanceof StoreError && this.#replica.isOvertaken && !isAnswered) {
        // A follower whose disk stalls gives its proposals up at once. A timer leaves Raft's callback first.
        this.#options.clock.setTimer(0, () => renewStalled(result))
      } else {
        answer(result)
      }
    })
  }

  timeToLive(
    { id, withKeys }: { readonly id: string; readonly withKeys: boolean },
    respond: Responder<LeaseTimeToLive>,
  ): void {
    this.#replica.read(false, respond, () => {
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

  /** Lists all lease ids, earliest expiry first. */
  list(respond: Responder<readonly string[]>): void {
    this.#replica.read(false, respond, () =>
      [...this.#replica.machine.state.leases.list()]
        .sort((a, b) => a.expiresAtMs - b.expiresAtMs)
        .map(({ id }) => id),
    )
  }

  /** Whether this member leads, and may have to expire a lease within `durationMs`. */
  expiresWithin(durationMs: number): boolean {
    const { isLeader, machine, leaseClock } = this.#replica
    return isLeader && machine.state.leases.mayExpireBy(leaseClock.nowMs() + durationMs)
  }

  /** Call after applying entries. Sets the timer for `onDue`. */
  applied(): void {
    const { machine, leaseClock, isClosed } = this.#replica
    this.#options.stalledRenewals.applied()
    const { size, noneBeforeMs: dueMs } = machine.state.leases
    if (size === 0 || !leaseClock.isRunning || isClosed) return this.close()
    if (this.#expiryTimer?.dueMs === dueMs) return
    this.close()
    const timer = this.#options.clock.setTimer(
      Math.max(dueMs - leaseClock.nowMs() + 1, overdueRetryMs),
      () => {
        this.#expiryTimer = undefined
        this.onDue()
      },
    )
    this.#expiryTimer = { dueMs, timer }
  }

  close(): void {
    this.#expiryTimer?.timer.cancel()
    this.#expiryTimer = undefined
  }

  /** On the leader, expires leases and replicates the lease clock. Call a few times a second. */
  tick(nowMs: number): void {
    const replica = this.#replica
    const { leases } = replica.machine.state
    if (leases.size === 0 || !replica.leaseClock.isRunning || !replica.isLeader) return
    const ids = leases.expired(replica.leaseClock.nowMs(), expiriesPerEntryMax()).map(({ id }) => id)
    this.#isExpiring = ids.length > 0 && !this.#isExpiring
    const everyMs = this.expiresWithin(distantExpiryMs) ? leaseClockEveryMs : distantClockEveryMs
    // Ignore the outcomes. A later tick retries anything that failed.
    if (this.#isExpiring)
      replica.confirmLeadership(() => replica.propose({ kind: 'lease-expire', ids }, () => {}))
    else if (nowMs - replica.lastProposalMs >= everyMs) replica.propose({ kind: 'tick' }, () => {})
    this.applied()
  }
}
