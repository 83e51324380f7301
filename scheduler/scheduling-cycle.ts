/**
 * Chooses a node for one pod over one snapshot. It waits for nothing but extenders, and has no effect but the
 * plugins' notes in the cycle's state. Of many nodes only a part is looked at (`nodesToFind`), each time
 * starting where the last cycle ended, so that all nodes get their turn; of equally good ones one is drawn.
 *
 * Source: `pkg/scheduler/schedule_one.go`.
 */
import type { Random } from '../platform/random.ts'
import type { NodeInfo } from './cache/node-info.ts'
import type { PodInfo } from './cache/pod-info.ts'
import type { Snapshot } from './cache/snapshot.ts'
import type { Extenders } from './extenders/extenders.ts'
import type { CycleState } from './framework/cycle-state.ts'
import type { Diagnosis } from './framework/diagnosis.ts'
import { type Framework, type PluginScores, totalAt } from './framework/framework.ts'
import type { Rejection } from './framework/rejection.ts'

/** Where the next cycle starts to look. Kept from cycle to cycle by the scheduler. */
export interface Rotation {
  nextIndex: number
}

export interface Cycle {
  readonly framework: Framework
  readonly extenders: Extenders
  readonly percentageOfNodesToScore: number
  readonly state: CycleState
  readonly pod: PodInfo
  readonly snapshot: Snapshot
  readonly rotation: Rotation
  readonly random: Random
  readonly signal: AbortSignal
}

interface Found {
  readonly feasible: readonly NodeInfo[]
  /** Why the others were refused. */
  readonly diagnosis: Diagnosis
}

export interface Choice extends Found {
  /** Undefined when no node fits. */
  readonly nodeName: string | undefined
  /** Of the feasible nodes; empty unless there were several to choose from. */
  readonly scores: readonly PluginScores[]
}

/** Up to this many nodes, all are looked at. */
const nodesToFindMin = 100
const percentMin = 5

/**
 * How many feasible nodes are enough. With `percentage` 0: all of few, half of hundreds, a twentieth of many.
 */
export function nodesToFind({ nodesTotal, percentage }: { nodesTotal: number; percentage: number }): number {
  if (nodesTotal < nodesToFindMin) return nodesTotal
  const percent = percentage || Math.max(percentMin, 50 - Math.floor(nodesTotal / 125))
  return Math.max(nodesToFindMin, Math.floor((nodesTotal * percent) / 100))
}

/** Chooses a node for `pod`, or says why none fits. @throws what a plugin or an extender threw */
export async function chooseNode(cycle: Cycle): Promise<Choice> {
  const { framework, extenders, state, pod, random, signal } = cycle
  const { feasible, diagnosis } = await findFeasible(cycle)
  if (feasible.length <= 1) return { feasible, diagnosis, scores: [], nodeName: feasible[0]?.name }
  const scores = [...framework.score(state, pod, feasible), ...(await extenders.score(pod, feasible, signal))]
  return { feasible, diagnosis, scores, nodeName: pickBest(feasible, scores, random)?.name }
}

async function findFeasible(cycle: Cycle): Promise<Found> {
  const { framework, state, pod, snapshot } = cycle
  const rejections = new Map<string, Rejection>()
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
  // A node that preemption has promised is taken if it fits, before others are looked at.
  const nominated = snapshot.get(pod.pod.status?.nominatedNodeName ?? '')
  if (nominated && nodeNames?.has(nominated.name) !== false) {
    const feasible = await filterNodes(cycle, [nominated], new Map())
    if (feasible.length > 0) return { feasible, diagnosis: blank }
  }
  const candidates = nodeNames ? [...nodeNames].flatMap((name) => snapshot.get(name) ?? []) : snapshot.nodes
  const feasible = await filterNodes(cycle, candidates, rejections)
  const isEachLookedAt = feasible.length + rejections.size === candidates.length
  return { feasible, diagnosis: { ...blank, absentRejection: isEachLookedAt ? absent : undefined } }
}

/**
 * Gives the candidates that fit and notes the others in `rejections`. It goes on while extenders refuse all
 * it found.
 */
async function filterNodes(
  cycle: Cycle,
  candidates: readonly NodeInfo[],
  rejections: Map<string, Rejection>,
): Promise<readonly NodeInfo[]> {
  const { framework, extenders, state, pod, snapshot, rotation, signal } = cycle
  const enough = nodesToFind({ nodesTotal: candidates.length, percentage: cycle.percentageOfNodesToScore })
  const start = rotation.nextIndex
  let feasible: NodeInfo[] = []
  let looked = 0
  while (feasible.length === 0 && looked < candidates.length) {
    for (; looked < candidates.length && feasible.length < enough; looked += 1) {
      const node = candidates[(start + looked) % candidates.length]
      if (node === undefined) continue
      const rejection = framework.filterWithNominated(state, pod, node)
      if (rejection) rejections.set(node.name, rejection)
      else feasible.push(node)
    }
    rotation.nextIndex = (start + looked) % snapshot.nodes.length
    const refused = await extenders.filter(pod, feasible, signal)
    for (const [name, rejection] of refused) rejections.set(name, rejection)
    if (refused.size > 0) feasible = feasible.filter(({ name }) => !refused.has(name))
  }
  return feasible
}

/** Of the best, each with the same chance. */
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
