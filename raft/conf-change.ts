/**
 * Membership changes as pure functions from one `ConfState` to the next.
 *
 *   one change, `auto`      conf ────────────────▶ conf'     old and new majorities always overlap
 *   several, or not `auto`  conf ─▶ conf' + conf ─▶ conf'    joint: decisions need both majorities
 *
 * A configuration takes effect when its entry is *applied*, as in etcd-io/raft and unlike the paper. Three
 * rules make that safe:
 * - At most one change is unapplied at a time.
 * - A member with a committed but unapplied change does not campaign.
 * - A leader proposes a change only after committing an entry in its term (Ongaro's 2015 erratum).
 *
 * Source: Raft paper 6, dissertation 4; etcd-io/raft confchange.
 */
import { toHex } from '../lib/platform/encoding/hex.ts'
import { assert } from '../lib/platform/assert.ts'
import * as joint from './quorum/joint.ts'
import type { ConfState, MemberId } from './types.ts'
import { toMemberId } from './types.ts'

export interface SingleChange {
  readonly type: 'add-voter' | 'add-learner' | 'remove'
  readonly id: MemberId
}

/** An empty `changes` list leaves the joint configuration. */
export interface ConfChange {
  /**
   * - `auto`: use a joint configuration only if needed, and leave it automatically.
   * - `implicit`: always use one, and leave it automatically.
   * - `explicit`: always use one, and stay in it until a change leaves it.
   */
  readonly transition: 'auto' | 'implicit' | 'explicit'
  readonly changes: readonly SingleChange[]
  /** Opaque data, such as names and addresses, passed to the state machine if the change takes effect. */
  readonly context?: Uint8Array
}

export type ConfChangeResult =
  { readonly ok: true; readonly confState: ConfState } | ({ readonly ok: false } & ChangeRefusal)

export interface ChangeRefusal {
  readonly reason: string
  /** True if the change is invalid for the current configuration; false if a retry may succeed. */
  readonly isFinal: boolean
}

/** The configuration of a new cluster. */
export function initialConfState(voters: readonly MemberId[]): ConfState {
  return { voters: [...voters].sort(), votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
}

/** Returns the configuration after `change`, or the reason it is invalid. */
export function changeMembership(conf: ConfState, change: ConfChange): ConfChangeResult {
  const isLeaving = change.changes.length === 0
  if (isLeaving) {
    return joint.isJoint(conf)
      ? checked(leaveJoint(conf))
      : refused('there is no joint configuration to leave')
  }
  if (joint.isJoint(conf))
    return { ok: false, reason: 'a joint configuration must be left first', isFinal: false }
  if (change.changes.some(({ id }) => id === '')) return refused('a change has no member id')
  const isSimple = change.transition === 'auto' && change.changes.length === 1
  const entered = isSimple
    ? conf
    : { ...conf, votersOutgoing: conf.voters, autoLeave: change.transition !== 'explicit' }
  return checked(change.changes.reduce(applyOne, entered))
}

function applyOne(conf: ConfState, change: SingleChange): ConfState {
  const { id } = change
  const voters = without(conf.voters, id)
  const learners = without(conf.learners, id)
  const learnersNext = without(conf.learnersNext, id)
  if (change.type === 'add-voter') return { ...conf, voters: withMember(voters, id), learners, learnersNext }
  if (change.type === 'remove') return { ...conf, voters, learners, learnersNext }
  // An outgoing voter cannot also be a learner. It becomes one on leaving the joint configuration.
  return conf.votersOutgoing.includes(id)
    ? { ...conf, voters, learners, learnersNext: withMember(learnersNext, id) }
    : { ...conf, voters, learners: withMember(learners, id), learnersNext }
}

function leaveJoint(conf: ConfState): ConfState {
  const learners = [...new Set([...conf.learners, ...conf.learnersNext])].sort()
  return { voters: conf.voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false }
}

function without(ids: readonly MemberId[], id: MemberId): readonly MemberId[] {
  return ids.filter((other) => other !== id)
}

function withMember(ids: readonly MemberId[], id: MemberId): readonly MemberId[] {
  return [...ids, id].sort()
}

function refused(reason: string): ConfChangeResult {
  return { ok: false, reason, isFinal: true }
}

function checked(confState: ConfState): ConfChangeResult {
  if (confState.voters.length === 0) return refused('no voter would be left')
  checkConfState(confState)
  return { ok: true, confState }
}

/** Asserts the invariants of a configuration. */
export function checkConfState(conf: ConfState): void {
  const both = (a: readonly MemberId[], b: readonly MemberId[]) => a.filter((id) => b.includes(id))
  assert(
    both(conf.learners, joint.allVoters(conf)).length === 0,
    () => `learner and voter: ${JSON.stringify(conf)}`,
  )
  const strays = conf.learnersNext.filter((id) => !conf.votersOutgoing.includes(id))
  assert(strays.length === 0, () => `learnersNext outside of votersOutgoing: ${JSON.stringify(conf)}`)
  assert(joint.isJoint(conf) || !conf.autoLeave, () => `autoLeave while not joint: ${JSON.stringify(conf)}`)
}

/** Encodes a `conf-change` entry as versioned JSON. These entries are rare, so readability beats size. */
export function encodeConfChange({ transition, changes, context }: ConfChange): Uint8Array {
  const rest = context ? { context: toHex(context) } : {}
  return new TextEncoder().encode(JSON.stringify({ version: 1, transition, changes, ...rest }))
}

function fromHex(text: unknown): Uint8Array {
  if (typeof text !== 'string' || !/^(?:[0-9a-f]{2})*$/.test(text)) {
    throw new Error(`membership change: context is not a hex string: ${JSON.stringify(text)}`)
  }
  return new Uint8Array(Buffer.from(text, 'hex'))
}

const transitions = ['auto', 'implicit', 'explicit'] as const
const changeTypes = ['add-voter', 'add-learner', 'remove'] as const

/** @throws Error if the data is malformed or has an unsupported version */
export function decodeConfChange(data: Uint8Array): ConfChange {
  const parsed: unknown = JSON.parse(new TextDecoder().decode(data))
  if (!isRecord(parsed) || parsed['version'] !== 1 || !Array.isArray(parsed['changes'])) {
    throw new Error(`membership change: expected version 1 with changes, found ${JSON.stringify(parsed)}`)
  }
  const transition = transitions.find((known) => known === parsed['transition'])
  if (!transition) throw new Error(`membership change: unknown transition ${String(parsed['transition'])}`)
  const changes = parsed['changes'].map(decodeSingle)
  if (parsed['context'] === undefined) return { transition, changes }
  return { transition, changes, context: fromHex(parsed['context']) }
}

function decodeSingle(value: unknown): SingleChange {
  const type = isRecord(value) ? changeTypes.find((known) => known === value['type']) : undefined
  if (!isRecord(value) || !type || typeof value['id'] !== 'string') {
    throw new Error(`membership change: cannot read ${JSON.stringify(value)}`)
  }
  return { type, id: toMemberId(value['id']) }
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}
