/** The report of `npm run profile`: one script-free HTML file with a flame graph for each process. */
import { type CpuProfile, nameOf } from './cpu-profile.ts'

interface Call {
  readonly name: string
  /** Includes callees. */
  readonly totalUs: number
  readonly callees: readonly Call[]
}

/** Calls below this share of the busy time are omitted. */
const shareMin = 0.001

/** A focused call takes the whole width and hides its siblings, which is all that zooming needs. */
const style = `
:root { color-scheme: light dark; font: 14px/1.5 system-ui, sans-serif }
body { margin: 24px }
pre { overflow-x: auto }
.row { display: flex }
.call { flex: none; width: var(--share); overflow: hidden }
.call > p { margin: 0 1px 1px 0; border-radius: 3px; background: hsl(var(--hue) 65% 78%); color: #111; font-size: 11px;
  line-height: 19px; text-indent: 4px; white-space: nowrap; overflow: hidden; cursor: zoom-in }
.call:focus-within { width: 100% }
.row:focus-within > .call:not(:focus-within) { width: 0 }`

export function flamePage(
  figures: string,
  processes: readonly { readonly title: string; readonly profile: CpuProfile; readonly hottest: string }[],
): string {
  const sections = processes.map(({ title, profile, hottest }) => {
    const root = callTree(profile)
    const graph = callHtml(root, { parentUs: root.totalUs, busyUs: root.totalUs })
    return `<h2>${escaped(title)}</h2><details><summary>Hottest functions</summary><pre>${escaped(hottest)}</pre></details>${graph}`
  })
  return `<!doctype html><html lang="en"><meta charset="utf-8"><title>Skedia profile</title><style>${style}</style>
<h1>Where the time went</h1><pre>${escaped(figures)}</pre>
<p>Callers stand above their callees, and a width is a share of the busy time. Click a call to zoom in.</p>
${sections.join('\n')}</html>\n`
}

function callTree({ nodes, samples, timeDeltas }: CpuProfile): Call {
  const byId = new Map(nodes.map((node) => [node.id, node]))
  const selfUs = new Map<number, number>()
  samples.forEach((id, index) => selfUs.set(id, (selfUs.get(id) ?? 0) + (timeDeltas[index] ?? 0)))
  const callOf = (id: number): Call => {
    const node = byId.get(id)
    const callees = (node?.children ?? []).map(callOf).filter(({ name }) => name !== '(idle)')
    return {
      name: node ? nameOf(node.callFrame) : '(unknown)',
      totalUs: callees.reduce((sum, { totalUs }) => sum + totalUs, selfUs.get(id) ?? 0),
      callees: callees.sort((one, other) => other.totalUs - one.totalUs),
    }
  }
  return callOf(nodes[0]?.id ?? 0)
}

function callHtml(
  { name, totalUs, callees }: Call,
  { parentUs, busyUs }: { readonly parentUs: number; readonly busyUs: number },
): string {
  if (totalUs <= busyUs * shareMin) return ''
  const percentOf = (wholeUs: number) => `${((100 * totalUs) / wholeUs).toFixed(2)}%`
  const label = `<p tabindex="0" title="${escaped(name)}: ${percentOf(busyUs)}">${escaped(name)}</p>`
  const below = callees.map((callee) => callHtml(callee, { parentUs: totalUs, busyUs })).join('')
  return `<div class="call" style="--share:${percentOf(parentUs)};--hue:${hueOf(name)}">${label}<div class="row">${below}</div></div>`
}

/** Blue for Node's own modules, green for native code and the collector, orange for the rest. */
function hueOf(name: string): number {
  if (name.includes(' node:')) return 215
  return /:\d+$/.test(name) ? 28 : 150
}

function escaped(text: string): string {
  return text.replace(/[&<>"]/g, (sign) => `&#${sign.charCodeAt(0)};`)
}
