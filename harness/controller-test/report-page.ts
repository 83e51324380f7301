/** The HTML report of a controller test. It has no scripts and loads nothing, so it opens from disk. */
import { html, type Markup } from '../../platform/markup.ts'
import { faultCounts, gapLines } from './coverage.ts'
import {
  harmfulWrites,
  hintsOf,
  ignoreFlags,
  isFault,
  isWrite,
  problemTitle,
  requestText,
  summaryOf,
} from './report-text.ts'
import type { ControllerTestReport, Finding, TraceEntry } from './types.ts'

const style = html`
:root { color-scheme: light dark }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 1400px; margin: 2rem auto; padding: 0 1rem }
h1 { font-size: 1.4rem } h2 { font-size: 1.2rem; margin-top: 2.5rem } h3 { font-size: 1rem; margin-bottom: .3rem }
.held { color: #1a8f4c } .violated { color: #e5484d } .unknown { color: #b87d00 }
pre, td { font: 12.5px/1.5 ui-monospace, monospace; white-space: pre-wrap; overflow-wrap: anywhere }
pre { background: #8882; padding: .6rem .8rem; border-radius: 4px } pre:empty { display: none } pre span { display: block }
[data-sign="-"] { background: #3e8ef730 } [data-sign="+"] { background: #e5484d30 }
.runs { display: grid; grid-template-columns: 1fr 1fr; gap: 1.5rem } .runs h4 { margin: .8rem 0 0 } summary { cursor: pointer; opacity: .7 }
table { border-collapse: collapse; width: 100%; margin-top: .5rem } label { margin-right: 1rem } li { white-space: pre-wrap; overflow-wrap: anywhere }
td { border-top: 1px solid #8883; padding: 2px .5rem; vertical-align: top } td:not(:last-child) { white-space: nowrap; width: 1% }
.step { background: #8883 } .step td { font-weight: bold } .fault { background: #f2c14e55 } .harm { background: #e5484d40 } .error, .read, .change, .output { opacity: .7 }
${['read', 'change', 'output'].map((name) => html`section:has([name=${name}]:not(:checked)) .${name} { display: none }`)}`

const filters = (
  showsOutput = false,
): Markup => html`<label><input type="checkbox" name="read"> Reads, Events and Leases</label>
<label><input type="checkbox" name="change"> Object changes</label>
<label><input type="checkbox" name="output" ${showsOutput ? 'checked' : ''}> Controller output</label>`
const legend = html`<p>Lines marked <span data-sign="-">- were expected</span>, and lines marked <span data-sign="+">+ were found</span>.</p>`
const writesBeforeFault = 3
const openLinesMax = 8

export function reportPage(
  controller: string,
  report: ControllerTestReport,
  replayCommand: (finding: Finding) => string,
): string {
  const { result, findings, doubts, notes, varyingFields, referenceTrace, inconclusiveTrace } = report
  return html`<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>${controller}: ${summaryOf(report)}</title><style>${style}</style>
<h1>${controller}: <span class="${result}">${summaryOf(report)}</span></h1>
<p>${faultCounts(report)}</p><ul>${doubts.map((text) => html`<li>${text}</li>`)}</ul>
${findings.map((finding) => findingSection(finding, replayCommand(finding), referenceTrace))}
${
  inconclusiveTrace
    ? html`<h2>The run without a verdict</h2><section>${filters(true)}${timeline(
        inconclusiveTrace,
        Math.max(
          0,
          inconclusiveTrace.findLastIndex(({ type }) => type === 'step'),
        ),
      )}</section>`
    : ''
}
<h2>Notes and gaps</h2><ul>${[...notes, ...gapLines(report)].map((text) => html`<li>${text}</li>`)}</ul>
<h2>Fields that vary between fault-free runs</h2>
<p>Their values are not compared.</p><pre>${varyingFields.join('\n') || 'none'}</pre>
${referenceTrace.length > 0 ? html`<h2>Fault-free run</h2><section>${filters()}${timeline(referenceTrace, 0)}</section>` : ''}
</html>`.markup
}

/** Both timelines start at the step of the first fault, or else at the failing step. */
function findingSection(finding: Finding, replay: string, reference: readonly TraceEntry[]): Markup {
  const { step, causes, problems, trace } = finding
  const line = (text: string): Markup => html`<span data-sign="${text[0]}">${text}</span>`
  const fault = trace.findIndex(isFault)
  const stepStart = trace.findLastIndex(
    ({ type }, index) => type === 'step' && (fault === -1 || index < fault),
  )
  const [, ...skippedWrites] = trace
    .slice(stepStart, Math.max(stepStart, fault))
    .filter((entry) => isWrite(entry) || entry.type === 'step')
  // A shrunk scenario may number its steps differently.
  const roleOf = (entry?: TraceEntry): string | false =>
    entry?.type === 'step' && entry.text.replace(/^\d+/, '')
  const named = reference.findIndex(
    (entry) => entry.type === 'step' && roleOf(entry) === roleOf(trace[stepStart]),
  )
  const hiddenWrites = Math.max(0, skippedWrites.length - writesBeforeFault)
  return html`<h2>Finding in ${step}</h2>
<p><b>Fault:</b> ${causes.join('; ') || 'none'}. ${hintsOf(finding).join(' ')}</p>
${problems.map((problem) => html`<details ${problem === problems[0] && problem.details.length <= openLinesMax ? 'open' : ''}><summary><b>${problemTitle(problem)}</b></summary><pre>${problem.details.map(line)}</pre></details>`)}
${problems.some(({ details }) => details.some((text) => /^[-+] /.test(text))) ? legend : ''}
<pre>${replay}</pre>${finding.ignore.length > 0 ? html`<p>If it is not a bug: <code>${ignoreFlags(finding)}</code></p>` : ''}
<section>${filters()}<div class="runs">
<div><h4>This run</h4>${timeline(trace, afterWrites(trace, stepStart, hiddenWrites), harmfulWrites(finding))}</div>
<div><h4>Fault-free run</h4>${timeline(reference, afterWrites(reference, named === -1 ? reference.length : named, hiddenWrites))}</div>
</div></section>`
}

/** The index that follows `count` writes from `start`. */
function afterWrites(trace: readonly TraceEntry[], start: number, count: number): number {
  const writes = trace.flatMap((entry, index) => (index >= start && isWrite(entry) ? [index] : []))
  return count === 0 ? start : (writes[count - 1] ?? start - 1) + 1
}

/** The rows before `start` are folded. */
function timeline(
  trace: readonly TraceEntry[],
  start: number,
  harmful?: ReadonlyMap<TraceEntry, string>,
): Markup {
  const row = (entry: TraceEntry): Markup => rowOf(entry, harmful?.get(entry))
  const earlier = html`<details><summary>Earlier</summary><table>${trace.slice(0, start).map(row)}</table></details>`
  return html`${start > 0 ? earlier : ''}<table>${trace.slice(start).map(row)}</table>`
}

function rowOf(entry: TraceEntry, harm: string | undefined): Markup {
  const time = `${((entry.type === 'request' ? entry.request : entry).atMs / 1000).toFixed(3)} s`
  if (entry.type !== 'request')
    return html`<tr class="${entry.type}"><td>${time}<td>${entry.type}<td>${entry.text}</tr>`
  const { url, fault = harm, error } = entry.request
  const kind = isWrite(entry) ? 'write' : 'read'
  const remarks = [fault && html`  <b>◀ ${fault}</b>`, error && html`<div class="error">${error}</div>`]
  return html`<tr class="${harm ? 'harm' : isFault(entry) ? 'fault' : kind}"><td>${time}<td>request<td title="${url}">${requestText(entry.request)}${remarks}</tr>`
}
