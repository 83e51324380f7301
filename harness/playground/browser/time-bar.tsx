/** The control of time: pause, speed, single messages, and going back. */
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { StatusBadge } from '../../../cluster/dashboard/browser/parts.tsx'
import type { KeyBindings } from '../../../lib/trace/browser/keys.ts'
import { moment } from '../../../lib/trace/wording.ts'
import { runUsMax } from '../script.ts'
import type { RunControls } from './run-controls.ts'

const speeds = [
  { speed: 0.01, label: '1/100', title: 'A hundred times slower: slow enough to watch an election' },
  { speed: 0.1, label: '1/10', title: 'Ten times slower' },
  { speed: 1, label: '1×', title: 'Real time' },
  { speed: 10, label: '10×', title: 'Ten times faster' },
]

export const timeKeyExplanations = [
  ['Space', 'Pause time, or let it run'],
  ['n', 'Step to the next Raft message'],
  ['u', 'Go back to just before the last action'],
] as const

export function timeKeys(run: RunControls): KeyBindings {
  return { ' ': () => run.setPaused(!run.isPaused), n: () => run.step('message'), u: () => undo(run) }
}

export function TimeBar(props: {
  readonly run: RunControls
  /** The past moment that the panels show, if any. */
  readonly shownMs: number | undefined
  readonly goLive: () => void
}): VNode {
  const { run, shownMs, goLive } = props
  const { position } = run.state
  const live = (act: () => unknown) => () => {
    goLive()
    act()
  }
  return (
    <div id="time" role="group" aria-label="Time">
      <button
        class={`play ${run.isPaused ? 'primary' : ''}`}
        title="Space"
        onClick={live(() => run.setPaused(!run.isPaused))}
      >
        {run.isPaused ? 'Run time' : 'Pause time'}
      </button>
      <button
        title="Run until a member receives a Raft message (n)"
        onClick={live(() => run.step('message'))}
      >
        Next message
      </button>
      <div class="segments" role="group" aria-label="Speed">
        {speeds.map(({ speed, label, title }) => (
          <button title={title} aria-pressed={speed === run.speed} onClick={() => run.setSpeed(speed)}>
            {label}
          </button>
        ))}
      </div>
      <Slider run={run} goLive={goLive} />
      {shownMs === undefined ? (
        <button
          title="Go back to just before the last action (u)"
          disabled={position.actionCount === 0}
          onClick={() => undo(run)}
        >
          Undo
        </button>
      ) : (
        <button onClick={live(() => run.goTo(shownMs * 1000))}>Continue from {moment(shownMs, 3)}</button>
      )}
      <Remark run={run} />
    </div>
  )
}

function undo(run: RunControls): void {
  const { actions, position } = run.state
  const last = actions[position.actionCount - 1]
  if (last) run.goTo(last.atUs - 1)
}

function Slider({ run, goLive }: { readonly run: RunControls; readonly goLive: () => void }): VNode {
  const { position, furthestUs, seeking, actions } = run.state
  // While the visitor drags, neither the thumb nor the scale may move with the time.
  const [dragged, setDragged] = useState<{ readonly atUs: number; readonly endUs: number }>()
  const atUs = dragged?.atUs ?? seeking?.untilUs ?? position.atUs
  const endUs = dragged?.endUs ?? Math.max(furthestUs, atUs)
  const goTo = (untilUs: number): void => {
    setDragged(undefined)
    goLive()
    run.goTo(Math.min(untilUs, endUs))
  }
  const onKeyDown = (event: KeyboardEvent): void => {
    const direction = { ArrowLeft: -1, ArrowRight: 1 }[event.key]
    if (direction === undefined) return
    // The player has its own use for these keys.
    event.stopPropagation()
    event.preventDefault()
    goTo(atUs + direction * 1_000_000)
  }
  return (
    <>
      <div class="track">
        <input
          type="range"
          aria-label="Go back in time"
          aria-valuetext={moment(atUs / 1000, 1)}
          title="Drag to go back in time"
          max={endUs}
          value={atUs}
          onInput={(event) => setDragged({ atUs: event.currentTarget.valueAsNumber, endUs })}
          onChange={(event) => goTo(event.currentTarget.valueAsNumber)}
          onKeyDown={onKeyDown}
        />
        {actions
          .filter((action) => action.atUs <= endUs)
          .map((action) => (
            <i style={{ left: `${(100 * action.atUs) / endUs}%` }} />
          ))}
      </div>
      <time id="now">{moment(atUs / 1000, run.isPaused || run.speed < 1 ? 4 : 1)}</time>
    </>
  )
}

function Remark({ run }: { readonly run: RunControls }): VNode | null {
  const { seeking, position, view, actions, furthestUs } = run.state
  const say = (tone: 'plain' | 'bad', text: string): VNode => (
    <p id="remark" role="status">
      <StatusBadge tone={tone} text={text} />
    </p>
  )
  if (seeking)
    return say(
      'plain',
      `Replaying the run up to ${moment(seeking.untilUs / 1000, 1)}: now at ${moment(seeking.atUs / 1000, 0)}…`,
    )
  if (position.failure) return say('bad', `${position.failure} Go back, or start a new cluster.`)
  if (position.atUs >= runUsMax)
    return say('bad', 'A run ends after two hours. Go back, or start a new cluster.')
  if (view.message) return say('plain', view.message)
  const next = actions[position.actionCount]
  if (next && next.atUs <= furthestUs)
    return say(
      'plain',
      'You are in the past. What came next will happen again, unless you do something else now.',
    )
  return null
}
