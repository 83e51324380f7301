/**
 * The cluster level is replicated state that identifies the commands and formats that every member supports.
 * The leader raises it once all members, including learners, have announced a higher level in the Raft
 * handshake. It never decreases. A release that adds a command or format raises `levelOfRelease` and uses
 * the addition only once `state.level` has reached that value (docs/decisions/upgrades.md).
 */
import type { RaftStatus } from '../../raft/raft-node.ts'
import { BackendError } from '../errors.ts'

/** The level of an empty state. */
export const initialLevel = 2

/** The highest level that this release supports. */
export const levelOfRelease = 2

/** Returns the level that the cluster can now be raised to, if any. */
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

/** Returns `level`. @throws BackendError if it is unsupported; the member must halt rather than diverge */
export function knownLevel(level: number): number {
  if (level <= levelOfRelease) return level
  throw new BackendError(
    'unavailable',
    `the cluster is at level ${level}, but this release supports only level ${levelOfRelease}: start this member with a newer release`,
  )
}
