/** The entry point of `report.html`: the verdict of a run, and the player at its first violation. */
import { render, type VNode } from 'preact'
import { useState } from 'preact/hooks'
import { describeLoss } from '../losses.ts'
import type { TraceStep } from '../steps.ts'
import { decodeReport, nameOfCall, type TraceReport } from '../trace.ts'
import { moment } from '../wording.ts'
import { useKeys } from './keys.ts'
import { LogEvidence } from './log-evidence.tsx'
import { DiffView } from './objects.tsx'
import { playerKeys, type PlayerState, usePlayer } from './player-state.ts'
import { TracePlayer, Text } from './player.tsx'
import { StepCharts } from './step-charts.tsx'

const tones = { held: 'good', violated: 'bad', unknown: 'warn' } as const

function Page({ report }: { readonly report: TraceReport }): VNode {
  const runs = [report, ...(report.others ?? [])]
  const [shown, setShown] = useState(report)
  return (
    <main>
      <header>
        <h1 class={tones[report.result]}>{report.headline}</h1>
        <p>
          {report.title} <span class="hint">{report.summary}</span>
        </p>
      </header>
      {runs.length > 1 && (
        <nav aria-label="Runs">
          {runs.map((run) => (
            <button aria-pressed={run === shown} onClick={() => setShown(run)}>
              {run.label}
            </button>
          ))}
        </nav>
      )}
      <Run key={runs.indexOf(shown)} report={shown} />
    </main>
  )
}

function Run({ report }: { readonly report: TraceReport }): VNode {
  const player = usePlayer(report.trace)
  useKeys(playerKeys(player))
  return (
    <>
      <StepCharts steps={report.steps ?? []} />
      <Findings player={player} report={report} />
      {report.trace.findings.length === 0 && <Crashes report={report} />}
      {report.setting && <p class="hint">{report.setting}</p>}
      {report.warnings.length > 0 && (
        <ul class="panel warn">
          {report.warnings.map((warning) => (
            <li>{warning}</li>
          ))}
        </ul>
      )}
      <Coverage report={report} />
      <section class="panel">
        <TracePlayer player={player} />
      </section>
      <footer class="panel">
        {report.notation && !report.trace.findings[0]?.calls.length && <p id="notation">{report.notation}</p>}
        {report.commands.length > 0 && <pre id="commands">{report.commands.join('\n')}</pre>}
        {Object.entries(report.appendices).map(
          ([heading, lines]) =>
            lines.length > 0 && (
              <details>
                <summary>{heading}</summary>
                <pre>{lines.join('\n')}</pre>
              </details>
            ),
        )}
      </footer>
    </>
  )
}

function Coverage({ report: { table = [], notes = [] } }: { readonly report: TraceReport }): VNode | null {
  const [headings, ...rows] = table
  if (rows.length + notes.length === 0) return null
  return (
    <section id="coverage" class="panel">
      {rows.length > 0 && (
        <table>
          <thead>
            <tr>
              {headings?.map((text) => (
                <th>{text}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map((row) => (
              <tr>
                {row.map((text) => (
                  <td>{text}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <ul>
        {notes.map((note) => (
          <li>{note}</li>
        ))}
      </ul>
    </section>
  )
}

function NoFaultNeeded(): VNode {
  return (
    <p id="before-faults">
      <b>No fault was needed.</b> This violation came before the first fault.
    </p>
  )
}

function Crashes({ report: { crashes = [] } }: { readonly report: TraceReport }): VNode | null {
  if (crashes.length === 0) return null
  return (
    <div id="crashes">
      {crashes.map(([heading, ...lines]) => (
        <>
          <p>
            <b>{heading}</b>
          </p>
          {lines.length > 0 && <pre>{lines.join('\n')}</pre>}
        </>
      ))}
    </div>
  )
}

function Losses({ player: { losses, trace } }: { readonly player: PlayerState }): VNode {
  return (
    <div id="losses">
      {losses.map((loss) => (
        <details>
          <summary>{describeLoss(loss)}</summary>
          <pre>
            {loss.calls
              .map(
                (id) =>
                  `${moment(trace.calls[id]?.callMs ?? 0, 3)}  ${nameOfCall(trace.calls, id)} ${trace.calls[id]?.text}\n`,
              )
              .join('')}
          </pre>
        </details>
      ))}
    </div>
  )
}

interface FindingsProps {
  readonly player: PlayerState
  readonly report: TraceReport
}

/** Later violations are usually consequences of the first. */
function Findings({ player, report }: FindingsProps): VNode | null {
  const { notation, isBeforeFaults } = report
  const { findings, calls } = player.trace
  const [first, ...others] = findings.map(
    ({ atMs, title, message, rule, stack, calls: ids, lost, revision, details = [] }, index) => {
      const cause = suspectStep(player, atMs, revision)
      const [summary, ...more] = message.split('\n')
      return (
        <article>
          <h2>
            {title}: {summary}{' '}
            <button
              class="anchor"
              onClick={() => player.select(player.steps.find(({ finding }) => finding === index))}
            >
              ({lost ? 'first lost write' : 'found'} at {moment(atMs)})
            </button>
          </h2>
          {more.length > 0 && <p class="more">{more.join('\n')}</p>}
          {lost && <Losses player={player} />}
          <DiffView lines={details} />
          {ids.map((id) => (
            <code>
              {nameOfCall(calls, id)} {calls[id]?.client} {calls[id]?.text}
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
                <Text step={cause} />
              </button>
            </p>
          )}
          {stack && <pre>{stack}</pre>}
        </article>
      )
    },
  )
  if (first === undefined) return null
  return (
    <section id="findings" class="panel bad">
      {isBeforeFaults && <NoFaultNeeded />}
      {first}
      <Crashes report={report} />
      {!isBeforeFaults && <LogEvidence player={player} />}
      {others.length > 0 && (
        <details>
          <summary>Further violations: {others.length}</summary>
          {others}
        </details>
      )}
    </section>
  )
}

function suspectStep(
  { allSteps }: PlayerState,
  atMs: number,
  revision: number | undefined,
): TraceStep | undefined {
  return allSteps.findLast((step) =>
    step.event?.type === 'object'
      ? step.event.revision === revision
      : step.event && step.tone === 'bad' && !step.isRoutine && step.atMs <= atMs,
  )
}

const report = decodeReport(document.getElementById('report')?.textContent ?? '')
document.title = `${report.result} · ${report.title}`
render(<Page report={report} />, document.body)
