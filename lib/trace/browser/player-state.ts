/** The player's position and view, and everything that it derives from a trace. */
import { useEffect, useMemo, useState } from 'preact/hooks'
import { isDefined } from '../../platform/narrowing.ts'
import { type Arrow, arrowsOf } from '../arrows.ts'
import { type Period, periodsOf } from '../beliefs.ts'
import { type TracedFailover, failoversOf } from '../failovers.ts'
import { type Loss, lossesOf } from '../losses.ts'
import { type TracedChange, changesIn } from '../objects.ts'
import { type LinearizationPoint, pointsOf } from '../points.ts'
import { type TraceStep, traceStepsOf } from '../steps.ts'
import { type FaultSpan, faultsOf, isWithinSpan, type TimeSpan, type Trace } from '../trace.ts'
import { following, type LaneLayout, laneLayoutOf, padded, spanOf, zoomed } from '../view.ts'
import type { KeyBindings } from './keys.ts'

export interface Scene {
  readonly trace: Trace
  readonly allSteps: readonly TraceStep[]
  readonly arrows: readonly Arrow[]
  readonly periods: ReadonlyMap<string, readonly Period[]>
  readonly faults: readonly FaultSpan[]
  readonly failovers: readonly TracedFailover[]
  readonly points: readonly LinearizationPoint[]
  readonly losses: readonly Loss[]
  readonly lost: ReadonlySet<number>
  /** The writes that each diverged replica lacks, and the ids of all of them. */
  readonly lacks: readonly { readonly replica: string; readonly losses: readonly Loss[] }[]
  readonly diverged: ReadonlySet<number>
  readonly changes: readonly TracedChange[]
  readonly layout: LaneLayout
  /** The period that the trace covers. */
  readonly known: TimeSpan
}

export interface PlayerState extends Scene {
  /** `allSteps` without the routine ones, unless `isDetailed`. */
  readonly steps: readonly TraceStep[]
  /** Undefined while the player follows the present, or shows the whole of a run without a violation. */
  readonly step: TraceStep | undefined
  /**
   * The position of `step` in `steps`. If `steps` lacks it, this is halfway between the positions of its
   * neighbours.
   */
  readonly index: number
  readonly view: TimeSpan
  /** Whether the user has neither selected a step nor moved the view. */
  readonly isFollowing: boolean
  readonly isDetailed: boolean
  readonly isPlaying: boolean
  /** Without a `view`, the current view moves to follow the step. */
  select(step: TraceStep | undefined, view?: TimeSpan): void
  move(direction: 1 | -1): void
  open(failover: TracedFailover): void
  show(view: TimeSpan): void
  zoom(factor: number, atMs?: number): void
  setDetailed(isDetailed: boolean): void
  setPlaying(isPlaying: boolean): void
}

const liveSpanMs = 45_000
const playMs = 1_800

/** A run opens at its first violation. With `nowMs`, the trace is that of a running cluster. */
export function usePlayer(trace: Trace, nowMs?: number): PlayerState {
  const scene = useScene(trace, nowMs)
  const [isDetailed, setDetailed] = useState(false)
  const [isPlaying, setPlaying] = useState(false)
  const steps = useMemo(
    () => scene.allSteps.filter(({ isRoutine }) => isDetailed || !isRoutine),
    [scene.allSteps, isDetailed],
  )
  const [position, setPosition] = useState((): { readonly step?: TraceStep; readonly view?: TimeSpan } => {
    const step = steps.find(({ finding }) => finding === 0)
    if (step) return { step, view: findingView(scene, step) }
    return hasPods(scene) ? { step: steps[0] } : {}
  })
  const whole = padded(scene.known, 0.01)
  const view =
    position.view ??
    (nowMs === undefined ? whole : { startMs: Math.max(0, nowMs - liveSpanMs), endMs: nowMs })
  const index = position.step
    ? indexOf(steps, position.step)
    : nowMs === undefined
      ? -0.5
      : steps.length - 0.5
  const step = steps[index] ?? position.step
  const select: PlayerState['select'] = (next, given) => {
    if (next === undefined || given) return setPosition({ step: next, view: given })
    // The lines of a log come in bursts, and zooming in on one would hide the faults around it.
    if (hasPods(scene) && isWithinSpan(view, next.atMs)) return setPosition({ step: next, view })
    const isFinding = next.finding !== undefined
    setPosition({
      step: next,
      view: isFinding ? findingView(scene, next) : following(view, next.atMs, timesOf(scene, next), steps),
    })
  }
  const move: PlayerState['move'] = (direction) => {
    const next = steps[direction > 0 ? Math.floor(index + 1) : Math.ceil(index - 1)]
    if (next) select(next)
    else setPlaying(false)
  }
  useEffect(() => {
    const timer = isPlaying ? window.setTimeout(() => move(1), playMs) : undefined
    return () => window.clearTimeout(timer)
  }, [isPlaying, position])
  const show = (next: TimeSpan) => setPosition({ step, view: next })
  const centreMs = step && isWithinSpan(view, step.atMs) ? step.atMs : (view.startMs + view.endMs) / 2
  return {
    ...scene,
    ...{ steps, step, index, view, isDetailed, isPlaying, select, move, show, setDetailed, setPlaying },
    isFollowing: position.view === undefined,
    open: ({ firstStepMs, endMs }) =>
      select(
        steps.find(({ atMs }) => atMs >= firstStepMs),
        padded({ startMs: firstStepMs, endMs }),
      ),
    zoom: (factor, atMs = centreMs) => show(zoomed(view, factor, atMs, whole)),
  }
}

export function playerKeys(player: PlayerState): KeyBindings {
  return {
    ArrowLeft: () => player.move(-1),
    ArrowRight: () => player.move(1),
    '+': () => player.zoom(0.5),
    '=': () => player.zoom(0.5),
    '-': () => player.zoom(2),
    0: () => player.zoom(Infinity),
  }
}

/** In a running cluster the operations change four times a second, and the events only in an election. */
function useScene(trace: Trace, nowMs: number | undefined): Scene {
  const ofEvents = useMemo(
    () => ({
      allSteps: traceStepsOf(trace),
      arrows: arrowsOf(trace),
      periods: periodsOf(trace.events),
      faults: faultsOf(trace),
      changes: changesIn(trace.events),
    }),
    [trace.events],
  )
  return useMemo(() => {
    const times = [...ofEvents.allSteps, ...trace.events]
      .map(({ atMs }) => atMs)
      .concat(nowMs ?? [], trace.complete?.endMs ?? [])
    for (const { callMs, returnMs = callMs } of trace.calls) times.push(callMs, returnMs)
    const lost = trace.findings.flatMap((finding) => finding.lost ?? [])
    const lacking = trace.findings.flatMap((finding) => Object.entries(finding.lacking ?? {}))
    return {
      ...ofEvents,
      lacks: lacking.map(([replica, ids]) => ({ replica, losses: lossesOf(trace.calls, ids) })),
      diverged: new Set(lacking.flatMap(([, ids]) => ids)),
      lost: new Set(lost),
      losses: lossesOf(trace.calls, lost),
      trace,
      failovers: failoversOf(trace),
      points: pointsOf(trace),
      layout: laneLayoutOf(trace),
      known: spanOf(times),
    }
  }, [trace, nowMs])
}

/** Steps are derived again when a running cluster records more. */
function indexOf(steps: readonly TraceStep[], step: TraceStep): number {
  if (steps.includes(step)) return steps.indexOf(step)
  const index = steps.findIndex(({ atMs, text }) => atMs === step.atMs && text === step.text)
  return index >= 0 ? index : steps.findLastIndex(({ atMs }) => atMs <= step.atMs) + 0.5
}

/** The times to keep in view with a step: the ends of its messages, or the start of its operation. */
function timesOf({ arrows, trace }: Scene, { event, call = -1 }: TraceStep): readonly number[] {
  const own = arrows.filter(({ sender, receiver }) => event && (sender === event || receiver === event))
  const ends = own.flatMap(({ sender, receiver }) =>
    receiver && receiver.atMs - sender.atMs < 100 ? [sender.atMs, receiver.atMs] : [],
  )
  return ends.concat(trace.calls[call]?.callMs ?? [])
}

function hasPods({ layout }: Scene): boolean {
  return layout.lanes.some(({ kind }) => kind === 'pod')
}

/** A violation with its operations, or else with the steps that led to it. */
function findingView(scene: Scene, { atMs, finding = 0 }: TraceStep): TimeSpan {
  const { trace, allSteps, changes, known } = scene
  const { lost, lacking, objects = [], calls: own = [] } = trace.findings[finding] ?? {}
  const involved = changes.filter(({ process }) => objects.includes(process)).slice(-30)
  if (involved.length > 1) return padded(spanOf(involved.map((change) => change.atMs)))
  if (lost || lacking || (hasPods(scene) && own.length === 0)) return padded(known, 0.01)
  const recent = allSteps
    .filter((step) => !step.isRoutine && step.atMs <= atMs)
    .slice(-6)
    .map(({ call }) => call)
    .filter(isDefined)
  const calls = [...own, ...recent].map((id) => trace.calls[id]?.callMs).filter(isDefined)
  const leadUp = allSteps.filter((step) => !step.isRoutine && step.atMs <= atMs).slice(-14)
  return calls.length > 0
    ? padded(spanOf([atMs, ...calls]), 0.2)
    : padded(spanOf(leadUp.map((step) => step.atMs)))
}
