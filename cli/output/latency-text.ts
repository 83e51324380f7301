/** The tables of `skedia profile --tool latency`. */
import type { DeploymentProfile, WriteProfile } from '../../cluster/observer/profiling/latency/latency-run.ts'
import { writeStages, syncTimes } from '../../cluster/observer/profiling/latency/write-stages.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

export function renderStages({ writes, recordings }: WriteProfile): string {
  const totals = writes.map(({ startMs, endMs }) => endMs - startMs)
  const webhooks = [...recordings.values()]
    .flatMap(({ spans }) => spans)
    .filter(({ name }) => name.startsWith('webhook '))
  const details: readonly (readonly [string, readonly number[]])[] = [
    ['watch delivery', writes.map(({ watchMs }) => watchMs).filter(isDefined)],
    ...[...syncTimes(recordings)].map(([member, times]) => [`WAL sync of ${member}`, times] as const),
    ...[...new Set(webhooks.map(({ name }) => name))].map(
      (name) =>
        [
          name,
          webhooks.filter((span) => span.name === name).map((span) => span.endMs - span.startMs),
        ] as const,
    ),
  ]
  const heading = `${writes.length} writes, in ms`
  const width = Math.max(
    heading.length,
    ...[...writeStages, ...details.map(([name]) => name)].map(({ length }) => length),
  )
  const line = (name: string, cells: readonly string[]): string =>
    `   ${name.padEnd(width)}${cells.map((cell) => cell.padStart(9)).join('')}\n`
  const rows = writeStages
    .map((stage) => {
      const times = writes.map(({ segments }) =>
        sum(segments.map((one) => (one.stage === stage ? one.endMs - one.startMs : 0))),
      )
      const share = `${Math.round((100 * sum(times)) / sum(totals))}%`
      return sum(times) > 0 ? line(stage, [...figuresOf(times), share]) : undefined
    })
    .filter(isDefined)
  return [
    line(heading, ['median', 'p99', 'mean', 'share']),
    ...rows,
    line('whole write', [...figuresOf(totals), '100%']),
    '\n',
    ...details.filter(([, times]) => times.length > 0).map(([name, times]) => line(name, figuresOf(times))),
  ].join('')
}

export function renderMilestones({ milestones }: DeploymentProfile): string {
  return milestones.map(({ name, afterMs }) => `   ${afterMs.toFixed(0).padStart(6)} ms  ${name}\n`).join('')
}

function figuresOf(times: readonly number[]): readonly string[] {
  const sorted = times.toSorted((a, b) => a - b)
  const quantiles = [0.5, 0.99].map((share) => sorted[Math.floor(share * sorted.length)] ?? 0)
  return [...quantiles, sum(times) / times.length].map((ms) => ms.toFixed(2))
}
