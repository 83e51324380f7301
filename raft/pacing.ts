/**
 * Batches what a peer does not need at once. This is not in the paper, and safety does not depend on it: it
 * only delays appends, as a network may. With `delayMs` 0 nothing is deferred.
 *
 * Two things are deferred, by `delayMs` at most:
 *
 *   the commit index   until the next append carries it, so a lone client costs each peer one message a
 *                      write, not two
 *   small entries      for peers that the fastest quorum does not need, which spares them messages and syncs
 *
 * Neither is deferred while a client at the peer waits for it. When a peer of the fastest quorum hangs,
 * another is ahead of it after two delays and replaces it.
 */
import * as joint from './quorum/joint.ts'
import type { Progress } from './tracker/progress.ts'
import type { ConfState, LogIndex, MemberId } from './types.ts'

/** The delay when no further append is expected: long enough to answer the client first. */
const idleDelayMs = 1
/** More bytes than these are not deferred: batching saves messages and syncs, not bytes. */
const deferredBytesMax = 16 * 1024

interface PeerPacing {
  /** When what is deferred goes out by itself; undefined while nothing is. */
  dueMs: number | undefined
  /** `#appendedBytes` when the peer was last sent all entries. */
  sentBytes: number
  /** A client at the peer waits until this entry is applied there. */
  urgentIndex: number
}

/** One for each term of a leader. */
export class Pacing {
  readonly #leaderId: MemberId
  readonly #delayMs: number
  readonly #peers = new Map<MemberId, PeerPacing>()
  /** The leader and the peers that get entries at once. */
  #fastestQuorum: ReadonlySet<MemberId> = new Set()
  #appendedBytes = 0
  #lastAppendMs: number
  /** The last two appends followed each other closely. */
  #expectsAppend = false

  constructor(options: { readonly leaderId: MemberId; readonly delayMs: number; readonly nowMs: number }) {
    this.#leaderId = options.leaderId
    this.#delayMs = options.delayMs
    this.#lastAppendMs = options.nowMs
  }

  /** When something deferred is next to be sent; infinite while nothing is deferred. */
  get dueMs(): number {
    let firstMs = Number.POSITIVE_INFINITY
    for (const { dueMs } of this.#peers.values()) firstMs = Math.min(firstMs, dueMs ?? firstMs)
    return firstMs
  }

  /** The leader has appended an entry with this data. */
  appended(data: Uint8Array, nowMs: number): void {
    this.#appendedBytes += data.length
    if (nowMs <= this.#lastAppendMs) return
    this.#expectsAppend = nowMs - this.#lastAppendMs <= this.#delayMs
    this.#lastAppendMs = nowMs
  }

  /** A client at the peer waits for the entry at `index`: neither it nor its commit is deferred. */
  expedite(id: MemberId, index: LogIndex): void {
    const peer = this.#peer(id)
    peer.urgentIndex = Math.max(peer.urgentIndex, index)
  }

  /**
   * Chooses the voters that are furthest, as many as make a quorum with the leader, and forgets removed
   * peers.
   */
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
    if (this.#fastestQuorum.has(id) || progress.state !== 'replicate' || progress.isNudged) return false
    const peer = this.#peer(id)
    const isSmall = this.#appendedBytes - peer.sentBytes <= deferredBytesMax
    return isSmall && peer.urgentIndex < progress.nextIndex && nowMs < this.#dueMsOf(peer, nowMs)
  }

  defersCommit(id: MemberId, progress: Progress, commitIndex: LogIndex, nowMs: number): boolean {
    const peer = this.#peer(id)
    const isUrgent = progress.sentCommitIndex < peer.urgentIndex && peer.urgentIndex <= commitIndex
    return !isUrgent && nowMs < this.#dueMsOf(peer, nowMs)
  }

  /** The peer was sent all that is not deferred; the delay of the rest runs from the first such call. */
  sent(
    id: MemberId,
    progress: Progress,
    log: Readonly<Record<'lastIndex' | 'commitIndex', LogIndex>>,
    nowMs: number,
  ): void {
    const peer = this.#peer(id)
    const lacksEntries = progress.nextIndex <= log.lastIndex
    if (!lacksEntries) peer.sentBytes = this.#appendedBytes
    const canTakeEntries = progress.state === 'replicate' && !progress.isPaused
    const isDeferred = (lacksEntries && canTakeEntries) || progress.lacksCommit(log.commitIndex)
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
