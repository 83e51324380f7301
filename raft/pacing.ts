/**
 * Batches updates that a peer does not need immediately. This is not in the paper. It cannot affect safety
 * because it only delays appends, as a network may. A `delayMs` of 0 disables it.
 *
 * Two things are deferred, each by at most `delayMs`:
 * - The commit index waits for the next append, so a single client's write costs one message per peer instead
 *   of two.
 * - Small entries are batched for peers outside the fastest quorum, which saves messages and syncs.
 *
 * Neither is deferred while a client on the peer is waiting for it. If a peer in the fastest quorum stalls,
 * another overtakes it within two delays and replaces it.
 */
import { tunable } from '../lib/platform/instrumentation/tunable.ts'
import * as joint from './quorum/joint.ts'
import type { Progress } from './tracker/progress.ts'
import type { ConfState, LogIndex, MemberId } from './types.ts'

/** The delay when no further append is expected. Just long enough to respond to the client first. */
const idleDelayMs = 1
/** Larger backlogs are not deferred, because batching saves only per-message and per-sync overhead. */
const deferredBytesMax = tunable('deferred append bytes', 16 * 1024, [100])

interface PeerPacing {
  /** When deferred updates must be sent; undefined if there are none. */
  dueMs: number | undefined
  /** `#appendedBytes` when the peer was last sent all entries. */
  sentBytes: number
  /** A client on the peer is waiting for this entry to be applied. */
  urgentIndex: number
}

/** Pacing state for one term of leadership. */
export class Pacing {
  readonly #leaderId: MemberId
  readonly #delayMs: number
  readonly #peers = new Map<MemberId, PeerPacing>()
  /** The leader and the peers that receive entries immediately. */
  #fastestQuorum: ReadonlySet<MemberId> = new Set()
  #appendedBytes = 0
  #lastAppendMs: number
  /** True if the last two appends were close together. */
  #expectsAppend = false

  constructor(options: { readonly leaderId: MemberId; readonly delayMs: number; readonly nowMs: number }) {
    this.#leaderId = options.leaderId
    this.#delayMs = options.delayMs
    this.#lastAppendMs = options.nowMs
  }

  /** The earliest deadline of a deferred update; Infinity if there is none. */
  get dueMs(): number {
    let firstMs = Number.POSITIVE_INFINITY
    for (const { dueMs } of this.#peers.values()) firstMs = Math.min(firstMs, dueMs ?? firstMs)
    return firstMs
  }

  /** Records that the leader appended an entry. */
  appended(data: Uint8Array, nowMs: number): void {
    this.#appendedBytes += data.length
    if (nowMs <= this.#lastAppendMs) return
    this.#expectsAppend = nowMs - this.#lastAppendMs <= this.#delayMs
    this.#lastAppendMs = nowMs
  }

  /** Exempts the entry at `index` and its commit from deferral, because a client on the peer is waiting. */
  expedite(id: MemberId, index: LogIndex): void {
    const peer = this.#peer(id)
    peer.urgentIndex = Math.max(peer.urgentIndex, index)
  }

  /** Picks the most up-to-date voters that form a quorum with the leader, and drops removed peers. */
  chooseQuorum(confState: ConfState, peers: ReadonlyMap<MemberId, Progress>): void {
    for (const id of this.#peers.keys()) if (!peers.has(id)) this.#peers.delete(id)
    const wasChosen = (id: MemberId): number => Number(this.#fastestQuorum.has(id))
    const furthestFirst = [...peers]
      .filter(([id, progress]) => progress.state === 'replicate' && joint.isVoter(confState, id))
      .sort(([a, ofA], [b, ofB]) => ofB.matchIndex - ofA.matchIndex || wasChosen(b) - wasChosen(a))
    const chosen = new Set([this.#leaderId])
    for (const [id] of furthestFirst) {
      if (joint.hasQuorum(confState, (member) => chosen.has(member))) break
      chosen.add(id)
    }
    this.#fastestQuorum = chosen
  }

  defersEntries(id: MemberId, progress: Progress, nowMs: number): boolean {
    if (this.#fastestQuorum.has(id) || progress.state !== 'replicate' || progress.isAppendForced) return false
    const peer = this.#peer(id)
    const isSmall = this.#appendedBytes - peer.sentBytes <= deferredBytesMax()
    return isSmall && peer.urgentIndex < progress.nextIndex && nowMs < this.#dueMsOf(peer, nowMs)
  }

  defersCommit(id: MemberId, progress: Progress, commitIndex: LogIndex, nowMs: number): boolean {
    const peer = this.#peer(id)
    const isUrgent = progress.sentCommitIndex < peer.urgentIndex && peer.urgentIndex <= commitIndex
    return !isUrgent && nowMs < this.#dueMsOf(peer, nowMs)
  }

  /** Records that all urgent updates were sent to the peer. The first call starts the delay for the rest. */
  sent(
    id: MemberId,
    progress: Progress,
    log: Readonly<Record<'lastIndex' | 'firmCommitIndex', LogIndex>>,
    nowMs: number,
  ): void {
    const peer = this.#peer(id)
    const lacksEntries = progress.nextIndex <= log.lastIndex
    if (!lacksEntries) peer.sentBytes = this.#appendedBytes
    const canTakeEntries = progress.state === 'replicate' && !progress.isPaused
    const isDeferred = (lacksEntries && canTakeEntries) || progress.lacksCommit(log.firmCommitIndex)
    peer.dueMs = isDeferred ? this.#dueMsOf(peer, nowMs) : undefined
  }

  #dueMsOf(peer: PeerPacing, nowMs: number): number {
    return peer.dueMs ?? nowMs + (this.#expectsAppend ? this.#delayMs : Math.min(idleDelayMs, this.#delayMs))
  }

  #peer(id: MemberId): PeerPacing {
    const known = this.#peers.get(id)
    if (known) return known
    const peer = { dueMs: undefined, sentBytes: 0, urgentIndex: 0 }
    this.#peers.set(id, peer)
    return peer
  }
}
