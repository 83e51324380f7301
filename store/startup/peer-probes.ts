/**
 * Tests the links between the members. Followers send each other nothing, so a firewall between two followers
 * would otherwise go unnoticed until the next election. Probes have no timer: each request for the member's
 * status sends new probes, and reports the results of the earlier ones.
 */
import { type Clock, livenessClock } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import type { MemberId, RaftNode } from '../../raft/index.ts'
import { packCells } from '../cells.ts'

/** By member id. `pending` means that it is too early to tell. Peers that have just responded are absent. */
export type PeerSilences = Readonly<Record<string, 'pending' | 'unreachable'>>

type Probed =
  | { readonly kind: 'responded'; readonly atMs: number }
  | { readonly kind: 'sent'; readonly atMs: number; readonly firstMs: number; readonly count: number }

/** The minimum interval between two probes of a peer. A response stays valid for as long. */
export const probeEveryMs = 200
/**
 * A peer is `unreachable` after this much time and this many probes without a response. One lost probe is not
 * enough, because it may have been sent on a dead connection.
 */
const silence = { minMs: 1_000, probesMin: 4 }
/** A probe is forgotten after this long, because it says nothing about the link as it is now. */
const timeoutMs = 5_000

export class PeerProbes {
  readonly #clock: Clock
  readonly #raft: Pick<RaftNode, 'id' | 'standing' | 'requestPeer'>
  #probed = new Map<MemberId, Probed>()

  constructor(clock: Clock, raft: Pick<RaftNode, 'id' | 'standing' | 'requestPeer'>) {
    this.#clock = livenessClock(clock)
    this.#raft = raft
  }

  /** Sends the probes that are due. Returns undefined on a leader, whose followers probe its links. */
  poll(): PeerSilences | undefined {
    const { id, standing } = this.#raft
    const { leaderId, confState } = standing
    const peers = leaderId === id ? [] : confState.voters.filter((peer) => peer !== id)
    this.#probed = new Map(peers.map((peer) => [peer, this.#probeIfDue(peer)]))
    const silent = [...this.#probed]
      .map(([peer, last]) => {
        if (last.kind === 'responded') return undefined
        const isLost = last.count >= silence.probesMin && last.atMs - last.firstMs >= silence.minMs
        return [peer, isLost ? 'unreachable' : 'pending'] as const
      })
      .filter(isDefined)
    return leaderId === id ? undefined : Object.fromEntries(silent)
  }

  #probeIfDue(to: MemberId): Probed {
    const clock = this.#clock
    const last = this.#probed.get(to)
    const atMs = clock.monotonicMs()
    const isWithin = (ms: number) => last !== undefined && atMs - last.atMs < stretchMs(ms, clock.slowdown())
    if (last && isWithin(probeEveryMs)) return last
    // Every release responds even to a request that it does not know, and any response proves that the link
    // works in both directions.
    this.#raft.requestPeer({ to, data: packCells(['probe']), timeoutMs }, (response) => {
      if (response) this.#probed.set(to, { kind: 'responded', atMs: clock.monotonicMs() })
    })
    return last?.kind === 'sent' && isWithin(timeoutMs)
      ? { ...last, atMs, count: last.count + 1 }
      : { kind: 'sent', atMs, firstMs: atMs, count: 1 }
  }
}
