/** Formats a run as text, for the terminal and the report. */
import type { Verdict } from '../checkers/verdict.ts'
import { describeOperation } from '../history/describe.ts'
import type { History, Outcome } from '../history/history.ts'
import type { Run } from '../history/run.ts'
import type { Injection } from '../../faults/fault.ts'
import { titleOf } from './rules.ts'

const headlines: Readonly<Record<Verdict['result'], string>> = {
  held: '✓ held: linearizable, and all watch and lease guarantees were met',
  violated: '✗ violated',
  unknown: '? inconclusive: no violation was found, but the run tested too little',
}

export function headlineOf({ verdict: { result }, requests, checkOptions: { model } }: Run): string {
  if (result === 'held' && model)
    return model === 'set' ? '✓ held: no acknowledged write was lost' : '✓ held: linearizable'
  const isApi = requests !== undefined && result === 'held'
  return isApi ? '✓ held: every response matched the store, and the controllers converged' : headlines[result]
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(3)} s`
}

export function countOutcomes({ history, calls = [] }: Run): Readonly<Record<Outcome['type'], number>> {
  const counts = { ok: 0, failed: 0, unknown: 0 }
  for (const { outcome } of history.operations) counts[outcome.type] += 1
  for (const { outcome } of calls) counts[outcome] += 1
  return counts
}

export function summaryOf(run: Run): string {
  const { history, strikes, requests, checkOptions } = run
  const { ok, failed, unknown } = requests ?? countOutcomes(run)
  const effective = strikes.filter(({ evidence }) => evidence !== undefined).length
  const faults =
    strikes.length === 0 ? 'no scheduled faults' : `${effective} of ${strikes.length} faults took effect`
  if (checkOptions.model && strikes.length === 0)
    return `${ok} operations succeeded, ${failed} failed, ${unknown} unknown`
  // Most layers of the simulation record no history.
  if (!requests && history.isShared && history.operations.length === 0) return faults
  return `${ok} operations succeeded, ${failed} failed, ${unknown} unknown · ${requests?.watches ?? history.watches.length} watches · ${faults}`
}

/** `isolate m2 (leader, direction both) for 1200 ms: 41 frames lost` */
export function describeInjection({ fault, targets, startMs, endMs, evidence }: Injection): string {
  const { kind, target, atMs: _atMs, durationMs: _durationMs, ...rest } = fault
  const details = [
    ...(targets.includes(target) ? [] : [target]),
    ...Object.entries(rest)
      .filter(([, value]) => String(value) !== '')
      .map((pair) => pair.join(' ')),
  ]
  const what = [kind, ...targets, ...(details.length > 0 ? [`(${details.join(', ')})`] : [])].join(' ')
  return `${what} for ${Math.round(endMs - startMs)} ms: ${evidence ?? 'no effect was seen'}`
}

export function timedLine(atMs: number, text: string): string {
  return `${seconds(atMs).padStart(11)}  ${text}\n`
}

/** Each violation with its operations, and each reason why the run is inconclusive. */
export function findingsText(
  { violations, doubts }: Verdict,
  { operations }: Pick<History, 'operations'>,
): string {
  const found = violations.flatMap(({ atMs, checker, message, stack, operations: ids }) => [
    timedLine(atMs, `${titleOf(checker)}: ${message}`),
    ...(stack?.match(/(?<=^ +)at .*/gm) ?? []).map((frame) => `${' '.repeat(15)}${frame}\n`),
    ...ids
      .flatMap((id) => operations[id] ?? [])
      .map(
        (each) =>
          `${' '.repeat(15)}${seconds(each.callMs)} to ${seconds(each.returnMs)}  ${describeOperation(each)}\n`,
      ),
  ])
  return [...found, ...doubts.map((doubt) => `   ? ${doubt}\n`)].join('')
}

export function missesText({ misses = [] }: Run): string {
  return misses.map(({ message }) => ` ! ${message}\n`).join('')
}

export function verdictText(run: Run): string {
  return ` ${headlineOf(run)}\n${findingsText(run.verdict, run.history)}   ${summaryOf(run)}\n${missesText(run)}`
}
