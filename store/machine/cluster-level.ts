/**
 * The cluster level is replicated state that says which commands and formats every member understands. The
 * leader raises it when all members, learners too, have announced a higher one in Raft's handshake. It never
 * falls. A release with a new command or format increments `levelOfRelease` and uses the novelty only once
 * `state.level` has reached it (docs/decisions/upgrades.md).
 */
import type { RaftStatus } from '../../raft/raft-node.ts'
import { BackendError } from '../errors.ts'

/** The level of an empty state. */
export const initialLevel = 2

/** The highest level that this release understands. */
export const levelOfRelease = 2

/** The level to raise the cluster to, if it is time. */
export function levelToRaise(
  level: number,
  { role, confState, peerLevels }: Pick<RaftStatus, 'role' | 'confState' | 'peerLevels'>,
): number | undefined {
  if (level >= levelOfRelease || role !== 'leader') return undefined
  const { voters, votersOutgoing, learners, learnersNext } = confState
  const members = [...voters, ...votersOutgoing, ...learners, ...learnersNext]
  const isReady = members.length > 0 && members.every((id) => (peerLevels[id] ?? 0) >= levelOfRelease)
  return isReady ? levelOfRelease : undefined
}

/** Gives `level` back. @throws BackendError when it is too high: the member must halt, or it would diverge */
export function knownLevel(level: number): number {
  if (level <= levelOfRelease) return level
  throw new BackendError(
    'unavailable',
    `the cluster is at level ${level}, and this release understands level ${levelOfRelease}: start this member with a newer release`,
  )
}
