/** One step of a scene: what happened in this run, what it means, and where its code is. */
import type { VNode } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { GuideCard } from '../../../../cluster/dashboard/browser/guide-card.tsx'
import { useKeys } from '../../../../lib/trace/browser/keys.ts'
import type { RunControls } from '../run-controls.ts'

export interface SceneProps {
  readonly run: RunControls
  readonly onEnd: (isFinished: boolean) => void
}

export interface SceneStep {
  /** The id of the panel that the step is about. */
  readonly about: string
  readonly title: string
  /** What has happened in this run. */
  readonly fact?: string | undefined
  readonly explanation: string
  readonly code?: string
  /** A path in the repository. */
  readonly source?: string
  readonly button: string
  /** The button does nothing until the cluster has got further. */
  readonly isWaiting?: boolean
}

export function SceneCard(props: {
  readonly step: SceneStep
  readonly index: number
  readonly count: number
  readonly onNext: () => void
  readonly onEnd: SceneProps['onEnd']
}): VNode {
  const { step, index, count, onEnd } = props
  const button = useRef<HTMLButtonElement>(null)
  useLayoutEffect(() => button.current?.focus({ preventScroll: true }), [])
  useKeys({ Escape: () => onEnd(false) })
  const next = (): void => {
    if (step.isWaiting) return
    if (index === count - 1) onEnd(true)
    else props.onNext()
  }
  // A disabled button would lose the keyboard's focus.
  const buttons = (
    <>
      <button class="quiet" onClick={() => onEnd(false)}>
        Leave
      </button>
      <button ref={button} class="primary" aria-disabled={step.isWaiting === true} onClick={next}>
        {step.isWaiting ? 'Waiting…' : step.button}
      </button>
    </>
  )
  return (
    <GuideCard
      label="Scene"
      index={index}
      count={count}
      about={step.about}
      title={step.title}
      buttons={buttons}
    >
      <div class="scene-text">
        {step.fact && <p class="fact">{step.fact}</p>}
        <p>{step.explanation}</p>
        {step.code && (
          <pre class="yaml" tabIndex={0}>
            <code>{step.code}</code>
          </pre>
        )}
        {step.source && (
          <p class="hint">
            Source: <code class="source">{step.source}</code>
          </p>
        )}
      </div>
    </GuideCard>
  )
}
