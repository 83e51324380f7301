/** The failover panel: the duration of the last failover, or of the current write stall. */
import type { VNode } from 'preact'
import { counted, duration, timeOfDay } from '../../../lib/trace/wording.ts'
import { failoverCost, unmeasuredFailover } from '../phrases.ts'
import { describePhases, takeoverMsOf } from '../../../lib/trace/failovers.ts'
import type { Frame } from '../protocol.ts'
import type { Send } from './actions.tsx'
import { Card } from './parts.tsx'

const stalledMsMin = 500

export function FailoverCard({ frame, send }: { readonly frame: Frame; readonly send: Send }): VNode {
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

function contentOf(frame: Frame): Record<'title' | 'hint' | 'tone' | 'figure' | 'text', string> {
  const { failover, traffic, leader } = frame
  if (traffic.stalledMs >= stalledMsMin) {
    const text = leader === null ? 'The store has no quorum.' : 'The store has not responded yet.'
    return { title: 'Writes are blocked', hint: '', tone: 'bad', figure: duration(traffic.stalledMs), text }
  }
  const title = 'Last failover'
  const recorded = unmeasuredFailover(frame)
  if (recorded) {
    const { from, to, startMs } = recorded
    return {
      title,
      hint: `${from} → ${to} at ${timeOfDay(startMs)}`,
      tone: '',
      figure: duration(takeoverMsOf(recorded)),
      text: `until the election: ${describePhases(recorded)}`,
    }
  }
  if (failover === null) {
    const text = traffic.isOn ? 'Kill the leader to measure one.' : 'Start the traffic to measure one.'
    return { title, hint: '', tone: 'plain', figure: 'None yet', text }
  }
  return {
    title,
    hint: `${failover.from} → ${failover.to} at ${timeOfDay(failover.atMs)}`,
    tone: failover.lost > 0 ? 'bad' : '',
    figure: duration(failover.durationMs),
    text: `until a client's writes resumed: ${failoverCost(failover)}`,
  }
}
