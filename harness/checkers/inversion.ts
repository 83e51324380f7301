/** Finds two operations whose revisions contradict real time. No conflict has fewer operations. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import { describeEntries } from '../history/describe.ts'
import { branchOf, selectsKey, hasWritten, type KeySelector, type OkOperation } from '../history/history.ts'
import { keySelectorsOf } from './partition.ts'
import { orderShownMax, type Violation } from './verdict.ts'

/** A read that misses a write is the clearest inversion, so this many inversions are searched for one. */
const candidatesMax = 50

/**
 * @param completed in the order of their revisions
 * @param firstToReturn for each index, the operation from there on that returns first
 */
export function findInversion(
  completed: readonly OkOperation[],
  firstToReturn: readonly OkOperation[],
): Violation | undefined {
  const inversions = completed
    .map((late, index) => {
      const early = firstToReturn[index]
      return early && early.returnMs < late.callMs ? { late, early, index } : undefined
    })
    .filter(isDefined)
  const misplaced = new Set(inversions.map(({ late }) => late))
  const violation = (early: OkOperation, late: OkOperation, reason: string): Violation => ({
    checker: 'linearizable',
    message: `#${late.id} began after #${early.id} had returned, ${reason}`,
    atMs: late.returnMs,
    operations: [early.id, late.id],
    order: completed
      .slice(0, completed.indexOf(early) + 1)
      .filter(
        (each) =>
          each === early || (!misplaced.has(each) && overlap(keySelectorsOf(each), keySelectorsOf(late))),
      )
      .slice(-orderShownMax)
      .map(({ id }) => id),
  })
  for (const { late, index } of inversions.slice(0, candidatesMax)) {
    if (hasWritten(late)) continue
    const missed = completed.find(
      (each, at) =>
        at > index && each.returnMs < late.callMs && overlap(writesOf(each), keySelectorsOf(late)),
    )
    const read = describeEntries(late.outcome.results.flat())
    if (missed) return violation(missed, late, `so it must see that write, but it read the older ${read}`)
  }
  const [first] = inversions
  return first && violation(first.early, first.late, 'and was served before it')
}

function writesOf({ request, outcome }: OkOperation): readonly KeySelector[] {
  return branchOf(request, outcome.succeeded).flatMap((step, index): readonly KeySelector[] => {
    if (step.type === 'put') return [step]
    return step.type === 'delete' ? (outcome.results[index] ?? []) : []
  })
}

function overlap(these: readonly KeySelector[], those: readonly KeySelector[]): boolean {
  return these.some((a) => those.some((b) => selectsKey(a, b.key) || selectsKey(b, a.key)))
}
