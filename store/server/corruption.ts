/**
 * Detects data divergence between members. The leader runs a check every minute, after each compaction, and
 * when a peer reconnects. It compares key space hashes at the same revision and compact revision, waiting
 * briefly for lagging members and skipping any that cannot be compared.
 *
 * A mismatch that is seen twice raises a `corrupt` alarm for the members that differ from the majority. If
 * all members were compared and no majority agrees, the alarm applies to the whole cluster.
 *
 * Source: etcd `corrupt.go`. In etcd the checks are off by default, and an alarm always stops the cluster.
 */
import { messageOf } from '../../platform/assert.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Log } from '../../platform/log.ts'
import type { MemberId } from '../../raft/types.ts'
import { anyMember } from '../alarm/alarm-table.ts'
import { StoreError } from '../client/store-client.ts'
import type { HashOperations, KeySpaceHash } from './hashes.ts'
import type { PeerCells, PeerRequests } from './peer-requests.ts'
import type { Replica } from './replica.ts'

const checkEveryMs = 60_000
/** Delay before the second check that confirms a mismatch. */
const confirmAfterMs = 1_000
const responseTimeoutMs = 5_000
/** Polling interval and limit for a member that has not yet applied the requested revision. */
const behindPauseMs = 50
const behindPollsMax = 40

export interface CorruptionOptions {
  readonly clock: Clock
  readonly log: Log
  readonly hashes: Pick<HashOperations, 'hashKv'>
  readonly peerRequests: Pick<PeerRequests, 'requestPeer' | 'handle'>
}

export type ComparedHash = { readonly id: string } & Pick<KeySpaceHash, 'hash' | 'compactRevision'>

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
  const comparable = [own, ...peers.filter(({ compactRevision }) => compactRevision === own.compactRevision)]
  const hashes = new Set(comparable.map(({ hash }) => hash))
  if (hashes.size === 1) return []
  for (const most of hashes) {
    const others = comparable.filter(({ hash }) => hash !== most)
    if ((comparable.length - others.length) * 2 > memberCount) return others.map(({ id }) => id)
  }
  return comparable.length === memberCount ? [anyMember] : undefined
}

export class CorruptionCheck {
  readonly #replica: Replica
  readonly #options: CorruptionOptions
  #dueMs: number
  #compactRevision = 0
  #suspects = ''
  #isChecking = false
  #tickMs = 0

  constructor(replica: Replica, options: CorruptionOptions) {
    this.#replica = replica
    this.#options = options
    this.#dueMs = options.clock.monotonicMs() + checkEveryMs
    options.peerRequests.handle('hash-kv', (cells, respond) => this.#handleRequest(cells, respond))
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
    this.#compare((differing) => {
      this.#isChecking = false
      this.#verdict(differing)
    })
  }

  #verdict(differing: readonly string[] | undefined): void {
    const { log, clock } = this.#options
    const { raft, machine } = this.#replica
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
    for (const memberId of differing) {
      if (machine.state.alarms.of(memberId, 'corrupt')) continue
      const alarm = { memberId, alarm: 'corrupt' as const, isAutomatic: false }
      this.#replica.propose({ kind: 'alarm', action: 'activate', ...alarm }, () => {
        if (memberId !== raft.id) return
        raft.transferLeadership().catch((error: unknown) => {
          log.warn('this leader has diverged from the majority and could not transfer leadership', {
            error: messageOf(error),
          })
        })
      })
    }
  }

  /** Computes the local hash, then requests each peer's hash at the same revision. */
  #compare(done: (differing: readonly string[] | undefined) => void): void {
    const { raft } = this.#replica
    const peers = this.#peers()
    this.#options.hashes.hashKv(0, (own) => {
      if (own instanceof Error || peers.length === 0) {
        done([])
        return
      }
      const found: ComparedHash[] = []
      let left = peers.length
      for (const id of peers) {
        this.#requestPeerHash(id, own.hashRevision, (hash) => {
          if (hash) found.push(hash)
          left -= 1
          if (left === 0) done(findDiverged({ id: raft.id, ...own }, found, peers.length + 1))
        })
      }
    })
  }

  #peers(): readonly MemberId[] {
    const { voters, votersOutgoing, learners } = this.#replica.raft.status().confState
    const all = new Set([...voters, ...votersOutgoing, ...learners])
    return [...all].filter((id) => id !== this.#replica.raft.id)
  }

  #requestPeerHash(id: MemberId, revision: number, done: (hash: ComparedHash | undefined) => void): void {
    const request = { to: id, name: 'hash-kv', cells: [revision], timeoutMs: responseTimeoutMs }
    this.#options.peerRequests.requestPeer(request, (cells) => done(cells && parseHash(id, cells)))
  }

  #handleRequest(cells: PeerCells, respond: (cells: PeerCells) => void, polls = 0): void {
    const revision = typeof cells[0] === 'number' ? cells[0] : 0
    this.#options.hashes.hashKv(revision, (result) => {
      const isBehind = result instanceof StoreError && result.code === 'future-revision'
      if (isBehind && polls < behindPollsMax) {
        this.#options.clock.setTimer(behindPauseMs, () => this.#handleRequest(cells, respond, polls + 1))
      } else {
        respond(result instanceof Error ? [] : [result.hash, result.compactRevision])
      }
    })
  }
}

/** Undefined when the member has no such hash. */
function parseHash(id: string, [hash, compactRevision]: PeerCells): ComparedHash | undefined {
  const isHash = typeof hash === 'number' && typeof compactRevision === 'number'
  return isHash ? { id, hash, compactRevision } : undefined
}
