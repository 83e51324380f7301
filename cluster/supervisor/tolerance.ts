/**
 * How many members the store can lose, whichever they are. Pure.
 *
 * Counting the leader's followers is not enough, because the next leader needs links that are unused now. An
 * election is certain to succeed only within a majority whose members all reach each other. A single member
 * that reaches a majority is not enough, because its log may be too short to win their votes. The result can
 * therefore be too low, but never too high.
 */
import type { Impairment } from '../../lib/faults/impairments/impairment.ts'

/** With longer delays, a vote may not return within the election timeout. */
const harmlessDelayMs = 100

export function toleranceOf(
  working: readonly string[],
  majority: number,
  impairments: readonly Impairment[],
): number {
  const hasClique = (names: readonly string[], size: number): boolean =>
    size === 0 ||
    names.some((one, at) =>
      hasClique(
        names.slice(at + 1).filter((other) => canVote(impairments, [one, other])),
        size - 1,
      ),
    )
  const survives = (names: readonly string[], losses: number, from = 0): boolean =>
    losses === 0
      ? hasClique(names, majority)
      : names.every((_, at) => at < from || survives(names.toSpliced(at, 1), losses - 1, at))
  let losses = Math.max(0, working.length - majority)
  while (losses > 0 && !survives(working, losses)) losses -= 1
  return losses
}

/** Whether two members can vote for each other in time. */
export function canVote(impairments: readonly Impairment[], pair: readonly string[]): boolean {
  return impairments.reduce((sum, each) => sum + delayOf(each, pair), 0) <= harmlessDelayMs
}

/** The time that an impairment adds to a vote between two members. */
function delayOf(impairment: Impairment, pair: readonly string[]): number {
  const hits =
    'links' in impairment
      ? impairment.links.filter((link) => link.every((name) => pair.includes(name))).length
      : Number(pair.includes(impairment.member))
  if (hits === 0 || impairment.kind === 'clock-jump') return 0
  if (impairment.kind === 'clock-drift' && Math.abs(impairment.ratePercent - 100) <= 50) return 0
  return 'delayMs' in impairment ? hits * impairment.delayMs : Number.POSITIVE_INFINITY
}
