/**
 * Shows beside the verdict each pod's first error after the fault, and the log lines that are unlike any
 * before it.
 */
import type { VNode } from 'preact'
import { useMemo } from 'preact/hooks'
import { type EvidenceLine, logEvidenceOf } from '../log-evidence.ts'
import { clipped, counted, moment } from '../wording.ts'
import type { PlayerState } from './player-state.ts'

export function LogEvidence({ player }: { readonly player: PlayerState }): VNode | null {
  const pods = useMemo(() => logEvidenceOf(player.trace), [player.trace])
  if (pods.length === 0) return null
  const line = ({ event, text, fields, causes, severity }: EvidenceLine, remark = '') => (
    <button
      class={`anchor ${severity ?? ''}`}
      title={event.text}
      onClick={() => player.select(player.allSteps.find((step) => step.event === event))}
    >
      <time>{moment(event.atMs, 1)}</time>
      <span>
        <b>{remark}</b> {[text, ...causes].map((each) => clipped(each, 200)).join('\n')}{' '}
        <span class="hint">{clipped(fields, 80)}</span>
      </span>
    </button>
  )
  return (
    <section id="log-evidence" aria-label="Unusual log lines">
      <h3>Unusual lines in the pods' logs{player.faults.length > 0 && ' after the first fault'}</h3>
      {pods.map(({ pod, firstError, chosen, novel, topic }) => (
        <div>
          <b class="name">{pod}</b>{' '}
          {topic && (
            <>
              has many new lines with the word <b>“{topic}”</b>
            </>
          )}
          {firstError && line(firstError, 'First error:')}
          {chosen.map((entry) => line(entry))}
          {novel.some((entry) => entry !== firstError && !chosen.includes(entry)) && (
            <details>
              <summary>All {counted(novel.length, 'new kind')} of line</summary>
              {novel.map((entry) => line(entry))}
            </details>
          )}
        </div>
      ))}
    </section>
  )
}
