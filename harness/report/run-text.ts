/** Formats a run as text, for the terminal and the report. */
import type { Verdict } from '../checkers/verdict.ts'
import { describeOperation } from '../history/describe.ts'
import type { History, Outcome } from '../history/history.ts'
import type { MemberSample, Run } from '../history/run.ts'
import type { Injection } from '../../faults/fault.ts'

const headlines: Readonly<Record<Verdict['result'], string>> = {
  held: '✓ held: linearizable, and all watch and lease guarantees were met',
  violated: '✗ violated',
  unknown: '? inconclusive: no violation was found, but the run tested too little',
}

export function headlineOf({ verdict: { result }, requests, checkOptions }: Run): string {
  if (result === 'held' && checkOptions.model === 'set') return '✓ held: no acknowledged write was lost'
  const isApi = requests !== undefined && result === 'held'
  return isApi ? '✓ held: every response matched the store, and the controllers converged' : headlines[result]
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(3)} s`
}

export function countOutcomes({ operations }: History): Readonly<Record<Outcome['type'], number>> {
  const counts = { ok: 0, failed: 0, unknown: 0 }
  for (const { outcome } of operations) counts[outcome.type] += 1
  return counts
}

export function summaryOf({ history, strikes, requests }: Run): string {
  const { ok, failed, unknown } = requests ?? countOutcomes(history)
  const effective = strikes.filter(({ evidence }) => evidence !== undefined).length
  const faults = `${effective} of ${strikes.length} faults took effect`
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

export function describeSample({ member, role, term }: MemberSample): string {
  return `${member} is ${role}${term === undefined ? '' : ` in term ${term}`}`
}

/** The samples at which a member's role or term changes. */
export function roleChanges(samples: readonly MemberSample[]): readonly MemberSample[] {
  const last = new Map<string, MemberSample>()
  return samples.filter((sample) => {
    const before = last.get(sample.member)
    last.set(sample.member, sample)
    return before?.role !== sample.role || before.term !== sample.term
  })
}

export function timedLine(atMs: number, text: string): string {
  return `${seconds(atMs).padStart(11)}  ${text}\n`
}

/** Each violation with its operations, and each reason why the run is inconclusive. */
export function findingsText(
  { violations, doubts }: Verdict,
  { operations }: Pick<History, 'operations'>,
): string {
  const found = violations.flatMap(({ atMs, checker, message, operations: ids }) => [
    timedLine(atMs, `${checker}: ${message}`),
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

/** Faults, role changes and violations in time order, with all operations or only the violating ones. */
export function stepsText({ strikes, samples, history, verdict }: Run, scope: 'all' | 'conflicting'): string {
  const named = new Set(verdict.violations.flatMap(({ operations }) => operations))
  const operations = history.operations.filter(({ id }) => scope === 'all' || named.has(id))
  const steps = [
    ...strikes.map((injection) => ({ atMs: injection.startMs, text: describeInjection(injection) })),
    ...roleChanges(samples).map((sample) => ({ atMs: sample.atMs, text: `  ${describeSample(sample)}` })),
    ...operations.map((operation) => ({
      atMs: operation.callMs,
      text: `    ${describeOperation(operation)}`,
    })),
    ...verdict.violations.map(({ atMs, checker }) => ({ atMs, text: `✗ ${checker}` })),
  ]
  return steps
    .sort((a, b) => a.atMs - b.atMs)
    .map(({ atMs, text }) => timedLine(atMs, text))
    .join('')
}
