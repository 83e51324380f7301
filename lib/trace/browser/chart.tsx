/** The chart: one time axis for faults, failovers, lanes and latencies. It pans and zooms. */
import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { isDefined } from '../../platform/narrowing.ts'
import { isWithinSpan, type TimeSpan } from '../trace.ts'
import { type Lane, padded, ticksOf } from '../view.ts'
import { describeDuration, moment } from '../wording.ts'
import { callKinds, CallsLayer, LatenciesLayer, latencyHeight, LatencyLabels } from './calls.tsx'
import { Arrows, Dots, Periods } from './lanes.tsx'
import type { PlayerState } from './player-state.ts'
import { RowOfBars, rowsOf } from './rows.tsx'
import { characterWidth, extentOf, type LayerProps, scaleOf } from './scale.tsx'

const axisHeight = 18
const rowHeight = 18
const changeKeys = { plain: 'change', warn: 'change that the suspect had not seen', bad: 'suspect write' }
/** The share of the width that the names of lanes may take. */
const gutterShareMax = 0.25

export function Chart({ player }: { readonly player: PlayerState }): VNode {
  const { layout, trace, view, step } = player
  const box = useRef<HTMLDivElement>(null)
  const [width, setWidth] = useState(0)
  useLayoutEffect(() => {
    const measure = () => setWidth(box.current?.clientWidth ?? 0)
    const observer = new ResizeObserver(measure)
    if (box.current) observer.observe(box.current)
    measure()
    return () => observer.disconnect()
  }, [])
  useLayoutEffect(() => hideOverprinted(box.current))
  const names = [
    ...layout.lanes.map((lane) => labelOf(lane)),
    ...player.faults.map(({ kind }) => kind).filter(isDefined),
  ]
  const nameLength = names.reduce((most, { length }) => Math.max(most, length), 8)
  const gutter =
    12 + characterWidth * Math.min(nameLength, Math.floor((gutterShareMax * width) / characterWidth))
  const scale = scaleOf(view, Math.max(1, width - gutter))
  const layer = { player, scale }
  const rows = rowsOf(layer)
  const lanesTop = axisHeight + rowHeight * rows.length
  const plotTop = lanesTop + layout.height
  const height = plotTop + (trace.calls.length > 0 ? latencyHeight : 0)
  const gestures = useGestures(layer, gutter)
  return (
    <div class="chart" ref={box}>
      {width > 0 && (
        <svg width={width} height={height} role="img" aria-label="Timeline" {...gestures}>
          {rows.map(({ name }, index) => (
            <text class="label" x={gutter - 8} y={axisHeight + rowHeight * (index + 0.5)}>
              {name}
            </text>
          ))}
          <g transform={`translate(0 ${lanesTop})`}>
            <LaneLabels {...layer} gutter={gutter} />
          </g>
          {trace.calls.length > 0 && (
            <g transform={`translate(${gutter - 8} ${plotTop})`}>
              <LatencyLabels />
            </g>
          )}
          <svg x={gutter} width={scale.width} height={height}>
            <Background {...layer} height={height} />
            {rows.map((row, index) => (
              <RowOfBars row={row} scale={scale} y={axisHeight + rowHeight * (index + 0.5)} />
            ))}
            {step && scale.shows(step.atMs) && (
              <path class={`now ${step.tone}`} d={`M${scale.x(step.atMs)} ${axisHeight}V${height}`} />
            )}
            <g transform={`translate(0 ${lanesTop})`}>
              <Periods {...layer} />
              <Arrows {...layer} />
              <Dots {...layer} />
              <CallsLayer {...layer} />
            </g>
            <g transform={`translate(0 ${plotTop})`}>
              {trace.calls.length > 0 && <LatenciesLayer {...layer} />}
            </g>
          </svg>
        </svg>
      )}
      <Overview player={player} gutter={gutter} width={scale.width} />
      <Legend {...layer} />
    </div>
  )
}

/** The labels that are kept where two overlap, the most important first. */
const labelRanks = ['.label, .fault text, .loss text', '.note.current', '.note', 'text']

/** Only the browser knows the size of a text in the viewer's font, so overlaps are resolved after layout. */
function hideOverprinted(chart: Element | null): void {
  const texts = new Set(
    labelRanks.flatMap((selector) => [...(chart?.querySelectorAll<SVGElement>(selector) ?? [])]),
  )
  for (const text of texts) text.style.display = ''
  const kept: DOMRect[] = []
  const isFree = ({ left, right, top, bottom }: DOMRect): boolean =>
    // The box of a text is higher than its letters.
    kept.every(
      (box) => box.right <= left || right <= box.left || box.bottom - 2 <= top || bottom - 2 <= box.top,
    )
  for (const [text, box] of Array.from(texts, (each) => [each, each.getBoundingClientRect()] as const))
    if (isFree(box)) kept.push(box)
    else text.style.display = 'none'
}

/**
 * The label of a lane. An object's namespace is left out, and a name that is too long is shortened in the
 * middle.
 */
function labelOf({ name, kind }: Pick<Lane, 'name' | 'kind'>, lengthMax = Infinity): string {
  const text = kind === 'object' ? name.replace(/ .*\//, ' ') : name
  const half = Math.floor((lengthMax - 1) / 2)
  return text.length > lengthMax ? `${text.slice(0, half)}…${text.slice(-half)}` : text
}

function LaneLabels({ player, scale, gutter }: LayerProps & { readonly gutter: number }): VNode {
  return (
    <>
      {player.layout.lanes.map(({ name, kind, group, y, height }) => (
        <g>
          <title>{name}</title>
          {group !== undefined && (
            <path class="rule" d={`M0 ${y - height / 2 - 4}h${gutter + scale.width}`} />
          )}
          {group && (
            <text class="label machine" transform={`translate(8 ${y - height / 2 + 2}) rotate(-90)`}>
              {group}
            </text>
          )}
          <text class={`label of-${kind}`} x={gutter - 8} y={y}>
            {labelOf({ name, kind }, Math.round((gutter - 12) / characterWidth))}
          </text>
        </g>
      ))}
    </>
  )
}

function Background({ player, scale, height }: LayerProps & { readonly height: number }): VNode {
  const { times, digits } = ticksOf(player.view, Math.max(2, scale.width / 110))
  return (
    <>
      <pattern id="absent" width="7" height="7" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
        <rect width="2" height="7" />
      </pattern>
      <g class="bands">
        {player.faults.map(
          ({ startMs, endMs = player.known.endMs }) =>
            scale.shows(startMs, endMs) && (
              <rect {...extentOf(scale, { startMs, endMs })} y={axisHeight} height={height} />
            ),
        )}
      </g>
      {times.map((atMs) => {
        const x = scale.x(atMs)
        const text = moment(atMs, digits)
        return (
          <g class="tick">
            <path class="rule" d={`M${x} 2V${height}`} />
            {x + 4 + text.length * characterWidth < scale.width && (
              <text x={x + 4} y={8}>
                {text}
              </text>
            )}
          </g>
        )
      })}
    </>
  )
}

/** The whole trace in one strip, with the view as a window that can be dragged. */
function Overview(props: {
  readonly player: PlayerState
  readonly gutter: number
  readonly width: number
}): VNode {
  const { player, gutter, width } = props
  const { view, known } = player
  const whole = padded(known, 0.01)
  const scale = scaleOf(whole, width)
  const marks = (times: readonly number[]) => times.map((atMs) => `M${scale.x(atMs)} 2v10`).join('')
  const centre = ({ buttons, offsetX }: PointerEvent) => {
    const shiftMs =
      whole.startMs + (offsetX / width) * (whole.endMs - whole.startMs) - (view.startMs + view.endMs) / 2
    if (buttons === 1) player.show({ startMs: view.startMs + shiftMs, endMs: view.endMs + shiftMs })
  }
  return (
    <svg
      class="overview"
      width={width}
      height={14}
      style={{ marginLeft: `${gutter}px` }}
      onPointerDown={centre}
      onPointerMove={centre}
    >
      <title>The whole record. Drag to move the view.</title>
      {player.faults.map(({ startMs, endMs = known.endMs }) => (
        <rect class="faulty" {...extentOf(scale, { startMs, endMs })} height={14} />
      ))}
      <path class="warn" d={marks(player.failovers.map(({ endMs }) => endMs))} />
      <path class="bad" d={marks(player.trace.findings.map(({ atMs }) => atMs))} />
      <rect class="window" {...extentOf(scale, view)} y={1} height={12} rx={2} />
    </svg>
  )
}

function Legend({ player, scale }: LayerProps): VNode {
  const { view, known, trace, arrows, points } = player
  const ends = [Math.max(view.startMs, known.startMs), Math.min(view.endMs, known.endMs)]
  const isPartial = !ends.every((atMs) => isWithinSpan(trace.complete, atMs))
  const hasUnknown = arrows.some(({ fate, sender }) => fate === 'unknown' && scale.shows(sender.atMs))
  return (
    <ul class="legend">
      <li>{describeDuration(view.endMs - view.startMs)} in view</li>
      {arrows.length > 0 && [
        <li>
          <i class="key warn">→</i> election
        </li>,
        <li>
          <i class="key plain">→</i> other message
        </li>,
        <li>
          <i class="key bad">✕</i> never arrived
        </li>,
      ]}
      {hasUnknown && (
        <li>
          <i class="key plain">┄</i> arrival not recorded
        </li>
      )}
      {trace.calls.length > 0 &&
        callKinds
          .filter(
            (kind) =>
              (kind !== 'lost' || player.lost.size > 0) && (kind !== 'diverged' || player.diverged.size > 0),
          )
          .map((kind) => (
            <li>
              <i class={`key call-${kind}`}>■</i> {kind}
            </li>
          ))}
      {player.layout.lanes.some(({ kind }) => kind === 'pod') && (
        <li>
          <i class="key plain">╵</i> log line
        </li>
      )}
      {player.changes.length > 0 &&
        Object.entries(changeKeys).map(([tone, text]) => (
          <li>
            <i class={`key ${tone}`}>○</i> {text}
          </li>
        ))}
      {points.length > 0 && (
        <li>
          <i class="key good">◆</i> linearization point
        </li>
      )}
      {arrows.length > 0 && isPartial && (
        <li>
          Messages outside elections are omitted
          {trace.complete &&
            `, except from ${moment(trace.complete.startMs, 2)} to ${moment(trace.complete.endMs, 2)}`}
          .
        </li>
      )}
    </ul>
  )
}

/** Dragging pans. A pinch, Ctrl with the wheel, and a double click zoom; the wheel alone scrolls the page. */
function useGestures({ player, scale }: LayerProps, gutter: number) {
  const drag = useRef<{ readonly x: number; readonly view: TimeSpan }>(null)
  const { view } = player
  const msPerPixel = (view.endMs - view.startMs) / scale.width
  const timeOf = (event: MouseEvent & { readonly currentTarget: Element }) =>
    view.startMs + (event.clientX - event.currentTarget.getBoundingClientRect().left - gutter) * msPerPixel
  return {
    onPointerDown: (event: PointerEvent) => {
      drag.current = { x: event.clientX, view }
    },
    onPointerLeave: () => {
      drag.current = null
    },
    onPointerMove: ({ buttons, clientX }: PointerEvent) => {
      const from = drag.current
      if (buttons !== 1 || from === null || Math.abs(from.x - clientX) < 4) return
      const shiftMs = (from.x - clientX) * msPerPixel
      player.show({ startMs: from.view.startMs + shiftMs, endMs: from.view.endMs + shiftMs })
    },
    onDblClick: (event: Parameters<typeof timeOf>[0]) => player.zoom(0.25, timeOf(event)),
    onWheel: (event: WheelEvent & { readonly currentTarget: Element }) => {
      if (!event.ctrlKey && !event.metaKey) return
      event.preventDefault()
      player.zoom(Math.exp(Math.max(-50, Math.min(50, event.deltaY)) / 100), timeOf(event))
    },
  }
}
