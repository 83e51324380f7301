/**
 * Majorities of one set of voters. Source: Raft paper 5.2 and 5.3.
 *
 * An empty set agrees to everything, so a simple configuration behaves like a joint one with no outgoing
 * voters.
 */
import type { LogIndex, MemberId } from '../types.ts'
import { toLogIndex } from '../types.ts'

/** An election is `lost` once the outstanding votes cannot produce a majority. */
export type VoteResult = 'won' | 'lost' | 'pending'

/** The smallest number of members that is more than half of `count`. */
function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1
}

/** The highest index that a majority has reached; Infinity if there are no voters. */
export function highestMatchedIndex(
  voters: readonly MemberId[],
  matchIndexOf: (id: MemberId) => LogIndex,
): LogIndex {
  if (voters.length === 0) return toLogIndex(Number.MAX_SAFE_INTEGER)
  const reached = voters.map(matchIndexOf).sort((a, b) => b - a)
  return reached[majorityOf(voters.length) - 1] ?? toLogIndex(0)
}

/** Tallies one vote per voter. `voteOf` returns undefined for a voter that has not responded. */
export function tallyVotes(
  voters: readonly MemberId[],
  voteOf: (id: MemberId) => boolean | undefined,
): VoteResult {
  let granted = 0
  let refused = 0
  for (const id of voters) {
    const vote = voteOf(id)
    if (vote === true) granted += 1
    if (vote === false) refused += 1
  }
  if (voters.length === 0 || granted >= majorityOf(voters.length)) return 'won'
  return refused > voters.length - majorityOf(voters.length) ? 'lost' : 'pending'
}
