/** Summarizes a recording for the terminal. See `docs/tutorials/profiling.md`. */
import type { DoctorProfile, ProfileRecording } from '../../../lib/platform/node/profiling/recorder.ts'
import {
  cpuStacks,
  heapStacks,
  type Stack,
  totalStackWeight,
} from '../../../lib/platform/node/profiling/stacks.ts'
import { counted, describeDuration } from '../../../lib/trace/wording.ts'
import { functionOf, partOf } from './parts.ts'

/** What a process did during a recording. The findings give its costs divided by `count`. */
export interface Work {
  readonly count: number
  readonly unit: 'request' | 'operation' | 'second'
}

type Row = readonly [name: string, amount: number]

/** The frames must have source names. `topCount` functions are listed. */
export function findingsOf(recording: ProfileRecording, work: Work, topCount: number): readonly string[] {
  if (recording.tool === 'doctor') return healthLines(recording.profile)
  if (recording.tool === 'flame') return cpuLines(recording, work, topCount)
  const stacks = heapStacks(recording.profile)
  return [
    `allocated ${megabytes(totalStackWeight(stacks))}`,
    ...functionLines(stacks, topCount),
    ...partLines('kB allocated', sumBy(stacks, partOf, totalStackWeight(stacks) / 1000), work),
  ]
}

function cpuLines(
  { profile, cpu }: ProfileRecording & { readonly tool: 'flame' },
  work: Work,
  topCount: number,
): readonly string[] {
  const stacks = cpuStacks(profile)
  const { samples = [], timeDeltas = [] } = profile
  const intervalMs = quantile(timeDeltas, 0.5) / 1000
  const busyMs = totalStackWeight(stacks) * intervalMs
  const processMs = cpu?.processMs ?? busyMs
  const mainMs = cpu?.mainThreadMs || Math.min(busyMs, processMs)
  const rows = sumBy(withoutDiskWaits(stacks, (busyMs - mainMs) / intervalMs), partOf, 1000 * mainMs)
  return [
    `busy ${Math.round(busyMs)} ms (${percent(totalStackWeight(stacks), samples.length)})`,
    ...functionLines(stacks, topCount),
    ...partLines(
      'µs of CPU time',
      [...rows, ['other threads', 1000 * Math.max(0, processMs - mainMs)]],
      work,
    ),
  ]
}

/**
 * Removes the samples in which the main thread waited for the disk. Their number is the busy time minus the
 * CPU time. They are all taken from `fdatasync`, because it is the only call that blocks that thread.
 */
function withoutDiskWaits(stacks: readonly Stack[], waitingSamples: number): readonly Stack[] {
  const isSync = ({ frames }: Stack): boolean => frames.at(-1)?.functionName === 'fdatasync'
  const kept = Math.max(0, 1 - Math.max(0, waitingSamples) / totalStackWeight(stacks.filter(isSync)))
  return stacks.map((stack) => (isSync(stack) ? { ...stack, weight: stack.weight * kept } : stack))
}

function functionLines(stacks: readonly Stack[], topCount: number): readonly string[] {
  return sumBy(stacks, functionOf, 1)
    .slice(0, topCount)
    .map(([name, share]) => `${percent(share, 1).padStart(7)}  ${name}`)
}

function partLines(quantity: string, rows: readonly Row[], { count, unit }: Work): readonly string[] {
  const total = rows.reduce((sum, [, amount]) => sum + amount, 0)
  return [
    '',
    `${quantity} per ${unit}, over ${counted(count, unit)}`,
    ...[...rows, ['total', total] as const].map(
      ([name, amount]) =>
        `${(amount / count).toFixed(1).padStart(9)}${percent(amount, total).padStart(9)}  ${name}`,
    ),
  ]
}

function healthLines({ samples, pauses }: DoctorProfile): readonly string[] {
  const row = (name: string, values: readonly number[], show: (value: number) => string): string =>
    name.padEnd(24) + [0.5, 0.99, 1].map((q) => show(quantile(values, q)).padStart(10)).join('')
  return [
    ''.padEnd(24) + ['median', 'p99', 'maximum'].map((title) => title.padStart(10)).join(''),
    row(
      'CPU, of one core',
      samples.map(({ cpu }) => cpu),
      (cpu) => percent(cpu, 1),
    ),
    row(
      'event-loop delay',
      samples.map(({ delay }) => delay),
      describeDuration,
    ),
    row(
      counted(pauses.length, 'GC pause'),
      pauses.map(({ durationMs }) => durationMs),
      describeDuration,
    ),
    row(
      'heap in use',
      samples.map(({ memory }) => memory.heapUsed),
      megabytes,
    ),
    row(
      'resident memory',
      samples.map(({ memory }) => memory.rss),
      megabytes,
    ),
    row(
      'handles',
      samples.map(({ handles }) => handles),
      String,
    ),
  ]
}

/** Divides `total` among the names by their weight. The largest comes first. */
function sumBy(stacks: readonly Stack[], nameOf: (stack: Stack) => string, total: number): readonly Row[] {
  const sums = new Map<string, number>()
  const scale = total / (totalStackWeight(stacks) || 1)
  for (const stack of stacks) {
    const name = nameOf(stack)
    sums.set(name, (sums.get(name) ?? 0) + stack.weight * scale)
  }
  return [...sums].sort(([, a], [, b]) => b - a)
}

function quantile(values: readonly number[], q: number): number {
  return values.toSorted((a, b) => a - b)[Math.ceil(q * values.length) - 1] ?? 0
}

function percent(amount: number, total: number): string {
  return `${((100 * amount) / (total || 1)).toFixed(1)} %`
}

function megabytes(sizeBytes: number): string {
  return `${Math.round(sizeBytes / 1e6)} MB`
}
