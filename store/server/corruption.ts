/**
 * Detects data divergence between members. The leader runs a check every minute, after each compaction, and
 * when a peer reconnects. It compares the key space's hash, revision and compact revision at one applied
 * index, waiting briefly for lagging members. Logs that differ are found by `raft/driver/fork-guard.ts`.
 *
 * A mismatch that is seen twice raises a `corrupt` alarm for the members that differ from the majority. If
 * all members were compared and no majority agrees, the alarm applies to the whole cluster. A diverged
 * member is also told directly, because it may not apply the alarm's entry as the others do.
 *
 * Source: etcd `corrupt.go`. In etcd the checks are off by default, and an alarm always stops the cluster.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { MemberId } from '../../raft/types.ts'
import { anyMember } from '../alarm/alarm-table.ts'
import { stateDigestOf } from '../machine/recent-digests.ts'
import type { HashOperations, KeySpaceHash } from './hashes.ts'
import type { PeerCells, PeerRequests } from './peer-requests.ts'
import type { LocalReplica } from './replica.ts'

const checkEveryMs = 60_000
/** Delay before the second check that confirms a mismatch. */
const confirmAfterMs = 1_000
const responseTimeoutMs = 5_000

export interface CorruptionOptions {
  readonly clock: Clock
  readonly log: Log
  readonly hashes: Pick<HashOperations, 'hashKv'>
  readonly peerRequests: Pick<PeerRequests, 'requestPeer' | 'handle'>
}

export interface ComparedHash extends Pick<KeySpaceHash, 'hash' | 'compactRevision'> {
  readonly id: string
  /** Undefined if the hash was taken at the leader's revision instead of its applied index. */
  readonly revision?: number | undefined
}

/**
 * Returns the ids of the members whose hash differs from the majority's:
 * - empty if all comparable hashes match;
 * - `anyMember` if all `memberCount` members were compared and no majority agrees;
 * - undefined if too few were compared to decide.
 */
export function findDiverged(
  own: ComparedHash,
  peers: readonly ComparedHash[],
  memberCount: number,
): readonly string[] | undefined {
  const comparable = [
    own,
    ...peers.filter(
      ({ revision, compactRevision }) => revision !== undefined || compactRevision === own.compactRevision,
    ),
  ]
  const textOf = ({ hash, compactRevision, revision = own.revision }: ComparedHash): string =>
    `${hash} ${compactRevision} ${revision}`
  const hashes = new Set(comparable.map(textOf))
  if (hashes.size === 1) return []
  for (const most of hashes) {
    const others = comparable.filter((one) => textOf(one) !== most)
    if ((comparable.length - others.length) * 2 > memberCount) return others.map(({ id }) => id)
  }
  return comparable.length === memberCount ? [anyMember] : undefined
}

export class CorruptionCheck {
  readonly #replica: LocalReplica
  readonly #options: CorruptionOptions
  #dueMs: number
  #compactRevision = 0
  #suspects = ''
  #isChecking = false
  #tickMs = 0

  constructor(replica: LocalReplica, options: CorruptionOptions) {
    this.#replica = replica
    this.#options = options
    this.#dueMs = options.clock.monotonicMs() + checkEveryMs
    options.peerRequests.handle('hash-kv', (cells, respond) => this.#handleRequest(cells, respond))
    options.peerRequests.handle('diverged', (_cells, respond) => {
      options.log.error("this member has stopped serving, because its data differs from the majority's")
      replica.reportDiverged()
      respond([])
    })
  }

  /** Call a few times a second. */
  tick(nowMs: number): void {
    const { machine, raft, isLeader } = this.#replica
    const sinceTickMs = nowMs - this.#tickMs
    this.#tickMs = nowMs
    if (!isLeader) return
    const { compactRevision } = machine.state.mvcc
    const hasNewPeer = Object.values(raft.status().connectedMs).some(
      (ms) => ms < Math.max(confirmAfterMs, sinceTickMs),
    )
    if (hasNewPeer || compactRevision !== this.#compactRevision)
      this.#dueMs = Math.min(this.#dueMs, nowMs + confirmAfterMs)
    this.#compactRevision = compactRevision
    if (nowMs < this.#dueMs || this.#isChecking) return
    this.#dueMs = nowMs + checkEveryMs
    this.#isChecking = true
    machine.whenConsistent(() =>
      this.#compare((differing) => {
        this.#isChecking = false
        this.#verdict(differing)
      }),
    )
  }

  #verdict(differing: readonly string[] | undefined): void {
    const { log, clock } = this.#options
    const before = this.#suspects
    this.#suspects = (differing ?? []).join()
    if (differing === undefined)
      log.error('data mismatch between members, but too few responded to identify the corrupt one', {})
    if (differing === undefined || differing.length === 0) return
    if (before !== this.#suspects) {
      log.warn('data mismatch between members; checking again', { members: this.#suspects })
      this.#dueMs = clock.monotonicMs() + confirmAfterMs
      return
    }
    log.error('data mismatch between members confirmed', { members: this.#suspects })
    for (const to of this.#peers().filter((id) => differing.includes(id))) {
      this.#options.peerRequests.requestPeer(
        { to, name: 'diverged', cells: [], timeoutMs: responseTimeoutMs },
        (response) => {
          if (!response) log.warn('a diverged member did not confirm its alarm', { member: to })
        },
      )
    }
    for (const memberId of differing) this.#raiseAlarm(memberId)
  }

  #raiseAlarm(memberId: string): void {
    const { log } = this.#options
    const { raft } = this.#replica
    const alarm = { memberId, alarm: 'corrupt' as const, isAutomatic: false }
    this.#replica.propose({ kind: 'alarm', action: 'activate', ...alarm }, (result) => {
      if (result instanceof Error)
        log.warn('cannot replicate a corrupt alarm', { member: memberId, error: result.message })
      if (memberId !== raft.id) return
      this.#replica.reportDiverged()
      raft.transferLeadership().catch((error: unknown) => {
        log.warn('this leader has diverged from the majority and could not transfer leadership', {
          error: messageOf(error),
        })
      })
    })
  }

  /** Requests each peer's digest at this member's applied index. */
  #compare(done: (differing: readonly string[] | undefined) => void): void {
    const { raft, machine } = this.#replica
    const peers = this.#peers()
    if (peers.length === 0) return done([])
    const own = { id: raft.id, ...stateDigestOf(machine.state) }
    const request = {
      name: 'hash-kv',
      cells: [own.revision, machine.state.index],
      timeoutMs: responseTimeoutMs,
    }
    const found: ComparedHash[] = []
    let left = peers.length
    for (const to of peers) {
      this.#options.peerRequests.requestPeer({ ...request, to }, (cells) => {
        const hash = cells && parseHash(to, cells)
        if (hash) found.push(hash)
        left -= 1
        if (left === 0) done(findDiverged(own, found, peers.length + 1))
      })
    }
  }

  #peers(): readonly MemberId[] {
    const { voters, votersOutgoing, learners } = this.#replica.raft.status().confState
    const all = new Set([...voters, ...votersOutgoing, ...learners])
    return [...all].filter((id) => id !== this.#replica.raft.id)
  }

  /** Responds with the digest at `index`, or else at `revision`. Releases up to 0.6.0 use only the latter. */
  #handleRequest([revision, index]: PeerCells, respond: (cells: PeerCells) => void): void {
    const { hashes, log } = this.#options
    const fail = (error: Error): void => {
      log.info("cannot compare this member's data with the leader's", {
        revision,
        index,
        error: error.message,
      })
      respond([])
    }
    const answer = (): void => {
      const digest = typeof index === 'number' && this.#replica.machine.digestAfter(index)
      if (digest) return respond([digest.hash, digest.compactRevision, digest.revision])
      hashes.hashKv(typeof revision === 'number' ? revision : 0, (result) =>
        result instanceof Error ? fail(result) : respond([result.hash, result.compactRevision]),
      )
    }
    this.#replica.atIndex(
      typeof index === 'number' ? index : this.#replica.raft.status().lastIndex,
      answer,
      fail,
    )
  }
}

/** Undefined when the member has no such hash. */
function parseHash(id: string, [hash, compactRevision, revision]: PeerCells): ComparedHash | undefined {
  if (typeof hash !== 'number' || typeof compactRevision !== 'number') return undefined
  return { id, hash, compactRevision, revision: typeof revision === 'number' ? revision : undefined }
}
