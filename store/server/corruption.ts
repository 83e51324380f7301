/**
 * Whether members hold the same data. The leader asks every minute, after each compaction, and when a peer
 * has connected anew, as after a restart. Members compare the hash of the key space at one revision and one
 * compact revision; one that is behind gets a moment, one that cannot be compared is left out. A difference
 * that is there a second time is an alarm: about those who differ from what most of all members hold, or,
 * when all were compared and no majority agrees, about nobody in particular, which stops them all.
 *
 * Source: etcd `corrupt.go` (there the checks are off by default, and an alarm always stops the cluster).
 */
import { messageOf } from '../../platform/assert.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Log } from '../../platform/log.ts'
import type { MemberId } from '../../raft/types.ts'
import { anyMember } from '../alarm/alarm-table.ts'
import { StoreError } from '../client/store-client.ts'
import type { HashOperations, KeySpaceHash } from './hashes.ts'
import type { PeerCells, PeerQuestions } from './peer-questions.ts'
import type { Replica } from './replica.ts'

const checkEveryMs = 60_000
/** A second look before an alarm. */
const confirmAfterMs = 1_000
const answerTimeoutMs = 5_000
/** A member that has not applied a revision yet looks again, so often. */
const behindPauseMs = 50
const behindLooksMax = 40

export interface CorruptionOptions {
  readonly clock: Clock
  readonly log: Log
  readonly hashes: Pick<HashOperations, 'hashKv'>
  readonly questions: Pick<PeerQuestions, 'ask' | 'handle'>
}

/** A member's hash where it can be compared. */
export type ComparedHash = { readonly id: string } & Pick<KeySpaceHash, 'hash' | 'compactRevision'>

/**
 * Who has other data than most: ids, or `anyMember` when all `memberCount` were compared and no majority
 * agrees; empty: all that can be compared are the same; undefined: that cannot be told without the others.
 * Pure.
 */
export function whoDiffers(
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

  constructor(replica: Replica, options: CorruptionOptions) {
    this.#replica = replica
    this.#options = options
    this.#dueMs = options.clock.monotonicMs() + checkEveryMs
    options.questions.handle('hash-kv', (cells, answer) => this.#asked(cells, answer))
  }

  /** Call a few times a second. */
  tick(nowMs: number): void {
    const { machine, raft, isLeader } = this.#replica
    if (!isLeader) return
    const { compactRevision } = machine.state.mvcc
    const hasNewPeer = Object.values(raft.status().connectedMs).some((ms) => ms < confirmAfterMs)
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
      log.error('members differ in their data, and too few answer to tell which', {})
    if (differing === undefined || differing.length === 0) return
    if (before !== this.#suspects) {
      log.warn('members differ in their data; looking again', { members: this.#suspects })
      this.#dueMs = clock.monotonicMs() + confirmAfterMs
      return
    }
    log.error('members differ in their data', { members: this.#suspects })
    for (const memberId of differing) {
      if (machine.state.alarms.of(memberId, 'corrupt')) continue
      const alarm = { memberId, alarm: 'corrupt' as const, isAutomatic: false }
      this.#replica.propose({ kind: 'alarm', action: 'activate', ...alarm }, () => {
        if (memberId !== raft.id) return
        raft.transferLeadership().catch((error: unknown) => {
          log.warn('this member leads with other data than most, and nobody takes over', {
            error: messageOf(error),
          })
        })
      })
    }
  }

  /** Own hash first, then every peer's at the same revision. */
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
        this.#askPeer(id, own.hashRevision, (hash) => {
          if (hash) found.push(hash)
          left -= 1
          if (left === 0) done(whoDiffers({ id: raft.id, ...own }, found, peers.length + 1))
        })
      }
    })
  }

  #peers(): readonly MemberId[] {
    const { voters, votersOutgoing, learners } = this.#replica.raft.status().confState
    const all = new Set([...voters, ...votersOutgoing, ...learners])
    return [...all].filter((id) => id !== this.#replica.raft.id)
  }

  #askPeer(id: MemberId, revision: number, done: (hash: ComparedHash | undefined) => void): void {
    const question = { to: id, name: 'hash-kv', cells: [revision], timeoutMs: answerTimeoutMs }
    this.#options.questions.ask(question, (cells) => done(cells && parseHash(id, cells)))
  }

  #asked(cells: PeerCells, answer: (cells: PeerCells) => void, looks = 0): void {
    const revision = typeof cells[0] === 'number' ? cells[0] : 0
    this.#options.hashes.hashKv(revision, (result) => {
      const isBehind = result instanceof StoreError && result.code === 'future-revision'
      if (isBehind && looks < behindLooksMax) {
        this.#options.clock.setTimer(behindPauseMs, () => this.#asked(cells, answer, looks + 1))
      } else {
        answer(result instanceof Error ? [] : [result.hash, result.compactRevision])
      }
    })
  }
}

/** Undefined when the member has no such hash. */
function parseHash(id: string, [hash, compactRevision]: PeerCells): ComparedHash | undefined {
  const isHash = typeof hash === 'number' && typeof compactRevision === 'number'
  return isHash ? { id, hash, compactRevision } : undefined
}
