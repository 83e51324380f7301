/**
 * Explains a scheduling decision per node, plugin and score. It is recorded as an event on the pod, with a
 * message for `kubectl describe pod` and a JSON annotation for `skedia why`. Pure.
 */
import { fieldOf, isArray } from '../lib/api/meta/json.ts'
import type { Event } from '../lib/api/types.ts'
import { isDefined } from '../lib/platform/narrowing.ts'
import type { NodeInfo } from './cache/node-info.ts'
import { totalAt } from './framework/framework.ts'
import type { SchedulingRejection } from './framework/rejection.ts'
import type { SchedulingEventText } from './scheduler-api.ts'
import type { NodeChoice } from './scheduling-cycle.ts'

export interface SchedulingExplanation {
  /** Absent when no node fits. */
  readonly chosen?: string | undefined
  /** Node counts. Nodes that are neither feasible nor rejected were not evaluated. */
  readonly counts: { readonly all: number; readonly fitting: number; readonly refused: number }
  /** The plugins that scored; none unless several nodes fit. */
  readonly plugins: readonly { readonly name: string; readonly weight: number }[]
  /** The chosen node first, then by descending total. May be truncated. */
  readonly fitting: readonly FittingNode[]
  /** May be truncated. */
  readonly refused: readonly RefusedNode[]
}

interface FittingNode {
  readonly node: string
  readonly total: number
  /** The unweighted score from each of `plugins`. */
  readonly scores: readonly number[]
}

interface RefusedNode {
  readonly node: string
  /** The first plugin that rejected the node. */
  readonly plugin: string
  readonly reason: string
}

export const explanationReason = 'NodesConsidered'
const annotation = 'skedia.dev/nodes-considered'
/** An event lists at most this many feasible nodes, and as many rejected ones. */
const recordedNodesMax = 20
/** Leaves room for the closing sentence within an event's 1,024 characters. */
const sentencesLengthMax = 900

/** Explains a cycle that ran over `nodes`. */
export function explainChoice(choice: NodeChoice, nodes: readonly NodeInfo[]): SchedulingExplanation {
  const { nodeName: chosen, feasible, scores, diagnosis } = choice
  const fitting = feasible
    .map(({ name }, index) => ({
      node: name,
      total: totalAt(scores, index),
      scores: scores.map((plugin) => plugin.scores[index] ?? 0),
    }))
    .sort(
      (a, b) => Number(b.node === chosen) - Number(a.node === chosen) || b.total - a.total || byNode(a, b),
    )
  const { rejections, absentRejection } = diagnosis
  const fits = new Set(feasible)
  const refusedAs = (node: string, { plugin, reasons }: SchedulingRejection): RefusedNode => ({
    node,
    plugin,
    reason: reasons.join(', '),
  })
  const filtered = Array.from(rejections, ([name, rejection]) => refusedAs(name, rejection)).sort(byNode)
  const excluded = absentRejection
    ? nodes
        .filter((node) => !fits.has(node) && !rejections.has(node.name))
        .map(({ name }) => refusedAs(name, absentRejection))
    : []
  const refused = [...filtered, ...excluded]
  return {
    chosen,
    counts: { all: nodes.length, fitting: fitting.length, refused: refused.length },
    plugins: scores.map(({ plugin, weight }) => ({ name: plugin, weight })),
    fitting,
    refused,
  }
}

/** The event that records an explanation. */
export function explanationEvent(whole: SchedulingExplanation): SchedulingEventText {
  const explanation = {
    ...whole,
    fitting: whole.fitting.slice(0, recordedNodesMax),
    refused: whole.refused.slice(0, recordedNodesMax),
  }
  return {
    type: 'Normal',
    reason: explanationReason,
    message: summaryOf(explanation),
    annotations: { [annotation]: JSON.stringify(explanation) },
  }
}

/** Parses an event's explanation. Anyone can write events, so a malformed one is ignored. */
export function recordedExplanation({
  metadata,
}: Pick<Event, 'metadata'>): SchedulingExplanation | undefined {
  try {
    const value: unknown = JSON.parse(metadata.annotations?.[annotation] ?? 'null')
    return isExplanation(value) ? value : undefined
  } catch {
    return undefined // invalid JSON
  }
}

function isExplanation(value: unknown): value is SchedulingExplanation {
  const has = (item: unknown, type: string, ...fields: readonly string[]) =>
    fields.every((field) => typeof fieldOf(item, field) === type)
  const isListOf = (field: string, isItem: (item: unknown) => boolean) => {
    const list = fieldOf(value, field)
    return isArray(list) && list.every(isItem)
  }
  return (
    has(fieldOf(value, 'counts'), 'number', 'all', 'fitting', 'refused') &&
    isListOf('plugins', (item) => has(item, 'string', 'name') && has(item, 'number', 'weight')) &&
    isListOf(
      'fitting',
      (item) =>
        has(item, 'string', 'node') && has(item, 'number', 'total') && isArray(fieldOf(item, 'scores')),
    ) &&
    isListOf('refused', (item) => has(item, 'string', 'node', 'plugin', 'reason'))
  )
}

/** One sentence per node, up to the length limit. Plugins that scored all nodes equally are omitted. */
function summaryOf({ chosen, counts, plugins, fitting, refused }: SchedulingExplanation): string {
  const differs = plugins.map((_, index) =>
    fitting.some(({ scores }) => scores[index] !== fitting[0]?.scores[index]),
  )
  const scored = ({ node, total, scores }: FittingNode): string => {
    const verdict = `${node} ${node === chosen ? 'was chosen' : 'fits'}`
    if (plugins.length === 0) return `${verdict} without scoring.`
    const parts = plugins
      .map(({ name, weight }, index) => (differs[index] ? `${name} ${scores[index]}x${weight}` : undefined))
      .filter(isDefined)
    return `${verdict} with score ${total} (${parts.join(', ') || 'a tie'}).`
  }
  const sentences = [
    ...fitting.map(scored),
    ...refused.map(({ node, plugin, reason }) => `${node} was refused by ${plugin}: ${reason}.`),
  ]
  while (sentences.join(' ').length > sentencesLengthMax) sentences.pop()
  const more = counts.all - sentences.length
  return [...sentences, ...(more > 0 ? [`For ${more} more node(s) see "skedia why".`] : [])].join(' ')
}

function byNode(a: { readonly node: string }, b: { readonly node: string }): number {
  return a.node < b.node ? -1 : 1
}
