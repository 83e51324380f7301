/**
 * Selects a node for one pod from one snapshot. It awaits only extenders and modifies only the cycle state.
 * Large clusters are sampled (`nodesToFind`), starting where the last cycle stopped. Ties are broken
 * randomly.
 *
 * Source: `pkg/scheduler/schedule_one.go`.
 */
import { isDefined } from '../lib/platform/narrowing.ts'
import type { Random } from '../lib/platform/random.ts'
import type { NodeInfo } from './cache/node-info.ts'
import type { PodInfo } from './cache/pod-info.ts'
import type { SchedulingSnapshot } from './cache/snapshot.ts'
import type { Extenders } from './extenders/extenders.ts'
import type { CycleState } from './framework/cycle-state.ts'
import type { Diagnosis } from './framework/diagnosis.ts'
import { type Framework, type PluginScores, totalAt } from './framework/framework.ts'
import type { SchedulingRejection } from './framework/rejection.ts'

/** The node index at which the next cycle starts. */
export interface NodeCursor {
  nextIndex: number
}

export interface Cycle {
  readonly framework: Framework
  readonly extenders: Extenders
  readonly percentageOfNodesToScore: number
  readonly state: CycleState
  readonly pod: PodInfo
  readonly snapshot: SchedulingSnapshot
  readonly rotation: NodeCursor
  readonly random: Random
  readonly signal: AbortSignal
}

interface Found {
  readonly feasible: readonly NodeInfo[]
  /** Why the other nodes were rejected. */
  readonly diagnosis: Diagnosis
}

export interface NodeChoice extends Found {
  /** Undefined when no node fits. */
  readonly nodeName: string | undefined
  /** The scores of the feasible nodes. Empty if there were fewer than two. */
  readonly scores: readonly PluginScores[]
}

/** Clusters up to this size are evaluated in full. */
const nodesToFindMin = 100
const percentMin = 5

/** The number of feasible nodes to find. A `percentage` of 0 adapts to cluster size, from 50% down to 5%. */
export function nodesToFind({ nodesTotal, percentage }: { nodesTotal: number; percentage: number }): number {
  if (nodesTotal < nodesToFindMin) return nodesTotal
  const percent = percentage || Math.max(percentMin, 50 - Math.floor(nodesTotal / 125))
  return Math.max(nodesToFindMin, Math.floor((nodesTotal * percent) / 100))
}

/** Selects a node for the pod, or explains why none fits. @throws errors from plugins and extenders */
export async function chooseNode(cycle: Cycle): Promise<NodeChoice> {
  const { framework, extenders, state, pod, random, signal } = cycle
  const { feasible, diagnosis } = await findFeasible(cycle)
  if (feasible.length <= 1) return { feasible, diagnosis, scores: [], nodeName: feasible[0]?.name }
  const scores = [...framework.score(state, pod, feasible), ...(await extenders.score(pod, feasible, signal))]
  return { feasible, diagnosis, scores, nodeName: pickBest(feasible, scores, random)?.name }
}

async function findFeasible(cycle: Cycle): Promise<Found> {
  const { framework, state, pod, snapshot } = cycle
  const rejections = new Map<string, SchedulingRejection>()
  const blank: Diagnosis = {
    nodesTotal: snapshot.nodes.length,
    rejections,
    absentRejection: undefined,
    preFilterMessage: '',
  }
  const outcome = framework.preFilter(state, pod, snapshot.nodes)
  if (outcome.kind === 'rejected') {
    const { rejection } = outcome
    return {
      feasible: [],
      diagnosis: { ...blank, absentRejection: rejection, preFilterMessage: rejection.reasons.join(', ') },
    }
  }
  const { nodeNames, absent } = outcome
  // Try the nominated node first.
  const nominated = snapshot.get(pod.pod.status.nominatedNodeName ?? '')
  if (nominated && (nodeNames === undefined || nodeNames.has(nominated.name))) {
    const feasible = await filterNodes(cycle, [nominated], new Map())
    if (feasible.length > 0) return { feasible, diagnosis: blank }
  }
  const candidates = nodeNames
    ? [...nodeNames].map((name) => snapshot.get(name)).filter(isDefined)
    : snapshot.nodes
  const feasible = await filterNodes(cycle, candidates, rejections)
  const isEachLookedAt = feasible.length + rejections.size === candidates.length
  return { feasible, diagnosis: { ...blank, absentRejection: isEachLookedAt ? absent : undefined } }
}

/**
 * Returns the feasible candidates and records the others in `rejections`. The search continues while
 * extenders reject every node found.
 */
async function filterNodes(
  cycle: Cycle,
  candidates: readonly NodeInfo[],
  rejections: Map<string, SchedulingRejection>,
): Promise<readonly NodeInfo[]> {
  const { framework, extenders, state, pod, snapshot, rotation, signal } = cycle
  const enough = nodesToFind({ nodesTotal: candidates.length, percentage: cycle.percentageOfNodesToScore })
  const start = rotation.nextIndex
  let feasible: NodeInfo[] = []
  let evaluated = 0
  while (feasible.length === 0 && evaluated < candidates.length) {
    for (; evaluated < candidates.length && feasible.length < enough; evaluated += 1) {
      const node = candidates[(start + evaluated) % candidates.length]
      if (node === undefined) continue
      const rejection = framework.filterWithNominated(state, pod, node)
      if (rejection) rejections.set(node.name, rejection)
      else feasible.push(node)
    }
    rotation.nextIndex = (start + evaluated) % snapshot.nodes.length
    const refused = await extenders.filter(pod, feasible, signal)
    for (const [name, rejection] of refused) rejections.set(name, rejection)
    if (refused.size > 0) feasible = feasible.filter(({ name }) => !refused.has(name))
  }
  return feasible
}

/** Picks uniformly among the highest-scoring nodes. */
function pickBest(
  nodes: readonly NodeInfo[],
  scores: readonly PluginScores[],
  random: Random,
): NodeInfo | undefined {
  const totals = nodes.map((_, index) => totalAt(scores, index))
  const highest = totals.reduce((max, total) => Math.max(max, total))
  const best = nodes.filter((_, index) => totals[index] === highest)
  return best[random.int(best.length)]
}
