/**
 * The operations of clients: as bars with their linearization points, and as a plot of latencies. Thousands
 * of them become a few paths, so none has to be left out.
 */
import type { VNode } from 'preact'
import { callStep } from '../steps.ts'
import { type TracedCall, isOnOtherKey, nameOfCall } from '../trace.ts'
import { clipped } from '../wording.ts'
import { Bar, characterWidth, extentOf, type LayerProps } from './scale.tsx'

/** If more operations than this are in view, they have no labels and cannot be selected. */
const barsMax = 400
export const callKinds = ['read', 'write', 'failed', 'unknown', 'diverged', 'lost'] as const
type CallKind = (typeof callKinds)[number]
const decades = [
  [1, '1 ms'],
  [100, '100 ms'],
  [10_000, '10 s'],
] as const
export const latencyHeight = 76

export function CallsLayer({ player, scale }: LayerProps): VNode {
  const { trace, layout, step, known } = player
  const foundMs = trace.findings[step?.finding ?? 0]?.atMs
  const named = new Set([
    ...trace.findings.filter(({ atMs }) => atMs === foundMs).flatMap(({ calls }) => calls),
    trace.linearization?.stuck,
  ])
  const visible: { readonly call: TracedCall; readonly id: number; readonly y: number }[] = []
  trace.calls.forEach((call, id) => {
    const y = layout.callLanes[id]?.y
    if (y !== undefined && scale.shows(call.callMs, call.returnMs ?? known.endMs))
      visible.push({ call, id, y })
  })
  const spanOf = ({ callMs, returnMs = known.endMs }: TracedCall) => ({ startMs: callMs, endMs: returnMs })
  const labelOf = (id: number, lengthMax: number) =>
    `${nameOfCall(trace.calls, id)} ${clipped(trace.calls[id]?.text ?? '', lengthMax)}`
  const isDense = visible.length > barsMax
  const marked = visible.filter(({ id }) => named.has(id) || id === step?.call)
  const strokes = pathsOf(isDense ? visible : [], ({ call, id, y }) => {
    const { x, width } = extentOf(scale, spanOf(call))
    return [kindOf(player, id), `M${Math.round(x)} ${y}h${Math.round(width)}`]
  })
  return (
    <>
      <g class="dense">{strokes}</g>
      {(isDense ? marked : visible).map(({ call, id, y }) => (
        <Bar
          {...{ scale, y, span: spanOf(call), height: call.returnMs === undefined ? 4 : 16 }}
          class={`call call-${kindOf(player, id)} ${named.has(id) ? 'conflict' : isOnOtherKey(trace, call) ? 'unrelated' : ''}`}
          labels={[Infinity, 40, 24, 12]
            .map((length) => labelOf(id, length))
            .concat(nameOfCall(trace.calls, id))}
          onClick={() => player.select(callStep(call, id), player.view)}
        />
      ))}
      {player.losses.map((loss) => (
        <Bar
          {...{ scale, span: loss, y: layout.callLanes[loss.calls[0] ?? -1]?.y ?? 0, height: 20 }}
          class="loss"
          labels={[`${loss.calls.length} of ${loss.acknowledged} lost`, `${loss.calls.length}`]}
        />
      ))}
      {!isDense && <Points player={player} scale={scale} />}
      {marked.map(({ call, id, y }) => {
        const { x, width } = extentOf(scale, spanOf(call))
        const text = labelOf(id, 36)
        const half = (text.length * characterWidth) / 2 + 8
        // Of two marked operations in one lane, the earlier has its label to the left.
        const isFollowed = marked.some((other) => other.y === y && other.call.callMs > call.callMs)
        const isLeft = x > 2 * half && (isFollowed || x + width + 2 * half > scale.width)
        return (
          width < 120 && (
            <text class="note current" x={isLeft ? x - half : x + width + half} y={y}>
              {text}
            </text>
          )
        )
      })}
    </>
  )
}

function Points({ player: { points, layout, trace }, scale }: LayerProps): VNode {
  const placeOf = (call: number, atMs: number) => `${scale.x(atMs)} ${(layout.callLanes[call]?.y ?? 0) + 8}`
  const visible = points.filter(({ atMs }) => scale.shows(atMs))
  const last = points.at(-1)
  const stuck = trace.linearization?.stuck ?? -1
  const stuckMs = trace.calls[stuck]?.returnMs
  return (
    <g class="points">
      <polyline points={visible.map(({ call, atMs }) => placeOf(call, atMs)).join(' ')} />
      {last && stuckMs !== undefined && scale.shows(last.atMs, stuckMs) && (
        <polyline class="refused" points={`${placeOf(last.call, last.atMs)} ${placeOf(stuck, stuckMs)}`} />
      )}
      {visible.map(({ call, atMs, state }) => (
        <path d={`M${placeOf(call, atMs)}m0 -5l5 5l-5 5l-5 -5z`}>
          <title>{`after ${nameOfCall(trace.calls, call)}: ${state}`}</title>
        </path>
      ))}
    </g>
  )
}

export function LatenciesLayer({ player, scale }: LayerProps): VNode {
  const visible = [...player.trace.calls.entries()].filter(
    ([, { callMs, returnMs }]) => returnMs !== undefined && scale.shows(callMs),
  )
  return (
    <g class="latencies">
      {decades.map(([ms]) => (
        <path class="rule" d={`M0 ${yOf(ms)}H${scale.width}`} />
      ))}
      {pathsOf(visible, ([id, call]) => [
        kindOf(player, id),
        `M${Math.round(scale.x(call.callMs))} ${yOf((call.returnMs ?? 0) - call.callMs)}h0`,
      ])}
      <text class="tick" x={4} y={16}>
        latency
      </text>
    </g>
  )
}

export function LatencyLabels(): VNode {
  return (
    <>
      {decades.map(([ms, text]) => (
        <text class="label" y={yOf(ms)}>
          {text}
        </text>
      ))}
    </>
  )
}

/** Logarithmic, from 0.1 ms to 30 s. */
function yOf(latencyMs: number): number {
  return Math.round(latencyHeight - 3 - 13 * (Math.log10(Math.min(30_000, Math.max(0.1, latencyMs))) + 1))
}

/** One path for each kind of operation. Those that fall on the same pixels are drawn once. */
function pathsOf<T>(items: readonly T[], draw: (item: T) => readonly [CallKind, string]): readonly VNode[] {
  const segments = new Map(callKinds.map((kind) => [kind, new Set<string>()]))
  for (const [kind, segment] of items.map(draw)) segments.get(kind)?.add(segment)
  return [...segments].map(([kind, own]) => <path class={`call-${kind}`} d={[...own].join('')} />)
}

function kindOf({ trace, lost, diverged }: LayerProps['player'], id: number): CallKind {
  if (lost.has(id)) return 'lost'
  if (diverged.has(id)) return 'diverged'
  const { outcome = 'unknown', isWrite } = trace.calls[id] ?? {}
  return outcome === 'ok' ? (isWrite === false ? 'read' : 'write') : outcome
}
