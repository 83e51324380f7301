/** Figure 3 of the Raft paper, for states of the model. Leader Append-Only holds by construction. */
import { type SpecLog, logPrefix, startsWith, specTermAt } from './log.ts'
import type { Leader, SpecState } from './raft-model.ts'

const committedBy = ({ log, commitIndex }: Leader): SpecLog => logPrefix(log, commitIndex)

const properties: Readonly<Record<string, (state: SpecState) => boolean>> = {
  'Election Safety': ({ leaders }) => allPairs(leaders, (a, b) => a.term !== b.term),
  'Log Matching': ({ servers, leaders }) =>
    Object.values(servers).every(({ log }) =>
      leaders.every(
        (leader) => specTermAt(leader.log, log.lastIndex) !== log.lastTerm || startsWith(leader.log, log),
      ),
    ),
  'Leader Completeness': ({ leaders }) =>
    allPairs(leaders, (earlier, later) => startsWith(later.log, committedBy(earlier))),
  'State Machine Safety': ({ leaders }) =>
    allPairs(leaders.map(committedBy), (a, b) => startsWith(b, a) || startsWith(a, b)),
}

/** The name of the first property that does not hold. */
export function brokenProperty(state: SpecState): string | undefined {
  return Object.entries(properties).find(([, holds]) => !holds(state))?.[0]
}

function allPairs<T>(items: readonly T[], holds: (earlier: T, later: T) => boolean): boolean {
  return items.every((later, index) => items.slice(0, index).every((earlier) => holds(earlier, later)))
}
