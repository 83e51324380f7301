/** Hooks for the dialogs: one asks the worker a question, and one sends an action and shows its outcome. */
import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { StatusBadge } from '../../../cluster/dashboard/browser/parts.tsx'
import type { Phrase } from '../../../cluster/dashboard/phrases.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { VisitorAction } from '../script.ts'
import type { WorkerClient } from '../worker-client.ts'
import type { RunControls } from './run-controls.ts'

/** Asks again after each second of virtual time, and after each step of a paused run. */
export function useAnswer<T>(
  run: RunControls,
  ask: (client: WorkerClient) => Promise<T>,
  subject = '',
): T | undefined {
  const { client, position } = run.state
  const [answer, setAnswer] = useState<T>()
  const time = run.isPaused ? position.atUs : Math.floor(position.atUs / 1_000_000 / run.speed)
  useEffect(() => {
    // A worker that fails is reported by the run.
    ask(client).then(setAnswer, () => {})
  }, [client, time, subject])
  return answer
}

export interface SentAction {
  send(action: VisitorAction): void
  /** Undefined before the first action, and while one is in flight. */
  readonly outcome: Phrase | undefined
  readonly isInFlight: boolean
}

export function useAction(run: RunControls): SentAction {
  const [sent, setSent] = useState<{ readonly index?: number | undefined; readonly refusal?: Phrase }>()
  const outcome = sent?.index === undefined ? sent?.refusal : run.state.view.outcomes.get(sent.index)
  return {
    outcome,
    isInFlight: sent !== undefined && outcome === undefined,
    send: (action) => {
      setSent({})
      run.act(action).then(
        (index) => setSent({ index }),
        (error: unknown) => setSent({ refusal: { tone: 'bad', text: messageOf(error) } }),
      )
    },
  }
}

export function Outcome({ run, sent }: { readonly run: RunControls; readonly sent: SentAction }): VNode {
  const { outcome, isInFlight } = sent
  return (
    <p class="outcome" role="status">
      {outcome && <StatusBadge tone={outcome.tone === 'bad' ? 'bad' : 'good'} text={outcome.text} />}
      {isInFlight && (
        <StatusBadge
          tone="plain"
          text={run.isPaused ? 'The request is sent, but time is paused.' : 'Waiting for the response…'}
        />
      )}
      {isInFlight && run.isPaused && (
        <button type="button" onClick={() => run.setPaused(false)}>
          Run time
        </button>
      )}
    </p>
  )
}
