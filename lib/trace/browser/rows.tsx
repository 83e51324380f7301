/** The rows of bars above the lanes: faults, failovers, and the writes that diverged replicas lack. */
import type { VNode } from 'preact'
import type { FaultSpan, TimeSpan } from '../trace.ts'
import { counted, describeDuration, listed } from '../wording.ts'
import { Bar, characterWidth, extentOf, labelPadding, type LayerProps, type TimeScale } from './scale.tsx'

interface RowBar {
  readonly span: TimeSpan
  readonly class: string
  /** The longest first. */
  readonly labels: readonly string[]
  /** The x at which the shortest label begins, if it is too long for the bar and stands beside it. */
  readonly besideX?: number | undefined
}

export interface BarRow {
  readonly name: string
  readonly bars: readonly RowBar[]
}

/** If the faults in view need more rows for their labels, each kind gets one row instead. */
const labelledRowsMax = 4
const gap = 4

export function rowsOf({
  player: { faults, failovers, lacks, known },
  scale,
}: LayerProps): readonly BarRow[] {
  const visible = faults
    .map((fault) => ({ ...fault, endMs: fault.endMs ?? known.endMs }))
    .filter(({ startMs, endMs }) => scale.shows(startMs, endMs))
  const labelled = packed(
    'fault',
    visible.map((fault) => barOf([fault], fault.label)),
    scale,
  )
  const subjects = [...new Set(failovers.map(({ subject }) => subject))]
  const missing = lacks.flatMap(({ replica, losses }) =>
    losses.map((span) => ({
      span,
      class: 'lack',
      labels: [`${replica} lacks ${counted(span.calls.length, 'write')} of ${span.client}`],
    })),
  )
  return [
    // The lanes should not move when the view leaves the last fault.
    ...(faults.length > 0 && visible.length === 0 ? [{ name: 'fault', bars: [] }] : []),
    ...(labelled.length > labelledRowsMax ? byKind(visible, scale) : labelled),
    ...subjects.map((subject) => ({
      name: subject === 'store' ? 'failover' : 'takeover',
      bars: failovers
        .filter((one) => one.subject === subject)
        .flatMap((one) => one.phases.map(phaseBar(subject))),
    })),
    ...packed(
      'diverged',
      missing.filter(({ span }) => scale.shows(span.startMs, span.endMs)),
      scale,
    ).slice(0, 2 * labelledRowsMax),
  ]
}

export function RowOfBars(props: {
  readonly row: BarRow
  readonly scale: TimeScale
  readonly y: number
}): VNode {
  const { row, scale, y } = props
  return (
    <>
      {row.bars.map((bar) => (
        <Bar {...bar} scale={scale} y={y} height={15} />
      ))}
    </>
  )
}

/** Each bar goes into the first row that has room for it and its label. */
function packed(name: string, bars: readonly RowBar[], scale: TimeScale): readonly BarRow[] {
  const rows: { readonly name: string; readonly bars: RowBar[]; right: number }[] = []
  const placed = bars.map((bar) => withLabel(bar, scale)).sort((a, b) => a.left - b.left)
  for (const { bar, left, right } of placed) {
    const row = rows.find((each) => each.right <= left) ?? { name, bars: [], right }
    if (row.bars.push(bar) === 1) rows.push(row)
    row.right = right
  }
  return rows
}

/**
 * Puts the faults of each kind in one row, which is named after the kind. Faults that overlap in a row share
 * a bar.
 */
function byKind(faults: readonly (FaultSpan & TimeSpan)[], scale: TimeScale): readonly BarRow[] {
  const kindOf = ({ kind, label }: FaultSpan): string => kind ?? label
  return [...new Set(faults.map(kindOf))].map((name) => {
    const groups: (FaultSpan & TimeSpan)[][] = []
    for (const fault of faults.filter((one) => kindOf(one) === name)) {
      const last = groups.at(-1)
      if (last?.some(({ endMs }) => fault.startMs < endMs)) last.push(fault)
      else groups.push([fault])
    }
    const placed = groups.map((group) => {
      const targets = group.flatMap((fault) => fault.targets)
      return withLabel(barOf(group, targets.length > 0 ? listed(targets) : name), scale)
    })
    const bars = placed.map(({ bar, right }, at) =>
      right > (placed[at + 1]?.left ?? Infinity) ? { ...bar, besideX: undefined } : bar,
    )
    return { name, bars }
  })
}

function barOf(faults: readonly (FaultSpan & TimeSpan)[], shortest: string): RowBar {
  const startMs = Math.min(...faults.map((fault) => fault.startMs))
  const endMs = Math.max(...faults.map((fault) => fault.endMs))
  return {
    span: { startMs, endMs },
    class: startMs === endMs ? 'fault instant' : 'fault',
    labels: [faults.map(({ label, detail = label }) => detail).join('; '), shortest],
  }
}

/**
 * A label that does not fit into its bar is placed to the right of the bar, or to its left if the chart ends
 * there.
 */
function withLabel(bar: RowBar, scale: TimeScale) {
  const { x, width } = extentOf(scale, bar.span)
  const length = (bar.labels.at(-1)?.length ?? 0) * characterWidth
  if (length + labelPadding < width) return { bar, left: x, right: x + width }
  const besideX = x + width + gap + length < scale.width ? x + width + gap : Math.max(0, x - gap - length)
  return {
    bar: { ...bar, besideX },
    left: Math.min(x, besideX),
    right: Math.max(x + width, besideX + length + gap),
  }
}

function phaseBar(subject: string): (phase: TimeSpan & { readonly name: string }, index: number) => RowBar {
  return (span, index) => {
    const text = `${span.name} ${describeDuration(span.endMs - span.startMs)}`
    return { span, class: `phase-${index}`, labels: [`${subject}: ${text}`, text, span.name] }
  }
}
