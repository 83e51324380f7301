/** The failover panel: the duration of the last failover, or of the current write stall. */
import type { VNode } from 'preact'
import { counted, describeDuration } from '../../../lib/trace/wording.ts'
import { lastFailover } from '../last-failover.ts'
import { clockTime } from '../phrases.ts'
import type { DashboardFrame } from '../protocol.ts'
import type { SendCommand } from './actions.tsx'
import { Card } from './parts.tsx'

const stalledMsMin = 500

export function FailoverCard({
  frame,
  send,
}: {
  readonly frame: DashboardFrame
  readonly send: SendCommand
}): VNode {
  const { isOn, acknowledged } = frame.traffic
  const { title, hint, tone, figure, text } = contentOf(frame)
  return (
    <Card id="failover" title={title} hint={hint}>
      <p class={`figure ${tone}`}>{figure}</p>
      <p class="cost">{text}</p>
      <footer>
        <span class="hint">{counted(acknowledged, 'test write')} acknowledged</span>
        <button class="quiet" onClick={() => send({ action: isOn ? 'traffic-off' : 'traffic-on' })}>
          {isOn ? 'Stop traffic' : 'Start traffic'}
        </button>
      </footer>
    </Card>
  )
}

function contentOf(frame: DashboardFrame): Record<'title' | 'hint' | 'tone' | 'figure' | 'text', string> {
  const { traffic, leader } = frame
  if (traffic.stalledMs >= stalledMsMin) {
    const text = leader === null ? 'The store has no quorum.' : 'The store has not responded yet.'
    return {
      title: 'Writes are blocked',
      hint: '',
      tone: 'bad',
      figure: describeDuration(traffic.stalledMs),
      text,
    }
  }
  const title = 'Last failover'
  const last = lastFailover(frame)
  if (last === undefined) {
    const text = traffic.isOn ? 'Kill the leader to measure one.' : 'Start the traffic to measure one.'
    return { title, hint: '', tone: 'plain', figure: 'None yet', text }
  }
  return {
    title,
    hint: `${last.subject} at ${clockTime(last.startMs)}`,
    tone: last.hasLostWrites ? 'bad' : '',
    figure: last.figure,
    text: `until ${last.until}: ${last.cost}`,
  }
}
