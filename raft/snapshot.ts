/**
 * Snapshot installation on a follower.
 *
 *   stream complete ─▶ snapshotArrived ─┬─ not newer than the commit index ──▶ acknowledge the commit index
 *                                       ├─ the log has its last entry ───────▶ commit up to it, no install
 *                                       └─ else ─▶ installing ─▶ snapshotInstalled ─▶ reset the log
 *                                                           └──▶ snapshotRefused ───▶ no change
 *
 * While `installing`, the state machine is being replaced, so the member does not accept appends, apply
 * entries or campaign. It still handles votes and heartbeats. Source: Raft paper 7.
 */
import { assert } from '../lib/platform/assert.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import { checkConfState } from './conf-change.ts'
import type { SnapshotArrived } from './message.ts'
import type { FollowerRole, RaftState } from './state.ts'
import { leaderIdOf } from './state.ts'
import type { LogIndex, MemberId } from './types.ts'

/** Handles a fully received snapshot, setting `outbox.install` if it is needed. */
export function stepSnapshot(state: RaftState, follower: FollowerRole, message: SnapshotArrived): void {
  const { log } = state
  const { meta } = message
  if (state.installing) return
  if (meta.index <= log.commitIndex) {
    sometimes('raft: an obsolete snapshot arrives')
    acknowledge(state, message.from, log.commitIndex)
  } else if (log.matches(meta)) {
    sometimes('raft: a snapshot matches the log')
    log.commitTo(meta.index, state.nowMs)
    follower.verifiedIndex = meta.index
    acknowledge(state, message.from, meta.index)
  } else {
    state.installing = { meta, from: message.from }
    state.outbox.install = meta
  }
}

/** Called once the state machine has durably installed the snapshot. */
export function snapshotInstalled(state: RaftState): void {
  const { installing, log } = state
  assert(installing !== undefined, 'snapshotInstalled called with no install in progress')
  const { meta, from } = installing
  checkConfState(meta.confState)
  state.installing = undefined
  log.restore(meta)
  state.confState = meta.confState
  state.confIndex = meta.index
  if (state.role.kind === 'follower') state.role.verifiedIndex = meta.index
  if (leaderIdOf(state) === from) acknowledge(state, from, meta.index)
}

/** Called if the state machine rejected the snapshot and kept its old state. The leader will retry. */
export function snapshotRefused(state: RaftState): void {
  sometimes('raft: an install fails')
  assert(state.installing !== undefined, 'snapshotRefused called with no install in progress')
  state.installing = undefined
}

function acknowledge(state: RaftState, to: MemberId, matchIndex: LogIndex): void {
  state.outbox.messagesAfterSync.push({
    type: 'append-accepted',
    from: state.id,
    to,
    term: state.term,
    matchIndex,
  })
}
