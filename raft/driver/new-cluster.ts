/**
 * Restarts a cluster from one member after the others are permanently lost. The member treats its whole log
 * as committed: the commit index on disk lags, so later entries may have been acknowledged. It then appends
 * entries in a new term that remove the other members one at a time.
 *
 *   log   1 ────── commit ··············· last │ last+1 ─────── n
 *         kept     kept, even if never         │ leave joint · make self a voter · remove the others
 *                  acknowledged                │ (committed without a quorum)
 *
 * Removed ids are permanently rejected, in case a lost member returns. This is safe only if no other member
 * of the old cluster keeps running. Source: `--force-new-cluster` in etcd's server.go. Unlike etcd, this
 * keeps entries after the commit index.
 */
import { assert } from '../../lib/platform/assert.ts'
import type { ConfChange, SingleChange } from '../conf-change.ts'
import { changeMembership, decodeConfChange, encodeConfChange } from '../conf-change.ts'
import * as joint from '../quorum/joint.ts'
import type { RestoredState } from '../raw-node.ts'
import type { ConfState, Entry, LogIndex, MemberId } from '../types.ts'
import { toLogIndex, toTerm } from '../types.ts'

export interface NewClusterPlan {
  /** The configuration at the end of the log. */
  readonly confState: ConfState
  /** The last index known to be committed. */
  readonly commitIndex: LogIndex
  /** The last index that is kept. */
  readonly lastIndex: LogIndex
  /** Entries that remove the other members. Empty if this is already the only member. */
  readonly entries: readonly Entry[]
  readonly dropped: readonly MemberId[]
}

export interface NewClusterOptions {
  /** Builds the `ConfChange.context` for a member's removal. */
  readonly contextOf: (removed: MemberId) => Uint8Array
  /** Called before anything is written. Throw to reject the plan. */
  readonly onPlan: (plan: NewClusterPlan) => void
}

/** Computes the entries that make `self` the only member. Pure. */
export function planNewCluster(
  restored: RestoredState,
  self: MemberId,
  contextOf: NewClusterOptions['contextOf'],
): NewClusterPlan {
  const confState = confStateAtEnd(restored)
  const lastIndex = toLogIndex(restored.offset.index + restored.entries.length)
  const term = toTerm(restored.hardState.term + 1)
  const changes = changesTo(self, confState, contextOf)
  const entries = changes.map((change, i): Entry => {
    return { index: toLogIndex(lastIndex + 1 + i), term, kind: 'conf-change', data: encodeConfChange(change) }
  })
  const commitIndex = toLogIndex(Math.max(restored.hardState.commitIndex, restored.appliedIndex))
  const dropped = joint.allMembers(confState).filter((id) => id !== self)
  return { confState, commitIndex, lastIndex, entries, dropped }
}

/** Returns the core's initial state with the plan applied. The caller must persist it first. */
export function withPlan(restored: RestoredState, { entries, lastIndex }: NewClusterPlan): RestoredState {
  const last = entries.at(-1)
  const hardState = last
    ? { term: last.term, vote: undefined, commitIndex: last.index }
    : { ...restored.hardState, commitIndex: lastIndex }
  return { ...restored, hardState, entries: [...restored.entries, ...entries] }
}

/** The membership once the whole log is applied. */
function confStateAtEnd({ confState, entries, appliedIndex }: RestoredState): ConfState {
  let conf = confState
  for (const entry of entries) {
    if (entry.kind === 'conf-change' && entry.index > appliedIndex)
      conf = after(conf, decodeConfChange(entry.data))
  }
  return conf
}

/** An invalid change is a no-op, as it is when applied. */
function after(conf: ConfState, change: ConfChange): ConfState {
  const result = changeMembership(conf, change)
  return result.ok ? result.confState : conf
}

function changesTo(
  self: MemberId,
  confState: ConfState,
  contextOf: NewClusterOptions['contextOf'],
): readonly ConfChange[] {
  const changes: ConfChange[] = []
  let conf = confState
  const add = (wanted: readonly SingleChange[], context?: Uint8Array) => {
    const change: ConfChange = { transition: 'auto', changes: wanted, ...(context ? { context } : {}) }
    changes.push(change)
    conf = after(conf, change)
  }
  if (joint.isJoint(conf)) add([])
  if (!conf.voters.includes(self)) add([{ type: 'add-voter', id: self }])
  for (const id of joint.allMembers(conf)) if (id !== self) add([{ type: 'remove', id }], contextOf(id))
  assert(
    conf.voters.length === 1 && conf.voters[0] === self && joint.allMembers(conf).length === 1,
    () => `the plan results in ${JSON.stringify(conf)}, expected only ${self}`,
  )
  return changes
}
