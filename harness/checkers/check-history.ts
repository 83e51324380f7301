/** Runs all checkers on one history. A history that exercised too little is inconclusive. */
import { hasWritten, type History, isOk, type ReadMode } from '../history/history.ts'
import { fromTransaction } from '../history/register-history.ts'
import { checkAgainstModel, toShownVerdict, verdictOfModel } from './check-model.ts'
import { checkLeases } from './leases.ts'
import { checkLinearizable } from './linearizable.ts'
import { checkListAppend } from './list-append.ts'
import { checkLostWrites } from './lost-writes.ts'
import { register } from './models/register.ts'
import { judgedOperations } from './serializable-reads.ts'
import { type StoreLog, storeLogOf } from './store-log.ts'
import { mergeVerdicts, type Verdict, type Violation, verdictOf } from './verdict.ts'
import { checkWatches } from './watches.ts'
import { checkWitness } from './witness.ts'

export interface CheckOptions {
  /** The highest rate of any member's clock, relative to the history's clock. Default 1. */
  readonly clockRateMax?: number
  /** A stall is a violation in virtual time, but only inconclusive in real time. */
  readonly isTimeVirtual?: boolean
  /** With `serializable`, such reads are judged as if they were linearizable. */
  readonly reads?: ReadMode | undefined
  /** Set for a user's history. A `set` is checked for lost writes, and an `own` model is not saved. */
  readonly model?: 'set' | 'registers' | 'own'
}

/** The names of the checkers that need only the history. */
export const historyCheckers: readonly string[] = [
  'witness',
  'watches',
  'leases',
  'list-append',
  'linearizable',
  'lost-writes',
]

/** The limit per checker, because one bug breaks many operations. */
const violationsMax = 3

/** The workload must have finished. */
export function checkHistory(
  history: History,
  { clockRateMax = 1, isTimeVirtual = false, reads, model }: CheckOptions = {},
): Verdict {
  if (model === 'set') return checkLostWrites(history.operations)
  if (model === 'registers') {
    const recorded = history.operations.map(fromTransaction)
    return verdictOfModel(toShownVerdict(checkAgainstModel(recorded, register())), recorded)
  }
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
    verdictOf(violations, inconclusiveReasonsOf(history, log)),
    // A failing search is slow, and adds little once a violation is known.
    checkLinearizable(judgedOperations(history, reads), violations.length > 0 ? briefSearch(history) : {}),
    isTimeVirtual
      ? verdictOf(stalls.map((message) => ({ checker: 'liveness', message, atMs, operations: [] })))
      : verdictOf([], stalls),
  ])
}

/**
 * For a workload that is still running. Requests in flight count as unknown, so no later event can undo a
 * violation.
 */
export function showsViolation(history: History, reads: ReadMode | undefined): boolean {
  const log = storeLogOf(history)
  return (
    [checkWitness(history, log), checkWatches(history, log)].some((violations) => !violations.next().done) ||
    checkLinearizable(judgedOperations(history, reads), briefSearch(history)).result === 'violated'
  )
}

function briefSearch({ operations }: History): { readonly stepsMax: number } {
  return { stepsMax: 1_000_000 + 200 * operations.length }
}

function firstOf(violations: Iterable<Violation>): readonly Violation[] {
  const first: Violation[] = []
  for (const violation of violations) if (first.push(violation) === violationsMax) break
  return first
}

/** Setup and teardown of a workload alone make fewer writes than this. */
const writesMin = 3

function inconclusiveReasonsOf({ operations }: History, log: StoreLog): readonly string[] {
  const completed = operations.filter(isOk)
  const writes = completed.filter(hasWritten).length
  const unwitnessed = completed.filter(({ outcome }) => outcome.revision > log.endRevision).length
  return [
    ...(writes < writesMin ? [`only ${writes} writes succeeded`] : []),
    ...(writes === completed.length ? ['no read succeeded'] : []),
    ...(unwitnessed > 0
      ? [`${unwitnessed} operations are beyond revision ${log.endRevision}, where the watched log ends`]
      : []),
  ]
}
