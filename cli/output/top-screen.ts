/** Renders the dashboard's recording as one text screen for `skedia top`. */
import { counted, describeDuration, timeOfDay } from '../../lib/trace/wording.ts'
import {
  faultLabel,
  leasePhrase,
  type Phrase,
  processPhrase,
  quorumPhrase,
  separateFaults,
  shortNameOf,
  toneSigns,
  verdictPhrase,
} from '../../cluster/dashboard/phrases.ts'
import { lastFailover } from '../../cluster/dashboard/last-failover.ts'
import type { DashboardFrame, DisplayedMember, ObjectRow } from '../../cluster/dashboard/protocol.ts'
import type { DashboardRecording } from '../../cluster/dashboard/recording.ts'
import { renderTable } from './table.ts'

const problemsMax = 3
const labelWidth = 10
/** Each bar represents three times the latency of the previous one; the first is up to 3 ms. */
const bars = '▁▂▃▄▅▆▇█'

/** At most `rows` lines of `columns` characters. Events fill the remaining rows. */
export function renderTop(
  { hello, frames, story, objects }: DashboardRecording,
  { columns, rows }: { readonly columns: number; readonly rows: number },
): readonly string[] {
  const frame = frames.at(-1)
  if (frame === undefined) return []
  const sections = [
    [
      `${hello?.cluster}  ${signed(quorumPhrase(frame))}  ${signed(verdictPhrase(frame))}`,
      failoverLine(frame),
    ],
    table([
      ['member', 'role', 'term', 'commit', 'lag', 'fsync p99', 'terms of the last entries'],
      ...frame.members.map(memberCells),
    ]),
    timeline(frame, frames.slice(-Math.max(1, columns - labelWidth))),
    [...processLines(frame), ...objectLines([...objects.values()])],
  ]
  const lines = sections.flatMap((section) => (rows > 30 ? [...section, ''] : section))
  const events = story.toReversed().map((line) => `${timeOfDay(line.atMs)} ${signed(line)}`)
  // Messages come from API objects and may contain control characters.
  return [...lines, ...events].slice(0, rows).map((line) => line.replace(/\p{Cc}/gu, ' ').slice(0, columns))
}

function signed({ tone, text }: Phrase): string {
  return `${toneSigns[tone]} ${text}`
}

function table(rows: readonly (readonly string[])[]): readonly string[] {
  return renderTable(rows).split('\n').slice(0, -1)
}

function failoverLine(frame: DashboardFrame): string {
  const faults = separateFaults(frame)
  const failover = lastFailover(frame)
  const last = failover ? `last failover ${failover.figure} · ${failover.cost}` : 'no failover yet'
  return faults.length === 0 ? last : `${last}  ✗ ${faults.map(faultLabel).join(', ')}`
}

function memberCells({ name, role, term, log, lag, fsyncP99Ms }: DisplayedMember): readonly string[] {
  const fsync = fsyncP99Ms === null ? null : describeDuration(fsyncP99Ms)
  const commit = log && `${log.commitIndex}${term === null ? ' (old)' : ''}`
  return [name, role, term, commit, lag, fsync, log?.terms.slice(-12).join(' ')].map(
    (cell) => `${cell ?? '–'}`,
  )
}

/** One character for each frame. */
function timeline({ members }: DashboardFrame, frames: readonly DashboardFrame[]): readonly string[] {
  const lane = (label: string, signOf: (frame: DashboardFrame) => string) =>
    label.padEnd(labelWidth) + frames.map(signOf).join('')
  return [
    ...members.map(({ name }, index) =>
      lane(shortNameOf(name, index), (frame) => roleSign(frame.members[index])),
    ),
    lane('faults', ({ faults }) => (faults.length > 0 ? '▒' : ' ')),
    lane('latency', latencySign),
  ]
}

function roleSign(member: DisplayedMember | undefined): string {
  if (member === undefined || member.term === null) return '×'
  if (member.role === 'leader') return '█'
  return member.role === 'follower' ? '─' : '?'
}

function latencySign({ traffic }: DashboardFrame): string {
  const acknowledged = traffic.writes.filter(({ ok }) => ok)
  if (acknowledged.length === 0) return ' '
  const slowestMs = Math.max(1, ...acknowledged.map(({ latencyMs }) => latencyMs))
  return bars.charAt(Math.min(bars.length - 1, Math.floor(Math.log(slowestMs) / Math.log(3))))
}

/** Apiservers and Leases are always shown, other processes only if they are not ready. */
function processLines({ processes, caches, leases, atMs }: DashboardFrame): readonly string[] {
  const shown = processes.filter(({ kind, state }) => kind === 'apiserver' || state !== 'ready')
  return table([
    ...shown.map((one) => [`${one.kind} ${one.name}`, signed(processPhrase(one, caches))]),
    ...leases.map((lease) => [`lease ${lease.name}`, signed(leasePhrase(lease, atMs))]),
  ])
}

function objectLines(rows: readonly ObjectRow[]): readonly string[] {
  const counts = ['Node', 'Pod'].map((kind) => {
    const all = rows.filter((row) => row.kind === kind)
    return `${counted(all.length, kind.toLowerCase())}, ${all.filter(({ tone }) => tone === 'good').length} ready`
  })
  const problems = rows.filter(({ tone }) => tone === 'bad').slice(0, problemsMax)
  return [
    counts.join(' · '),
    ...problems.map(({ kind, name, status, why }) => `✗ ${kind} ${name}: ${why ?? status}`),
  ]
}

export const topHelp: readonly string[] = [
  'q  quit',
  '?  show or hide this help',
  '',
  'In the timeline, each column is a quarter of a second:',
  '█ leader   ─ follower   ? candidate   × no response   ▒ fault',
  `${bars} the slowest test write, from 3 ms; each bar is three times the one before`,
  '',
  'To inject faults and to step through elections, open the link of "skedia dashboard".',
]
