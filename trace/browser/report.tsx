/** The entry point of `report.html`: the verdict of a run, and the player at its first violation. */
import { render, type VNode } from 'preact'
import { decodeReport, type Report } from '../trace.ts'
import { moment } from '../wording.ts'
import { useKeys } from './keys.ts'
import { playerKeys, type PlayerState, usePlayer } from './player-state.ts'
import { Player } from './player.tsx'

const tones = { held: 'good', violated: 'bad', unknown: 'warn' } as const

function Page({ report }: { readonly report: Report }): VNode {
  const player = usePlayer(report.trace)
  useKeys(playerKeys(player))
  return (
    <main>
      <header>
        <h1 class={tones[report.result]}>{report.headline}</h1>
        <p>
          {report.title} <span class="hint">{report.summary}</span>
        </p>
      </header>
      <Findings player={player} notation={report.notation} />
      {report.setting && <p class="hint">{report.setting}</p>}
      {report.warnings.map((warning) => (
        <p class="panel warn">{warning}</p>
      ))}
      <section class="panel">
        <Player player={player} />
      </section>
      <footer class="panel">
        {report.notation && !report.trace.findings[0]?.calls.length && <p id="notation">{report.notation}</p>}
        <pre id="commands">{report.commands.join('\n')}</pre>
        {report.log.length > 0 && (
          <details>
            <summary>The last lines of the processes' logs</summary>
            <pre>{report.log.join('\n')}</pre>
          </details>
        )}
      </footer>
    </main>
  )
}

/** Later violations are usually consequences of the first. */
function Findings({
  player,
  notation,
}: {
  readonly player: PlayerState
  readonly notation?: string
}): VNode | null {
  const { findings, calls } = player.trace
  const [first, ...others] = findings.map(({ atMs, title, message, rule, stack, calls: ids }, index) => {
    const cause = player.allSteps.findLast(
      (step) => step.event && step.tone === 'bad' && !step.isRoutine && step.atMs <= atMs,
    )
    return (
      <article>
        <h2>
          {title}: {message}{' '}
          <button
            class="anchor"
            onClick={() => player.select(player.steps.find(({ finding }) => finding === index))}
          >
            (found at {moment(atMs)})
          </button>
        </h2>
        {ids.map((id) => (
          <code>
            #{id} {calls[id]?.client} {calls[id]?.text}
          </code>
        ))}
        {index === 0 && ids.length > 0 && notation && (
          <p id="notation" class="hint">
            {notation}
          </p>
        )}
        {rule && (
          <p>
            <b>The rule.</b> {rule}
          </p>
        )}
        {cause && (
          <p>
            <b>The suspect step.</b>{' '}
            <button class="anchor" onClick={() => player.select(cause)}>
              {cause.text}
            </button>
          </p>
        )}
        {stack && <pre>{stack}</pre>}
      </article>
    )
  })
  if (first === undefined) return null
  return (
    <section id="findings" class="panel bad">
      {first}
      {others.length > 0 && (
        <details>
          <summary>Further violations: {others.length}</summary>
          {others}
        </details>
      )}
    </section>
  )
}

const report = decodeReport(document.getElementById('report')?.textContent ?? '')
document.title = `${report.result} · ${report.title}`
render(<Page report={report} />, document.body)
