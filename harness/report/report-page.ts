/**
 * Renders a run as one self-contained HTML page without scripts, so that it opens from disk or as a CI
 * artifact.
 */
import { countBefore } from '../checkers/sorted.ts'
import { storeLogOf } from '../checkers/store-log.ts'
import type { Violation } from '../checkers/verdict.ts'
import { describeChanges, describeOperation } from '../history/describe.ts'
import type { Operation } from '../history/history.ts'
import type { Run } from '../history/run.ts'
import { type Content, html, type Markup } from '../../platform/markup.ts'
import { describeInjection, headlineOf, seconds, summaryOf } from './run-text.ts'
import { operationsChart, overviewChart } from './timeline.ts'

/** Shown on each side of the point of interest. The run directory has all operations. */
const operationsAround = 40
const commitsAround = 6

const style = html`
:root { color-scheme: light dark; --line: #8884; --red: #e5484d }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 1200px; margin: 2rem auto; padding: 0 1rem }
h1 { font-size: 1.5rem; margin: 0 } h2 { font-size: 1.1rem; margin: 2rem 0 .5rem } h3 { font-size: 1rem; margin-bottom: .3rem }
[data-result=held] { color: #1a8f4c } [data-result=violated] { color: var(--red) } [data-result=unknown] { color: #b87d00 }
pre, td, code { font: 12.5px/1.5 ui-monospace, monospace } code { display: block }
pre { background: #8882; padding: .6rem .8rem; border-radius: 4px; overflow-x: auto }
li { margin-bottom: .4rem } summary { cursor: pointer; margin-top: .5rem }
table { border-collapse: collapse; width: 100% } th { text-align: left; font-size: 13px; padding: 0 1rem 0 0; white-space: nowrap }
td { border-top: 1px solid var(--line); padding: 2px 1rem 2px 0; vertical-align: top } td:not(:last-child) { white-space: nowrap }
tr:has(:target) { background: #f2c14e55 } mark { background: #e5484d40; color: inherit }
svg text { font: 11px ui-monospace, monospace; fill: CanvasText } svg .bar text { fill: #111 }
rect { fill: var(--fill) } .tick { stroke: var(--line) } .error { stroke: var(--red); stroke-width: 2; stroke-dasharray: 4 3 }
.role, .unknown { --fill: #f2c14e } .leader { --fill: #5fcf8b } .follower, .learner, .read { --fill: #bcd7f5 } .write { --fill: #74a9ea }
.down, .silent, .paused, .failed { --fill: #c4c4c4 } .fault { --fill: #d5aef2 } .band { --fill: #a45de01c } .conflict { --fill: #ff7075 }
.legend span { font-size: 13px; border-left: 14px solid var(--fill); padding: 0 1rem 0 .3rem }`

export function reportPage(run: Run, replayCommand: string): string {
  const { title, command, verdict, strikes, log } = run
  const [first] = verdict.violations
  return html`<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>${verdict.result} · ${title}</title><style>${style}</style>
<h1 data-result="${verdict.result}">${headlineOf(run)}</h1>
<p>${title}<br>${summaryOf(run)}</p>
<pre id="commands">${replayCommand}\n${command}</pre>
<ul id="findings">${verdict.violations.map((violation) => finding(run, violation))}${verdict.doubts.map((doubt) => html`<li>${doubt}</li>`)}</ul>
<section id="overview"><h2>The whole run</h2>${overviewChart(run)}</section>
${operationsSection(run)}
${messagesSection(run)}
${first && run.samples.length + run.history.operations.length > 0 ? stateSection(run, first) : undefined}
<h2>Faults</h2>${table(
    ['time', 'fault'],
    strikes.map((injection) => [seconds(injection.startMs), describeInjection(injection)]),
  )}
${log.length > 0 ? html`<details><summary>The last lines of the processes' logs</summary><pre>${log.join('\n')}</pre></details>` : undefined}
</html>
`.markup
}

function operationsOf({ history }: Run, ids: readonly number[]): readonly Operation[] {
  return ids.flatMap((id) => history.operations[id] ?? [])
}

function finding(run: Run, { atMs, checker, message, operations, order = [] }: Violation): Markup {
  const lines = operationsOf(run, operations).map(
    (operation) => html`<code>${describeOperation(operation)}</code>`,
  )
  const valid =
    order.length > 0
      ? html`<h3>The longest valid order ends with</h3><pre>${operationsOf(run, order).map(describeOperation).join('\n')}</pre>`
      : undefined
  return html`<li><b>${seconds(atMs)}, ${checker}:</b> ${message}${lines}${valid}</li>`
}

function messagesSection({ messages = [] }: Run): Content {
  if (messages.length === 0) return undefined
  const rows = messages.map(({ atMs, from, to, text }) => [seconds(atMs), `${from} → ${to}`, text])
  return html`<section id="messages"><h2>Raft messages around the first violation</h2>
<p>These were sent. A fault may have dropped or delayed them.</p>${table(['sent', 'link', 'message'], rows)}</section>`
}

/** Around the first conflict between operations; without one, around the first violation or fault. */
function operationsSection(run: Run): Content {
  const {
    verdict: { violations },
    history: { operations },
    strikes,
  } = run
  const naming = (count: number): Violation | undefined =>
    violations.find((each) => each.operations.length >= count)
  const violation = naming(2) ?? naming(1) ?? violations[0]
  const atMs = violation?.atMs ?? strikes[0]?.startMs ?? 0
  const conflict = violation?.operations ?? []
  const near = around(
    operations,
    countBefore(operations, ({ callMs }) => callMs < atMs),
    operationsAround,
  )
  const [first] = near
  if (!first) return undefined
  const framed = [...near, ...operationsOf(run, conflict)]
  const inFlight = operations.filter(({ id, returnMs }) => id < first.id && returnMs > first.callMs)
  const visible = [...new Set([...framed, ...inFlight])].sort((a, b) => a.id - b.id)
  const times = [atMs, ...framed.map(({ callMs }) => callMs)]
  const view = { startMs: Math.min(...times) - 1, endMs: Math.max(...times) + 1 }
  const rows = visible.map((operation) => {
    const { id, callMs, returnMs } = operation
    const text = describeOperation(operation)
    return [
      html`<span id="op${id}">${seconds(callMs)}</span>`,
      seconds(returnMs),
      conflict.includes(id) ? html`<mark>${text}</mark>` : text,
    ]
  })
  const legend = ['read', 'write', 'failed', 'unknown', 'conflict'].map(
    (name) => html`<span class="${name}">${name}</span>`,
  )
  return html`<section id="operations"><h2>Operations around ${seconds(atMs)}</h2>${operationsChart(run, view, visible, conflict)}
<div class="legend">${legend}</div>
<details><summary>As a table</summary>${table(['call', 'return', 'operation'], rows)}</details></section>`
}

function stateSection({ samples, history }: Run, { atMs, message }: Violation): Markup {
  const latest = new Map(
    samples.filter((sample) => sample.atMs <= atMs).map((sample) => [sample.member, sample]),
  )
  const members = [...latest.values()]
    .sort((a, b) => a.member.localeCompare(b.member))
    .map((each) => [
      each.member,
      each.role,
      each.term,
      each.commitIndex,
      each.appliedIndex,
      seconds(each.atMs),
    ])
  const { commits } = storeLogOf(history)
  const latestSeen = commits.findLastIndex(({ seenMs }) => seenMs <= atMs)
  // Messages name revisions as `revision 7`, `created at 7` or `key=value@7`.
  const named = [...message.matchAll(/(?:revision |created at |@)(\d+)/g)].map((match) => Number(match[1]))
  const near = commits.filter(
    ({ revision }, index) =>
      Math.abs(index - latestSeen) <= commitsAround || named.some((each) => Math.abs(each - revision) <= 1),
  )
  return html`<section id="state"><h2>State at the first violation</h2>
${table(['member', 'role', 'term', 'commit index', 'applied index', 'sampled at'], members)}
<h3>The store's log, as watches saw it</h3>
${table(
  ['revision', 'first seen', 'changes'],
  near.map(({ revision, seenMs, changes }) => [revision, seconds(seenMs), describeChanges(changes)]),
)}</section>`
}

function around<T>(items: readonly T[], index: number, count: number): readonly T[] {
  return items.slice(Math.max(0, index - count), index + count)
}

function table(heads: readonly string[], rows: readonly (readonly Content[])[]): Markup {
  return html`<table><tr>${heads.map((head) => html`<th>${head}</th>`)}</tr>${rows.map((cells) => html`<tr>${cells.map((cell) => html`<td>${cell}</td>`)}</tr>`)}</table>`
}
