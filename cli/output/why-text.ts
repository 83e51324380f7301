/** Formats the output of `skedia why`. Pure. */
import type { SchedulingExplanation } from '../../scheduler/index.ts'
import { renderTable } from './table.ts'

/** What `skedia why` reports. `--json` prints this object. */
export interface WhyReport {
  /** `namespace/name` */
  readonly pod: string
  readonly node: string | undefined
  readonly nominatedNode: string | undefined
  readonly gates: readonly string[]
  /** The message of the PodScheduled condition. */
  readonly message: string | undefined
  readonly schedulerName: string | undefined
  /** Undefined if the explanation comes from a dry run. */
  readonly recordedAt: string | undefined
  /** Undefined if no known profile has the pod's scheduler name. */
  readonly explanation: SchedulingExplanation | undefined
}

/** The pod's placement, followed by tables of the feasible and the rejected nodes. */
export function renderWhy(report: WhyReport): string {
  const { pod, schedulerName, recordedAt, explanation } = report
  const head = `${pod} ${stateOf(report)}\n`
  if (explanation === undefined)
    return `${head}It requests the scheduler "${schedulerName}", which matches no known profile. Start that scheduler, or pass its configuration with --config.\n`
  const { counts, fitting, refused } = explanation
  const source = recordedAt
    ? `Decided by ${schedulerName} at ${recordedAt}`
    : 'A dry run on the cluster as it is now, without extenders'
  const unseen = counts.all - counts.fitting - counts.refused
  const unlisted = counts.all - fitting.length - refused.length
  const parts = [
    `${head}${source}: ${counts.fitting} of ${counts.all} nodes fit${unseen > 0 ? `, ${unseen} were not evaluated` : ''}.\n`,
  ]
  if (fitting.length > 0) parts.push(renderScores(explanation, recordedAt !== undefined))
  if (refused.length > 0)
    parts.push(
      renderTable(
        [
          ['node', 'refused by', 'reason'],
          ...refused.map(({ node, plugin, reason }) => [node, plugin, reason]),
        ],
        '  ',
      ),
    )
  if (unlisted > 0) parts.push(`${unlisted} more nodes are not in the record; --now shows every node.\n`)
  return parts.join('\n')
}

function stateOf({ node, nominatedNode, gates, message }: WhyReport): string {
  if (node !== undefined) return `is on ${node}.`
  if (gates.length > 0) return `waits for its scheduling gates: ${gates.join(', ')}.`
  if (nominatedNode !== undefined) return `waits for preempted pods to leave ${nominatedNode}.`
  return message ? `has no node: ${message}` : 'has no node yet.'
}

function renderScores({ chosen, plugins, fitting }: SchedulingExplanation, isRecorded: boolean): string {
  if (plugins.length === 0)
    return fitting.map(({ node }) => `  ${node} fits; no scores were needed\n`).join('')
  const rows = fitting.map(({ node, total, scores }) => {
    // Ties are broken randomly, so a dry run cannot predict the scheduler's choice.
    const top = isRecorded ? (node === chosen ? 'chosen' : 'tied') : 'best'
    const verdict = total === fitting[0]?.total ? top : 'fits'
    return [node, verdict, `${total}`, ...scores.map(String)]
  })
  const headings = plugins.map(({ name, weight }) => (weight === 1 ? name : `${name}×${weight}`))
  return renderTable([['node', '', 'total', ...headings], ...rows], '  ')
}
