/**
 * Starting a cluster over with one member, when the others are lost for good. The member keeps its whole log:
 * what lies beyond its commit index may have been acknowledged (the index on disk lags), so it is taken as
 * committed; then come entries that remove everyone else, one at a time, in a term of their own.
 *
 *   log      1 ─────────── commit ······· last │ last+1 ─────── n
 *            kept          kept, perhaps never │ leave joint · vote · remove each other member
 *                          acknowledged        │ (committed by decree)
 *
 * The removed ids can never come back, so members that were not lost after all are refused. Only safe when no
 * other member of the old cluster goes on. Source: etcd server.go, `--force-new-cluster`; unlike etcd,
 * entries after the commit index are kept.
 */
import { assert } from '../../platform/assert.ts'
import type { ConfChange, SingleChange } from '../conf-change.ts'
import { changeMembership, decodeConfChange, encodeConfChange } from '../conf-change.ts'
import * as joint from '../quorum/joint.ts'
import type { Restored } from '../raw-node.ts'
import type { ConfState, Entry, LogIndex, MemberId } from '../types.ts'
import { toLogIndex, toTerm } from '../types.ts'

export interface NewClusterPlan {
  /** As it was at the log's end. */
  readonly confState: ConfState
  /** Known here to be committed up to there, … */
  readonly commitIndex: LogIndex
  /** … kept up to there. */
  readonly lastIndex: LogIndex
  /** Entries that end the old membership; none when this member is alone at the log's end already. */
  readonly entries: readonly Entry[]
  readonly dropped: readonly MemberId[]
}

export interface NewClusterOptions {
  /** What the state machine is to be told with the removal of a member. */
  readonly contextOf: (removed: MemberId) => Uint8Array
  /** Called with the plan before anything is written. @throws to refuse it */
  readonly onPlan: (plan: NewClusterPlan) => void
}

/** What has to be written so that `self` is the cluster. Pure. */
export function planNewCluster(
  restored: Restored,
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

/** What the member starts from once the plan's entries and this hard state are on its disk. */
export function withPlan(restored: Restored, { entries, lastIndex }: NewClusterPlan): Restored {
  const last = entries.at(-1)
  const hardState = last
    ? { term: last.term, vote: undefined, commitIndex: last.index }
    : { ...restored.hardState, commitIndex: lastIndex }
  return { ...restored, hardState, entries: [...restored.entries, ...entries] }
}

/** The membership once the whole log is applied. */
function confStateAtEnd({ confState, entries, appliedIndex }: Restored): ConfState {
  let conf = confState
  for (const entry of entries) {
    if (entry.kind === 'conf-change' && entry.index > appliedIndex)
      conf = after(conf, decodeConfChange(entry.data))
  }
  return conf
}

/** A change that does not fit is no change, as when it is applied. */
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
    () => `the plan leaves ${JSON.stringify(conf)}, not ${self} alone`,
  )
  return changes
}
