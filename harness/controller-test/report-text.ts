/** Findings as plain text, for the terminal and for error messages. */
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { isBookkeeping, writeVerbs } from '../../cluster/library/clients/fault-proxy.ts'
import type { ClientRequest } from '../../cluster/library/clients/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ControllerTestReport, Finding, PerturbationKind, Problem, TraceEntry } from './types.ts'

const shownMax = { causes: 6, problems: 6, details: 6, trace: 10, columns: 160, context: 30 }

const hints: Readonly<Record<string, string>> = {
  crash:
    'A controller can stop between any two writes. Check each object on every reconcile, and keep no progress in memory.',
  lose: 'A write that returns an error may still have been applied. Retry it, and make the retry idempotent.',
  conflict: 'After a conflict, read the object again and retry, or requeue it.',
  delay:
    "A cache may lack the controller's own recent writes. Use deterministic names, or confirm with an uncached read.",
  expire: 'After 410 Gone, list again and act on the current state. Individual events are not guaranteed.',
  skip: 'Intermediate states can be missed. Act on the current state, and use a finalizer for cleanup.',
  stale:
    'After a restart, a cache can be older than what was already processed. Use UID and resourceVersion preconditions, and read the owner uncached before a deletion.',
} satisfies Record<PerturbationKind, string>

export function findingText(finding: Finding): string {
  const { step, causes, problems } = finding
  const found = problems.map((problem) => {
    const details = truncated(problem.details, shownMax.details).map(
      (line) => `  ${clipped(line, problem.details)}`,
    )
    return [problemTitle(problem), ...details].join('\n')
  })
  return [
    ` ✗ ${problems.slice(0, 1).map(problemTitle)} (${step})\n\n`,
    section(
      'fault',
      causes.length > 0 ? truncated(causes, shownMax.causes) : ['none: this happens without faults'],
    ),
    section('found', truncated(found, shownMax.problems)),
    section('writes', truncated(writesAroundFault(finding), shownMax.trace)),
    section('hint', hintsOf(finding)),
    section('ignore', finding.ignore.length === 0 ? [] : [ignoreFlags(finding)]),
  ].join('')
}

export function controllerTestSummary({
  result,
  findings,
  runs,
  perturbations: { injected, planned },
}: ControllerTestReport): string {
  const verdict = {
    held: 'No findings',
    violated: plural(findings.length, 'finding'),
    unknown: 'Inconclusive',
  }[result]
  return `${verdict} · ${injected} of ${plural(planned, 'perturbation')} injected · ${plural(runs, 'run')}`
}

export function ignoreFlags({ ignore }: Finding): string {
  return ignore.map((rule) => `--ignore ${quoted(rule)}`).join(' ')
}

export function hintsOf({ perturbations }: Finding): readonly string[] {
  return [...new Set(perturbations.map((id) => hints[id.replace(/:.*/, '')]).filter(isDefined))]
}

export function problemTitle({ type, subject }: Problem): string {
  return `${type}: ${subject}`
}

export function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** Joins names and counts their repetitions, as in `a, b ×2`. */
export function describeCounts(names: readonly string[]): string {
  const counts = new Map<string, number>()
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1)
  return Array.from(counts, ([name, count]) => (count > 1 ? `${name} ×${count}` : name)).join(', ')
}

export function requestText({ verb, resource, name, url, status }: ClientRequest): string {
  return `${[verb, resource || url, name].join(' ').trim()} → ${status || 'no response'}`
}

export function isWrite(entry: TraceEntry): boolean {
  return (
    entry.type === 'request' &&
    writeVerbs.includes(entry.request.verb) &&
    !isBookkeeping(entry.request.resource) &&
    !entry.request.isLock
  )
}

export function outputOf(trace: readonly TraceEntry[]): readonly string[] {
  return trace.map((entry) => (entry.type === 'output' ? entry.text : undefined)).filter(isDefined)
}

export function isFault(entry: TraceEntry): boolean {
  return entry.type === 'request' ? entry.request.fault !== undefined : entry.type === 'fault'
}

/**
 * The failing step's writes, after the first fault, that deleted a needed object or created a surplus one.
 */
export function harmfulWrites({ problems, trace }: Finding): ReadonlyMap<TraceEntry, string> {
  const start = Math.max(
    trace.findIndex(isFault),
    trace.findLastIndex(({ type }) => type === 'step'),
  )
  const writes = trace.slice(start + 1).filter(isWrite)
  const verbs: Partial<Record<Problem['type'], RegExp>> = {
    'wrongly deleted': /^delete/,
    leaked: /^create/,
    duplicated: /^create/,
  }
  const marks = problems.flatMap((problem) => {
    const [, kind = '', name = '', wildcard] = /^(\S+) (?:.*\/)?([^*]*)(\*)?/.exec(problem.subject) ?? []
    const own = writes.filter((entry) => {
      if (entry.type !== 'request') return false
      const { verb, resource, name: written, status } = entry.request
      const isNamed = wildcard ? written.startsWith(name) : written === name || verb === 'deletecollection'
      // A plural may change the last letter of its kind.
      const isOfKind = resource.startsWith(kind.toLowerCase().slice(0, -1))
      return status < 300 && isNamed && isOfKind && verbs[problem.type]?.test(verb)
    })
    return own.map((write) => [write, problem.type] as const)
  })
  return new Map(marks)
}

function writesAroundFault(finding: Finding): readonly string[] {
  const { trace } = finding
  const harmful = harmfulWrites(finding)
  const isFutile = (entry: TraceEntry): boolean =>
    entry.type === 'request' && entry.request.verb === 'delete' && entry.request.status === 404
  const entries = trace.filter(
    (entry) => (isWrite(entry) && !isFutile(entry)) || entry.type === 'fault' || entry.type === 'step',
  )
  const fault = entries.findIndex(isFault)
  const step = entries.findLastIndex(({ type }, index) => type === 'step' && index < fault)
  return entries.slice(fault === -1 ? -shownMax.trace : Math.max(step, fault - 3, 0)).map((entry) => {
    if (entry.type !== 'request') return entry.type === 'step' ? `[${entry.text}]` : `◀ ${entry.text}`
    const remark = entry.request.fault ?? harmful.get(entry)
    return requestText(entry.request) + (remark ? `  ◀ ${remark}` : '')
  })
}

function section(label: string, lines: readonly string[]): string {
  return lines.length === 0
    ? ''
    : `   ${label.padEnd(8)}${lines.join('\n').replaceAll('\n', `\n${' '.repeat(11)}`)}\n`
}

function truncated(lines: readonly string[], countMax: number): readonly string[] {
  return lines.length <= countMax + 1
    ? lines
    : [...lines.slice(0, countMax), `… ${lines.length - countMax} more`]
}

/**
 * Clips a long line of a diff, so that its value is shown from just before the first difference from its
 * counterpart.
 */
function clipped(line: string, diff: readonly string[]): string {
  if (line.length <= shownMax.columns) return line
  const [label = ''] = /^[-+] .+?: /.exec(line) ?? []
  const other = label && diff.find((one) => one !== line && one.startsWith(label.slice(1), 1))
  let same = label.length
  while (other && same < line.length && line[same] === other[same]) same += 1
  const start = Math.max(label.length, same - shownMax.context)
  const end = start + Math.max(shownMax.columns - label.length, 2 * shownMax.context)
  return `${label}${start > label.length ? '…' : ''}${line.slice(start, end)}${end < line.length ? '…' : ''}`
}
