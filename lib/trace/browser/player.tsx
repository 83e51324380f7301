/** The player: its controls, the sentence of the current step, the chart, and each member's state. */
import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { describeFailover, takeoverMsOf } from '../failovers.ts'
import type { TraceStep } from '../steps.ts'
import { isWithinSpan } from '../trace.ts'
import { describeDuration, moment } from '../wording.ts'
import { Chart } from './chart.tsx'
import { Members } from './members.tsx'
import { ObjectChangesPanel } from './objects.tsx'
import { Order } from './order.tsx'
import type { PlayerState } from './player-state.ts'
import { Pods } from './pods.tsx'

interface Props {
  readonly player: PlayerState
}

/** The steps listed on each side of the current one. The list follows that step, so all can be reached. */
const listedMax = 400

export function TracePlayer({ player }: Props): VNode {
  const { step } = player
  // The lanes of several machines fill the window, so the list goes beside them.
  const isTall = player.trace.groups.length > 1
  return (
    <div class={`player ${step ? 'stepping' : ''}`}>
      <Failovers player={player} />
      <Controls player={player} />
      <div class="stage">
        <Chart player={player} />
        {step && !isTall && <Steps player={player} />}
      </div>
      {step && (
        <aside>
          <ObjectChangesPanel player={player} step={step} />
          <Members trace={player.trace} step={step} />
          <Order player={player} />
          <Pods trace={player.trace} step={step} />
          {isTall && <Steps player={player} />}
        </aside>
      )}
    </div>
  )
}

function Failovers({ player }: Props): VNode | null {
  const { failovers, step } = player
  if (failovers.length === 0) return null
  return (
    <nav class="failovers" aria-label="Failovers, newest first">
      <span class="hint">
        Failovers,
        <br />
        newest first
      </span>
      {failovers.toReversed().map((failover) => {
        const { subject, from, to, startMs, endMs, firstStepMs, phases } = failover
        return (
          <button
            title={describeFailover(failover)}
            aria-pressed={step !== undefined && isWithinSpan({ startMs: firstStepMs, endMs }, step.atMs)}
            onClick={() => player.open(failover)}
          >
            {subject.replace(/^kube-/, '')}{' '}
            <b class="name">
              {from} → {to}
            </b>{' '}
            in {describeDuration(takeoverMsOf(failover))} <time>at {moment(startMs, 1)}</time>
            <span class="split">
              {phases.map((phase, index) => (
                <i class={`phase-${index}`} style={{ flexGrow: 1000 * (phase.endMs - phase.startMs) }} />
              ))}
            </span>
          </button>
        )
      })}
    </nav>
  )
}

function Controls({ player }: Props): VNode {
  const { step, steps, index, isPlaying } = player
  return (
    <div class="controls">
      <div class="buttons">
        <button
          aria-label="Previous step"
          title="Previous step (←)"
          disabled={index <= 0}
          onClick={() => player.move(-1)}
        >
          ←
        </button>
        <button
          class="play"
          disabled={index >= steps.length - 1}
          onClick={() => player.setPlaying(!isPlaying)}
        >
          {isPlaying ? 'Stop' : 'Play'}
        </button>
        <button
          aria-label="Next step"
          title="Next step (→)"
          disabled={index >= steps.length - 1}
          onClick={() => player.move(1)}
        >
          →
        </button>
      </div>
      <p class={`sentence ${step?.tone ?? 'plain'}`} aria-live="polite">
        {step ? (
          <Text step={step} />
        ) : (
          <span class="hint">Select a failover or a dot, and step with ← and →.</span>
        )}
      </p>
      <div class="buttons">
        <button aria-label="Zoom out" title="Zoom out (-)" onClick={() => player.zoom(3)}>
          −
        </button>
        <button
          aria-label="Zoom in"
          title="Zoom in (+, or Ctrl and the wheel)"
          onClick={() => player.zoom(1 / 3)}
        >
          +
        </button>
        <button title="Show everything (0)" onClick={() => player.zoom(Infinity)}>
          Fit
        </button>
      </div>
    </div>
  )
}

/** The lines after the first are details. */
export function Text({ step }: { readonly step: TraceStep }): VNode {
  const [sentence, ...details] = step.text.split('\n')
  return (
    <span>
      {sentence}
      {details.map((line) => (
        <small class="detail">{` ${line}`}</small>
      ))}
    </span>
  )
}

function Steps({ player }: Props): VNode {
  const { steps, allSteps, isDetailed } = player
  const list = useRef<HTMLOListElement>(null)
  const index = Math.floor(player.index)
  const [query, setQuery] = useState('')
  const first = Math.max(0, index - listedMax)
  const matches = query
    ? allSteps.filter(({ text }) => text.toLowerCase().includes(query.toLowerCase()))
    : undefined
  const shown = matches?.slice(0, 2 * listedMax) ?? steps.slice(first, index + listedMax)
  // The steps that cause a lost write come after that write, whereas the causes of any other violation come
  // before it.
  const lead = player.lost.size > 0 ? 0.2 : 0.7
  useLayoutEffect(() => {
    const row = !matches && list.current?.children[index - first]
    if (row instanceof HTMLElement)
      list.current?.scrollTo(0, row.offsetTop - lead * list.current.clientHeight)
  }, [index, steps, query])
  const routine = allSteps.filter(({ isRoutine }) => isRoutine).length
  return (
    <section class="steps" aria-label="Steps">
      <header>
        <h3>
          {matches ? `${shown.length} of ${matches.length} matches` : `Step ${index + 1} of ${steps.length}`}
        </h3>
        <input
          type="search"
          aria-label="Search all steps"
          placeholder="Search all steps"
          onInput={(event) => setQuery(event.currentTarget.value)}
        />
        {routine > 0 && (
          <label class="hint">
            <input type="checkbox" checked={isDetailed} onChange={() => player.setDetailed(!isDetailed)} />{' '}
            Include {routine.toLocaleString('en')} routine steps
          </label>
        )}
      </header>
      <ol ref={list}>
        {shown.map((step, at) => (
          <li
            class={`${step.tone} of-${step.event?.type ?? 'run'} ${!matches && first + at > index && player.arrows.length > 0 ? 'ahead' : ''}`}
            aria-current={step === player.step}
            onClick={() => player.select(step)}
          >
            <time>{moment(step.atMs)}</time> <Text step={step} />
          </li>
        ))}
      </ol>
    </section>
  )
}
