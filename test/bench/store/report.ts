/** Formats results as a text table, Markdown or JSON. */
import { cpus, totalmem } from 'node:os'
import { median } from '../statistics.ts'

/** One measured quantity of one subject, all rounds. */
export interface BenchRow {
  /** `put 1 KiB, 100 clients`. */
  readonly what: string
  readonly subject: string
  readonly unit: 'per second' | 'ms' | 'MB' | 'times'
  readonly rounds: readonly number[]
  readonly p50Ms?: readonly number[]
  readonly p99Ms?: readonly number[]
  /** Microseconds per request by process, in the median round. */
  readonly cpuUs?: Readonly<Record<string, number>>
  readonly failed?: number
}

export interface BenchReport {
  readonly machine: Machine
  readonly etcd: string | undefined
  readonly connections: 'plaintext' | 'TLS'
  readonly seconds: number
  readonly rows: readonly BenchRow[]
}

interface Machine {
  readonly cpu: string
  readonly cores: number
  readonly memoryGb: number
  readonly node: string
}

export function thisMachine(): Machine {
  return {
    cpu: cpus()[0]?.model ?? 'unknown',
    cores: cpus().length,
    memoryGb: Math.round(totalmem() / 2 ** 30),
    node: process.versions.node,
  }
}

const number = (each: number): string =>
  each >= 100 ? Math.round(each).toLocaleString('en') : each.toFixed(each >= 10 ? 1 : 2)

/** Cells of the table: header first. */
function cells(report: BenchReport): readonly (readonly string[])[] {
  const header = [
    'what',
    'subject',
    'median',
    'unit',
    'p50 ms',
    'p99 ms',
    '× etcd',
    'µs CPU: leader',
    'follower',
    'client',
  ]
  const body = report.rows.map((row) => {
    const value = median(row.rounds)
    const peer = (subject: string) =>
      report.rows.find((other) => other.what === row.what && other.subject === subject)
    const etcd = row.subject.startsWith('skedia') ? peer('etcd gRPC') : undefined
    const { cpuUs } = row
    return [
      row.what,
      row.subject,
      number(value) + (row.failed ? ` (${row.failed} failed)` : ''),
      row.unit,
      row.p50Ms ? number(median(row.p50Ms)) : '',
      row.p99Ms ? number(median(row.p99Ms)) : '',
      etcd ? `${(value / median(etcd.rounds)).toFixed(2)}` : '',
      cpuUs ? number(cpuUs['leader'] ?? 0) : '',
      cpuUs ? number(((cpuUs['follower 1'] ?? 0) + (cpuUs['follower 2'] ?? 0)) / 2) : '',
      cpuUs ? number(cpuUs['client'] ?? 0) : '',
    ]
  })
  return [header, ...body]
}

export function reportAsText(report: BenchReport): string {
  const table = cells(report)
  const widths = (table[0] ?? []).map((_, column) =>
    Math.max(...table.map((row) => (row[column] ?? '').length)),
  )
  const lines = table.map((row) =>
    row
      .map((cell, column) =>
        column < 2 ? cell.padEnd(widths[column] ?? 0) : cell.padStart(widths[column] ?? 0),
      )
      .join('  '),
  )
  return `${heading(report)}\n\n${lines.join('\n')}\n`
}

export function toMarkdown(report: BenchReport): string {
  const [header = [], ...body] = cells(report)
  const line = (row: readonly string[]) => `| ${row.join(' | ')} |`
  const rule = header.map((_, column) => (column < 2 ? '---' : '---:'))
  return [heading(report), '', line(header), line(rule), ...body.map(line), ''].join('\n')
}

function heading({ machine, etcd, connections, seconds }: BenchReport): string {
  return (
    `${machine.cores} cores of ${machine.cpu}, ${machine.memoryGb} GB, Node ${machine.node}, ` +
    `${etcd === undefined ? 'etcd not installed' : `etcd ${etcd}`}, ${connections}; ${seconds} s per measurement.`
  )
}
