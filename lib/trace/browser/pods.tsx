/** The state of each pod at one step, and the last lines that it had printed. */
import type { VNode } from 'preact'
import { isDefined } from '../../platform/narrowing.ts'
import { readLine } from '../log-lines.ts'
import { describePod, outagesOf } from '../pod-sentences.ts'
import type { TraceStep } from '../steps.ts'
import { faultsOf, type Trace } from '../trace.ts'
import { byNaturalOrder, moment } from '../wording.ts'

const linesShown = 3

export function Pods({ trace, step }: { readonly trace: Trace; readonly step: TraceStep }): VNode | null {
  const past = trace.events.filter(({ atMs }) => atMs <= step.atMs)
  const pods = new Map(past.filter((event) => event.type === 'pod').map((event) => [event.process, event]))
  if (pods.size === 0) return null
  const active = faultsOf(trace).filter(
    ({ startMs, endMs = Infinity }) => startMs <= step.atMs && step.atMs < endMs,
  )
  const states = past.filter((event) => event.type === 'pod')
  const hasPower = (name: string) =>
    outagesOf(
      active,
      states.filter(({ process }) => process === name),
    ).length === 0
  return (
    <section class="beliefs" aria-label="Pods">
      <h3>
        Pods and their last lines <time>at {moment(step.atMs)}</time>
      </h3>
      {[...pods]
        .sort(([a], [b]) => byNaturalOrder(a, b))
        .map(([name, pod]) => (
          <div key={name} class={`belief ${name === step.lane ? 'acting' : ''}`}>
            <p>
              <b class="name">{name}</b> {!hasPower(name) && 'has no power, and the API reports it as '}
              {describePod(pod)}
            </p>
            {past
              .map((event) => (event.type === 'log' && event.process === name ? event.text : undefined))
              .filter(isDefined)
              .slice(-linesShown)
              .map((text) => (
                <code class="hint">{readLine(text).text}</code>
              ))}
          </div>
        ))}
    </section>
  )
}
