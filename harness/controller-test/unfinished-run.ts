/** Describes what a run had shown when the time limit or a signal ended the test. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Perturbation } from './perturbation.ts'
import {
  isFault,
  isWrite,
  outputOf,
  plural,
  problemTitle,
  requestText,
  describeCounts,
} from './report-text.ts'
import type { Problem, TraceEntry } from './types.ts'

export interface UnfinishedRun {
  readonly step: string
  readonly injected: readonly Perturbation[]
  /** Why the controller exited by itself in that step. */
  readonly exits: readonly string[]
  /** The controller might still have repaired these problems. */
  readonly problems: readonly Problem[]
  readonly trace: readonly TraceEntry[]
}

const linesMax = 4

/**
 * Whether the controller exits more often than the faults explain. It may exit when a fault makes a write
 * fail, but it must then be able to start again.
 */
export function keepsExiting({ exits, injected }: UnfinishedRun): boolean {
  return exits.length > 1 + injected.filter(({ kind }) => kind !== 'crash').length
}

/** Undefined if the run had shown nothing unusual. */
export function describeUnfinished({
  step,
  injected,
  exits,
  problems,
  trace,
}: UnfinishedRun): string | undefined {
  const sinceFault = injected.length === 0 ? [] : trace.slice(trace.findLastIndex(isFault) + 1)
  const refused = sinceFault
    .map((entry) =>
      entry.type === 'request' && isWrite(entry) && entry.request.status >= 400
        ? requestText(entry.request)
        : undefined,
    )
    .filter(isDefined)
  const lines = [
    ...problems.slice(0, linesMax).map((problem) => {
      const diff = problem.type === 'different' ? ` (${problem.details.slice(0, 2).join(', ')})` : ''
      return `${problemTitle(problem)}${diff}`
    }),
    ...(refused.length > 0
      ? [`refused since the last fault: ${describeCounts(refused.slice(-linesMax))}`]
      : []),
    ...(exits.length > 0 ? [`the controller exited ${plural(exits.length, 'time')} by itself`] : []),
  ]
  if (lines.length === 0) return undefined
  const output = exits.length + refused.length > 0 ? outputOf(trace).slice(-linesMax) : []
  const faults = injected.length === 0 ? 'without faults' : `after ${injected.at(-1)?.id}`
  const title = `a run was cut short in ${step}, ${faults}, so this is not confirmed:`
  return [title, ...lines, ...output.map((line) => `| ${line}`)].join('\n     ')
}
