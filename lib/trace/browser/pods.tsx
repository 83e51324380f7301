/** The state of each pod at one step, and the last lines that it had printed. */
import type { VNode } from 'preact'
import { describePod } from '../pod-sentences.ts'
import type { Step } from '../steps.ts'
import type { Trace } from '../trace.ts'
import { byName, moment } from '../wording.ts'

const linesShown = 3

export function Pods({ trace, step }: { readonly trace: Trace; readonly step: Step }): VNode | null {
  const past = trace.events.filter(({ atMs }) => atMs <= step.atMs)
  const pods = new Map(past.flatMap((event) => (event.type === 'pod' ? [[event.process, event]] : [])))
  if (pods.size === 0) return null
  return (
    <section class="beliefs" aria-label="Pods">
      <h3>
        Pods and their last lines <time>at {moment(step.atMs)}</time>
      </h3>
      {[...pods]
        .sort(([a], [b]) => byName(a, b))
        .map(([name, pod]) => (
          <div key={name} class={`belief ${name === step.lane ? 'acting' : ''}`}>
            <p>
              <b class="name">{name}</b> {describePod(pod)}
            </p>
            {past
              .flatMap((event) => (event.type === 'log' && event.process === name ? event.text : []))
              .slice(-linesShown)
              .map((text) => (
                <code class="hint">{text}</code>
              ))}
          </div>
        ))}
    </section>
  )
}
