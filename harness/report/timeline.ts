/** The two SVG charts of a report: the whole run, and individual operations. Details appear on hover. */
import { describeOperation, summarizeOperation } from '../history/describe.ts'
import { mayWrite, type Operation } from '../history/history.ts'
import type { Run } from '../history/run.ts'
import type { Injection } from '../../faults/fault.ts'
import { type Content, html, type Markup } from '../../platform/markup.ts'
import { describeSample, describeInjection, roleChanges, seconds } from './run-text.ts'

interface Span {
  readonly startMs: number
  readonly endMs: number
}

interface Lane {
  readonly name: string
  readonly height?: number
  readonly shapes: Content
}

const width = 1160
const left = 110
const laneHeight = 22
const characterWidth = 6.7
const bucketCount = 150

/** Faults, each member's role and term, and the response rate. */
export function overviewChart(run: Run): Markup {
  const times = [
    ...run.history.operations.map(({ returnMs }) => returnMs),
    ...[...run.samples, ...run.verdict.violations].map(({ atMs }) => atMs),
    ...run.strikes.map(({ endMs }) => endMs),
  ]
  const view = { startMs: 0, endMs: times.reduce((a, b) => Math.max(a, b), 1) }
  return chart(run, view, run.history.operations.length > 0 ? [rateLane(run.history.operations, view)] : [])
}

/** `operations` by client, within `view`. `conflict` holds the ids to highlight. */
export function operationsChart(
  run: Run,
  view: Span,
  operations: readonly Operation[],
  conflict: readonly number[],
): Markup {
  const shapeOf = (operation: Operation): Markup => {
    const { id, request, outcome, callMs, returnMs } = operation
    const okStyle = mayWrite(request) ? 'write' : 'read'
    const style = conflict.includes(id) ? 'conflict' : outcome.type === 'ok' ? okStyle : outcome.type
    return html`<a href="#op${id}">${bar(view, { startMs: callMs, endMs: returnMs }, { style, label: `#${id} ${summarizeOperation(operation)}`, title: describeOperation(operation) })}</a>`
  }
  const lanes = namesOf(operations.map(({ client }) => client)).map((name) => ({
    name,
    shapes: operations.filter(({ client }) => client === name).map(shapeOf),
  }))
  const notes = operations.filter(({ id }) => conflict.includes(id)).map((each) => conflictLane(each, view))
  return chart(run, view, [...lanes, ...notes])
}

/** Most bars are too short for their values, so each conflicting operation gets a lane with a label. */
function conflictLane(operation: Operation, view: Span): Lane {
  const x = xOf(view, operation.callMs)
  const label = `#${operation.id} ${summarizeOperation(operation)}`
  const [text, anchor] = x > width / 2 ? [`${label} ↑`, 'end'] : [`↑ ${label}`, 'start']
  return {
    name: 'conflict',
    shapes: html`<text x="${x + (anchor === 'end' ? 5 : -2)}" y="13" text-anchor="${anchor}">${text}</text>`,
  }
}

function chart(run: Run, view: Span, ownLanes: readonly Lane[]): Markup {
  const strikes = run.strikes.filter((injection) => overlap(injection, view))
  let bottom = 22
  const lanes = [...faultLanes(strikes, view), ...memberLanes(run, view), ...ownLanes].map(
    ({ name, shapes, height = laneHeight }) => {
      bottom += height
      return html`<g data-lane="${name}" transform="translate(0 ${bottom - height})"><text y="13">${name}</text>${shapes}</g>`
    },
  )
  const bands = strikes.map(
    ({ startMs, endMs }) =>
      html`<rect class="band" x="${xOf(view, startMs)}" y="20" width="${xOf(view, endMs) - xOf(view, startMs)}" height="${bottom - 20}"/>`,
  )
  const rule = (style: string, atMs: number): Markup =>
    html`<path class="${style}" d="M${xOf(view, atMs)} 16V${bottom}"/>`
  const ticks = ticksOf(view).map(
    (atMs) =>
      html`${rule('tick', atMs)}<text x="${xOf(view, atMs)}" y="11" text-anchor="middle">${`${atMs / 1000} s`}</text>`,
  )
  const [first] = run.verdict.violations
  const label = `Timeline from ${seconds(view.startMs)} to ${seconds(view.endMs)}`
  return html`<svg viewBox="0 0 ${width + 30} ${bottom}" role="group" aria-label="${label}">${ticks}${bands}${lanes}${first && rule('error', first.atMs)}</svg>`
}

/**
 * A label that does not fit into its bar is drawn next to it. Faults that would overlap get separate lanes.
 */
function faultLanes(strikes: readonly Injection[], view: Span): readonly Lane[] {
  const rows: { readonly from: number; readonly to: number; readonly shape: Markup }[][] = []
  for (const injection of strikes) {
    const label = [injection.fault.kind, ...injection.targets].join(' ')
    const [start, end, length] = [
      xOf(view, injection.startMs),
      xOf(view, injection.endMs) + 3,
      label.length * characterWidth + 4,
    ]
    const isInside = length + 4 < end - start
    const labelX = end + length <= width ? end + 2 : start - length
    const style = injection.evidence === undefined ? 'failed' : 'fault'
    const own = bar(view, injection, {
      style,
      label: isInside ? label : '',
      title: describeInjection(injection),
    })
    const placed = isInside
      ? { from: start, to: end, shape: html`${own}` }
      : {
          from: Math.min(start, labelX),
          to: Math.max(end, labelX + length),
          shape: html`${own}<text x="${labelX}" y="13">${label}</text>`,
        }
    const free = rows.find((row) => row.every(({ from, to }) => to < placed.from || placed.to < from))
    if (free) free.push(placed)
    else rows.push([placed])
  }
  return rows.map((row) => ({ name: 'faults', shapes: row.map(({ shape }) => shape) }))
}

function memberLanes({ samples }: Run, view: Span): readonly Lane[] {
  const changes = roleChanges(samples)
  return namesOf(changes.map(({ member }) => member)).map((name) => ({
    name,
    shapes: changes
      .filter(({ member }) => member === name)
      .map((sample, index, own) => {
        const { atMs, role, term } = sample
        const span = { startMs: atMs, endMs: own[index + 1]?.atMs ?? Number.POSITIVE_INFINITY }
        return bar(view, span, {
          style: `role ${role}`,
          label: term === undefined ? role : `t${term} ${role}`,
          title: `${seconds(atMs)}: ${describeSample(sample)}`,
        })
      }),
  }))
}

function rateLane(operations: readonly Operation[], view: Span): Lane {
  const height = 70
  const bucketMs = view.endMs / bucketCount
  const buckets = Array.from({ length: bucketCount }, () => ({ ok: 0, failed: 0, unknown: 0, slowestMs: 0 }))
  for (const { callMs, returnMs, outcome } of operations) {
    const bucket = buckets[Math.min(bucketCount - 1, Math.floor(returnMs / bucketMs))]
    if (!bucket) continue
    bucket[outcome.type] += 1
    bucket.slowestMs = Math.max(bucket.slowestMs, returnMs - callMs)
  }
  const most = Math.max(1, ...buckets.map(({ ok, failed, unknown }) => ok + failed + unknown))
  const columns = buckets.map(({ ok, failed, unknown, slowestMs }, index) => {
    const column = (style: string, count: number): Markup =>
      html`<rect class="${style}" x="${xOf(view, index * bucketMs)}" width="${(width - left) / bucketCount - 1}" y="${height * (1 - count / most)}" height="${(height * count) / most}"/>`
    return html`<g><title>${ok} succeeded, ${failed} failed, ${unknown} unknown; the slowest took ${slowestMs} ms</title>${column('unknown', ok + failed + unknown)}${column('failed', ok + failed)}${column('write', ok)}</g>`
  })
  return {
    name: 'operations',
    height,
    shapes: html`<text y="28">peak ${Math.round((most * 1000) / bucketMs)}/s</text>${columns}`,
  }
}

function bar(
  view: Span,
  span: Span,
  { style, label, title }: Readonly<Record<'style' | 'label' | 'title', string>>,
): Content {
  if (!overlap(span, view)) return undefined
  const x = xOf(view, span.startMs)
  const length = Math.max(3, xOf(view, span.endMs) - x - 1)
  const text = [label, label.split(' ')[0] ?? ''].find((each) => each.length * characterWidth + 4 < length)
  return html`<g class="bar ${style}"><title>${title}</title><rect x="${x}" width="${length}" height="18" rx="2"/><text x="${x + 3}" y="13">${text}</text></g>`
}

function xOf({ startMs, endMs }: Span, atMs: number): number {
  return left + Math.min(1, Math.max(0, (atMs - startMs) / (endMs - startMs))) * (width - left)
}

function overlap(a: Span, b: Span): boolean {
  return a.startMs <= b.endMs && b.startMs <= a.endMs
}

/** Five to twelve round numbers of milliseconds. */
function ticksOf({ startMs, endMs }: Span): readonly number[] {
  const leastMs = Math.max(1, (endMs - startMs) / 12)
  const unitMs = 10 ** Math.floor(Math.log10(leastMs))
  const stepMs = unitMs * ([1, 2, 5].find((factor) => factor * unitMs >= leastMs) ?? 10)
  const first = Math.ceil(startMs / stepMs)
  return Array.from(
    { length: Math.floor(endMs / stepMs) - first + 1 },
    (_, index) => (first + index) * stepMs,
  )
}

function namesOf(names: readonly string[]): readonly string[] {
  return [...new Set(names)].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
}
