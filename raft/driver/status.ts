/** Builds a node's status from the parts of its driver. */
import type { RaftStatus } from '../raft-node.ts'
import type { RawNode } from '../raw-node.ts'
import type { LeaderRole } from '../state.ts'
import type { Wal } from '../wal/wal.ts'

interface StatusSources {
  readonly nowMs: number
  readonly latencies: Wal['latencies']
  readonly history: RaftStatus['history']
  readonly connectedMs: () => RaftStatus['connectedMs']
  readonly peerLevels: () => RaftStatus['peerLevels']
}

export function raftStatusOf(core: RawNode, sources: StatusSources): RaftStatus {
  const { nowMs, latencies, history, connectedMs, peerLevels } = sources
  const { term, role, leaderId, confState, log } = core.status()
  return {
    id: core.id,
    role: role.kind,
    term,
    leaderId,
    commitIndex: log.commitIndex,
    appliedIndex: log.appliedIndex,
    lastIndex: log.lastIndex,
    firstIndex: log.firstIndex,
    confState,
    lastChange: history.at(-1),
    history,
    // Computed lazily, because callers on the hot path need only the role.
    get fsyncP99Ms() {
      return latencies.quantile(0.99)
    },
    get connectedMs() {
      return connectedMs()
    },
    get peerLevels() {
      return peerLevels()
    },
    get progress() {
      return role.kind === 'leader' ? progressOf(role, nowMs) : []
    },
  }
}

function progressOf(leader: LeaderRole, nowMs: number): RaftStatus['progress'] {
  return [...leader.progress].map(([id, { matchIndex, state, lastContactMs }]) => {
    return { id, matchIndex, state, silentMs: Math.round(nowMs - lastContactMs) }
  })
}
