/** What the layers of the chart share: the scale from time to pixels, and a labelled bar. */
import type { VNode } from 'preact'
import type { TimeSpan } from '../trace.ts'
import type { PlayerState } from './player-state.ts'

export interface TimeScale {
  readonly width: number
  x(atMs: number): number
  /** Whether any part of a span is in view. */
  shows(startMs: number, endMs?: number): boolean
}

export interface LayerProps {
  readonly player: PlayerState
  readonly scale: TimeScale
}

/** The width of a character in the chart's monospaced font. */
export const characterWidth = 6.4

/** The space that a label needs in a bar, in addition to its own length. */
export const labelPadding = 16

export function scaleOf(view: TimeSpan, width: number): TimeScale {
  return {
    width,
    x: (atMs) => ((atMs - view.startMs) / (view.endMs - view.startMs)) * width,
    shows: (startMs, endMs = startMs) => startMs <= view.endMs && endMs >= view.startMs,
  }
}

/** The visible part of a span, in pixels. */
export function extentOf(
  scale: TimeScale,
  { startMs, endMs }: TimeSpan,
): { readonly x: number; readonly width: number } {
  const x = Math.max(0, scale.x(startMs))
  return { x, width: Math.max(1.5, Math.min(scale.width, scale.x(endMs)) - x) }
}

/** Shows the first of `labels` that fits. The tooltip always shows the first label. */
export function Bar(props: {
  readonly scale: TimeScale
  readonly span: TimeSpan
  readonly y: number
  readonly height: number
  readonly class: string
  readonly labels: readonly string[]
  /** The x positions that the label must not cover, in ascending order. */
  readonly obstacles?: readonly number[]
  /** Where the last of `labels` begins if none fits into the bar. */
  readonly besideX?: number | undefined
  readonly onClick?: () => void
}): VNode | null {
  const { scale, span, y, height, labels } = props
  if (!scale.shows(span.startMs, span.endMs)) return null
  const { x, width } = extentOf(scale, span)
  const edges = [x, ...(props.obstacles ?? []).filter((each) => each > x && each < x + width), x + width]
  const placeOf = (text: string) =>
    edges.find((edge, at) => edge + text.length * characterWidth + labelPadding < (edges[at + 1] ?? 0))
  const label = height > 10 && labels.find((text) => placeOf(text) !== undefined)
  return (
    <g class={`bar ${props.class}`} onClick={props.onClick}>
      <title>{labels[0]}</title>
      <rect x={x} y={y - height / 2} width={width} height={height} rx={3} />
      {label && (
        <text x={(placeOf(label) ?? x) + 10} y={y}>
          {label}
        </text>
      )}
      {!label && props.besideX !== undefined && (
        <text x={props.besideX} y={y}>
          {labels.at(-1)}
        </text>
      )}
    </g>
  )
}
