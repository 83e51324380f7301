/**
 * The verdict on a user's application, as a pure function of its saved run. The first row that applies
 * decides.
 *
 *     the client has made a mistake                                          inconclusive
 *     no replica has an acknowledged write                                   violated: lost-writes
 *     no replica has a value that was stored before the run                  violated: lost-writes
 *     a replica has a value that nobody wrote                                violated: unexpected-values
 *     the replicas still differ at the timeout                               violated: divergence
 *     the application fails after the faults, and no read succeeds           violated: recovery
 *     the run was interrupted, or the application failed without a fault     inconclusive
 *     no fault touched a replica                                             inconclusive
 *     no fault that touched a replica had its witness                        inconclusive
 *     the writes had stopped before the first fault                          inconclusive
 *     no operation, or no read of the writes, succeeded after the faults     inconclusive
 *     a power cut met data that is on no disk of a claim                     inconclusive
 *     otherwise                                                              held
 *
 * A run can have all of these violations. `withinRun` adds those of a model, and `withStepResults` those of
 * a test in steps.
 */
import { hasHarm } from '../../lib/faults/fault.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { counted, listed } from '../../lib/trace/wording.ts'
import { type History, isOk, mayWrite, type OkOperation } from '../history/history.ts'
import type { ApplicationRecord, ValueSample } from './application-record.ts'
import {
  type Coverage,
  applicationCoverageOf,
  countsAsTested,
  missingWitnesses,
  stoppedWrites,
} from './coverage.ts'
import { checkLostWrites } from './lost-writes.ts'
import { resultsOfSteps, withStepResults } from './steps/step-verdict.ts'
import { type Verdict, verdictOf, type Violation } from './verdict.ts'

interface Facts extends ApplicationRecord, Pick<History, 'operations'> {
  readonly lastRead: OkOperation | undefined
  /** Minus infinity without faults. */
  readonly faultsEndMs: number
}

/** A fault's start and a client's call are timed by different processes. */
const timingErrorMs = 250

export function judgeApplication(
  { operations }: Pick<History, 'operations'>,
  record: ApplicationRecord,
): Verdict & { readonly coverage: Coverage } {
  const facts: Facts = {
    ...record,
    operations,
    lastRead: operations.filter(isOk).findLast(({ request }) => !mayWrite(request)),
    faultsEndMs: Math.max(...record.faults.map(({ endMs }) => endMs)),
  }
  const hasOnlyCalls =
    (record.hasModel || record.steps?.clients === 'http') &&
    !operations.some(({ request }) => mayWrite(request))
  const writes = hasOnlyCalls ? verdictOf([]) : checkLostWrites(operations)
  const [loss] = writes.violations
  const failedClient = record.failure?.isMistake && !facts.lastRead ? record.failure.message : undefined
  const mistake = record.mistake ?? failedClient ?? (loss && impossibleAcknowledgements(facts, loss))
  const ofData = mistake
    ? verdictOf([], [`the client has a mistake: ${mistake}`])
    : verdictOf(
        [...writes.violations, ...otherValues(facts), ...divergence(facts), ...failedRecovery(facts)],
        [...new Set([...inconclusiveReasonsOf(facts), ...writes.doubts])],
      )
  const verdict =
    record.steps && !mistake ? withStepResults(ofData, resultsOfSteps(operations, record)) : ofData
  const coverage = applicationCoverageOf(record, verdict)
  const warnings = [...coverage.warnings, ...warningsOf(facts, verdict)]
  return { ...verdict, coverage: { ...coverage, warnings } }
}

/** While every replica is frozen or has no power, only the client can have produced an acknowledgement. */
function impossibleAcknowledgements(facts: Facts, loss: Violation): string | undefined {
  if (facts.driver !== 'test' || !facts.hasRealPods) return undefined
  const stops = facts.faults.filter(({ kind }) => hasHarm(kind, 'freeze', 'power-loss'))
  const { length } = loss.operations
    .map((id) => facts.operations[id])
    .filter(isDefined)
    .filter(({ callMs, returnMs }) => {
      const stopped = stops
        .filter(({ startMs }) => startMs + timingErrorMs < callMs)
        .filter(({ startMs, durationMs }) => returnMs < startMs + durationMs - timingErrorMs)
        .flatMap(({ touched }) => touched)
      return facts.replicas.every((replica) => stopped.includes(replica))
    })
  return length === 0
    ? undefined
    : `write reported success for ${counted(length, 'value')} while no replica was running; it must throw or return false when it fails`
}

function otherValues({ otherValues: values, lastRead }: Facts): readonly Violation[] {
  if (values === undefined || lastRead === undefined) return []
  const { earlierCount, lost, unexpected } = values
  const atRead = { atMs: lastRead.returnMs, operations: [] }
  const violations: Violation[] = []
  if (lost.count > 0) {
    const message = `${lost.count} of ${counted(earlierCount, 'value')} stored before this run ${lost.count === 1 ? 'is' : 'are'} missing from the last read: ${examplesOf(lost)}`
    violations.push({ checker: 'lost-writes', message, ...atRead })
  }
  const holders = Object.entries(unexpected).map(
    ([name, sample]) =>
      `${name} has ${counted(sample.count, 'value')} that no client wrote: ${examplesOf(sample)}`,
  )
  if (holders.length > 0)
    violations.push({ checker: 'unexpected-values', message: holders.join('; '), ...atRead })
  return violations
}

function examplesOf({ count, examples }: ValueSample): string {
  return [...examples.map((value) => JSON.stringify(value)), ...(count > examples.length ? ['…'] : [])].join(
    ', ',
  )
}

function divergence({ lacking, otherValues: values, lastRead }: Facts): readonly Violation[] {
  if (lacking === undefined || lastRead === undefined) return []
  const lacks = [
    ...Object.entries(lacking).map(([name, ids]) => `${name} lacks ${counted(ids.length, 'write')}`),
    ...Object.entries(values?.lacking ?? {}).map(
      ([name, sample]) =>
        `${name} lacks ${counted(sample.count, 'value')} from before this run (${examplesOf(sample)})`,
    ),
  ]
  const message = `the replicas stay different after the faults: ${lacks.join(', ')}`
  return [{ checker: 'divergence', message, atMs: lastRead.returnMs, operations: [], lacking }]
}

/** One successful read after the faults proves the recovery. A failure during the faults proves nothing. */
function failedRecovery({ failure, faults, faultsEndMs, lastRead }: Facts): readonly Violation[] {
  const hasRecovered = lastRead !== undefined && lastRead.callMs >= faultsEndMs
  if (failure === undefined || faults.length === 0 || failure.atMs < faultsEndMs || hasRecovered) return []
  return [{ checker: 'recovery', message: failure.message, atMs: failure.atMs, operations: [] }]
}

function inconclusiveReasonsOf(facts: Facts): readonly string[] {
  const { attempts, failure, faults, faultsEndMs, lastRead, replicas } = facts
  // The user of a recorder may inject faults without a schedule.
  const needsFault = facts.driver === 'test' || facts.scheduledFaultCount > 0
  const successes = [
    ...attempts.filter(({ outcome }) => outcome === 'acknowledged'),
    ...(lastRead ? [lastRead] : []),
  ]
  return [
    ...facts.interruptions,
    failure &&
      !lastRead &&
      faults.length === 0 &&
      `the application failed without a fault: ${failure.message}`,
    needsFault && faults.length === 0 && 'no fault hit anything',
    faults.length > 0 &&
      faults.every(({ touched }) => touched.length === 0) &&
      `no fault touched a replica, or separated one from another; the replicas are ${listed(replicas)}`,
    ...(faults.some(countsAsTested) ? [] : missingWitnesses(facts)),
    stoppedWrites(facts),
    faults.length > 0 &&
      !failure &&
      !successes.some(({ callMs }) => callMs >= faultsEndMs) &&
      'no operation succeeded after the faults',
    lastRead && lastRead.callMs < faultsEndMs && 'the last read began before the last fault had ended',
    dataOutsideClaims(facts),
  ].filter((reason) => typeof reason === 'string')
}

function dataOutsideClaims({ faults, volumes }: Facts): string | undefined {
  const written = volumes.filter(({ isWritten }) => isWritten)
  const hasDisk = volumes.some(({ isDisk }) => isDisk)
  const hasPowerCut = faults.some(({ kind }) => kind === 'power-cut')
  if (!hasPowerCut || !hasDisk || written.length === 0 || written.some(({ isDisk }) => isDisk))
    return undefined
  const names = listed([...new Set(written.map(({ name }) => name))])
  return `the replicas wrote nothing to the disks of their claims, and a power cut keeps the unsynced data of the volume ${names}; keep the data in a ReadWriteOnce claim`
}

function warningsOf(facts: Facts, { result, violations }: Verdict): readonly string[] {
  const { failure, lastRead } = facts
  const lost = violations.some(
    ({ checker, operations }) => checker === 'lost-writes' && operations.length > 0,
  )
  const foundCount = lastRead?.outcome.results.flat().length ?? 0
  return [
    ...(failure ? [] : facts.unready.map((text) => `at the end, ${text}`)),
    result === 'held' && failure && `the last read failed: ${failure.message.replaceAll('\n', '; ')}`,
    lost &&
      foundCount === 0 &&
      'the read has none of the written values; check that it returns them unchanged, and removes none',
    lost &&
      facts.hasUnawaitedWork &&
      'write returned while work that it had started was still running; check that it lacks no await',
  ].filter((warning) => typeof warning === 'string')
}
