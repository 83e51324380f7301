/**
 * Ranks pods for scale-down. This is a total order in which the first difference decides.
 *
 *   unscheduled → Pending < Unknown < Running → not ready → lower deletion cost → more co-located siblings
 *   → ready for a shorter time → more restarts → newer → uid
 *
 * Ages are compared on a log2 scale, so that scale-down does not always pick the newest of similar pods.
 * Upstream breaks ties within a bucket by uid before comparing restarts, which is not transitive; here the
 * uid comes last.
 * Source: Kubernetes pkg/controller/controller_utils.go (ActivePodsWithRanks).
 */
import { isPodReady, podCondition } from '../../lib/api/core/pod-conditions.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import { compareTexts } from './adoption.ts'

const deletionCostAnnotation = 'controller.kubernetes.io/pod-deletion-cost'
const phaseRank: Readonly<Record<string, number>> = { Pending: 0, Unknown: 1, Running: 2 }

/** The pod-deletion-cost annotation; 0 if it is absent or invalid. */
function deletionCost(pod: Pod): number {
  const text = pod.metadata.annotations?.[deletionCostAnnotation] ?? '0'
  return /^(0|-?[1-9]\d*)$/.test(text) ? Number(text) : 0
}

/** Sorts `pods` in deletion order. `siblings` determine how many related pods share each node. */
export function rankForDeletion(
  pods: readonly Pod[],
  siblings: readonly Pod[],
  nowMs: number,
): readonly Pod[] {
  const perNode = new Map<string, number>()
  for (const { spec } of siblings) {
    const node = spec.nodeName ?? ''
    if (node !== '') perNode.set(node, (perNode.get(node) ?? 0) + 1)
  }
  const ranked = pods.map((pod) => ({ pod, rank: rankOf(pod, perNode, nowMs) }))
  return ranked.sort((a, b) => compareRanks(a.rank, b.rank)).map(({ pod }) => pod)
}

interface Rank {
  /** Compared lexicographically, lowest first. */
  readonly numbers: readonly number[]
  readonly uid: string
}

function rankOf(pod: Pod, perNode: ReadonlyMap<string, number>, nowMs: number): Rank {
  const node = pod.spec.nodeName ?? ''
  const isReady = isPodReady(pod)
  const readyMs = isReady ? parseApiTime(podCondition(pod, 'Ready')?.lastTransitionTime) : undefined
  return {
    numbers: [
      node === '' ? 0 : 1,
      phaseRank[pod.status.phase ?? ''] ?? 0,
      isReady ? 1 : 0,
      deletionCost(pod),
      -(perNode.get(node) ?? 0),
      ageBucket(readyMs, nowMs),
      -restartsOf(pod),
      ageBucket(parseApiTime(pod.metadata.creationTimestamp), nowMs),
    ],
    uid: pod.metadata.uid,
  }
}

/** The log2 of an age in seconds. A missing time sorts first, like upstream's zero time. */
function ageBucket(sinceMs: number | undefined, nowMs: number): number {
  if (sinceMs === undefined) return -2
  const ageSeconds = (nowMs - sinceMs) / 1000
  return ageSeconds < 1 ? -1 : Math.floor(Math.log2(ageSeconds))
}

function restartsOf(pod: Pod): number {
  return Math.max(0, ...(pod.status.containerStatuses ?? []).map((status) => status.restartCount))
}

function compareRanks(a: Rank, b: Rank): number {
  for (const [index, number] of a.numbers.entries()) {
    const difference = number - (b.numbers[index] ?? 0)
    if (difference !== 0) return difference
  }
  return compareTexts(a.uid, b.uid)
}
