/** The HTML report of a controller test. It has no scripts and loads nothing, so it opens from disk. */
import { html, type Markup } from '../../harness/report/markup.ts'
import { hintsOf, isFault, isWrite, problemTitle, requestText, summaryOf } from './report-text.ts'
import type { ControllerTestReport, Finding, TraceEntry } from './types.ts'

const style = html`
:root { color-scheme: light dark }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 1100px; margin: 2rem auto; padding: 0 1rem }
h1 { font-size: 1.4rem } h2 { font-size: 1.2rem; margin-top: 2.5rem } h3 { font-size: 1rem; margin-bottom: .3rem }
.held { color: #1a8f4c } .violated, .error { color: #e5484d } .unknown { color: #b87d00 }
pre, td { font: 12.5px/1.5 ui-monospace, monospace; white-space: pre-wrap; overflow-wrap: anywhere }
pre { background: #8882; padding: .6rem .8rem; border-radius: 4px } pre:empty { display: none } pre span { display: block }
[data-sign="-"] { background: #e5484d30 } [data-sign="+"] { background: #1a8f4c30 }
table { border-collapse: collapse; width: 100%; margin-top: .5rem } label { margin-right: 1rem }
td { border-top: 1px solid #8883; padding: 2px .5rem; vertical-align: top } td:not(:last-child) { white-space: nowrap; width: 1% }
.step { background: #8883 } .step td { font-weight: bold } .fault { background: #f2c14e55 } .read, .change, .output { opacity: .7 }
${['read', 'change', 'output'].map((name) => html`section:has([name=${name}]:not(:checked)) .${name} { display: none }`)}`

export function reportPage(
  report: ControllerTestReport,
  replayCommand: (finding: Finding) => string,
): string {
  const { result, findings, doubts, notes, varyingFields, referenceTrace } = report
  return html`<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>skedia test-controller: ${summaryOf(report)}</title><style>${style}</style>
<h1 class="${result}">${summaryOf(report)}</h1>
<ul>${[...doubts, ...notes].map((text) => html`<li>${text}</li>`)}</ul>
${findings.map((finding) => findingSection(finding, replayCommand(finding)))}
<h2>Fields that vary between fault-free runs</h2>
<p>Their values are not compared.</p><pre>${varyingFields.join('\n') || 'none'}</pre>
${referenceTrace.length > 0 ? html`<h2>Fault-free run</h2>${timeline(referenceTrace)}` : ''}
</html>`.markup
}

function findingSection(finding: Finding, replay: string): Markup {
  const { step, causes, problems, trace } = finding
  const line = (text: string): Markup => html`<span data-sign="${text[0]}">${text}</span>`
  return html`<h2>Finding in ${step}</h2>
<p><b>Fault:</b> ${causes.join('; ') || 'none'}.</p><p>${hintsOf(finding).join(' ')}</p><pre>${replay}</pre>
<p>Lines marked <span data-sign="-">- were expected</span>, and lines marked <span data-sign="+">+ were found</span>.</p>
${problems.map((problem) => html`<h3>${problemTitle(problem)}</h3><pre>${problem.details.map(line)}</pre>`)}
<h3>Timeline</h3>${timeline(trace)}`
}

function timeline(trace: readonly TraceEntry[]): Markup {
  return html`<section>
<label><input type="checkbox" name="read"> Reads, Events and Leases</label>
<label><input type="checkbox" name="change"> Object changes</label>
<label><input type="checkbox" name="output" checked> Controller output</label>
<table>${trace.map(row)}</table></section>`
}

function row(entry: TraceEntry): Markup {
  const time = `${((entry.type === 'request' ? entry.request : entry).atMs / 1000).toFixed(3)} s`
  if (entry.type !== 'request')
    return html`<tr class="${entry.type}"><td>${time}<td>${entry.type}<td>${entry.text}</tr>`
  const { url, fault, error } = entry.request
  const kind = isWrite(entry) ? 'write' : 'read'
  const remarks = [fault && html`  <b>◀ ${fault}</b>`, error && html`<div class="error">${error}</div>`]
  return html`<tr class="${isFault(entry) ? 'fault' : kind}"><td>${time}<td>request<td title="${url}">${requestText(entry.request)}${remarks}</tr>`
}
