/** Runs all checkers on one history, and doubts a history that has tested too little. */
import { type History, hasWritten, isAnswered } from '../history/history.ts'
import { checkLeases } from './leases.ts'
import { checkLinearizable } from './linearizable.ts'
import { checkListAppend } from './list-append.ts'
import { type StoreLog, storeLogOf } from './store-log.ts'
import { mergeVerdicts, type Verdict, type Violation, verdictOf } from './verdict.ts'
import { checkWatches } from './watches.ts'
import { checkWitness } from './witness.ts'

export interface CheckOptions {
  /** How many times faster than the history's clock that of a member may have run. Default 1. */
  readonly clockRateMax?: number
  /** In virtual time a stall is a violation. In real time the machine may be to blame, and it is a doubt. */
  readonly isTimeVirtual?: boolean
}

/** The checkers that judge a history alone, by their names in violations. */
export const historyCheckers: readonly string[] = [
  'witness',
  'watches',
  'leases',
  'list-append',
  'linearizable',
]

/** One bug breaks many operations; a checker stops after so many. */
const violationsMax = 3

/** For the history of a workload that has finished. */
export function checkHistory(
  history: History,
  { clockRateMax = 1, isTimeVirtual = false }: CheckOptions = {},
): Verdict {
  const log = storeLogOf(history)
  const { operations, stalls } = history
  const violations = [
    checkWitness(history, log),
    checkWatches(history, log),
    checkLeases(history, log, clockRateMax),
    checkListAppend(operations),
  ].flatMap(firstOf)
  const atMs = operations.at(-1)?.returnMs ?? 0
  return mergeVerdicts([
    verdictOf(violations, doubtsOf(history, log)),
    // A search for an order that does not exist is long, and adds little once a violation is known.
    checkLinearizable(operations, violations.length > 0 ? { deadEndsMax: 5_000 } : {}),
    isTimeVirtual
      ? verdictOf(stalls.map((message) => ({ checker: 'liveness', message, atMs, operations: [] })))
      : verdictOf([], stalls),
  ])
}

function firstOf(violations: Iterable<Violation>): readonly Violation[] {
  const first: Violation[] = []
  for (const violation of violations) if (first.push(violation) === violationsMax) break
  return first
}

/** Fewer than these are what a workload does by itself to begin and to finish. */
const writesMin = 3

function doubtsOf({ operations }: History, log: StoreLog): readonly string[] {
  const answered = operations.filter(isAnswered)
  const writes = answered.filter(hasWritten).length
  const unwitnessed = answered.filter(({ outcome }) => outcome.revision > log.endRevision).length
  return [
    ...(writes < writesMin ? [`only ${writes} writes succeeded`] : []),
    ...(writes === answered.length ? ['no read succeeded'] : []),
    ...(unwitnessed > 0
      ? [`${unwitnessed} operations lie beyond revision ${log.endRevision}, where the watched log ends`]
      : []),
  ]
}
