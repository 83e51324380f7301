/**
 * Decides which nodes should run a daemon pod, and builds that pod with its node affinity and default
 * tolerations.
 * Source: Kubernetes pkg/controller/daemon/util/daemonset_util.go, daemon_controller.go
 * (NodeShouldRunDaemonPod).
 */
import { daemonSets, templateGeneration } from '../../lib/api/apps/daemon-set.ts'
import { matchesRequiredNodeAffinity } from '../../lib/api/core/node-affinity.ts'
import { findUntoleratedTaint } from '../../lib/api/core/taints.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { DaemonSet, Node, Pod, Unsaved } from '../../lib/api/persisted.ts'
import type { PodSpec, Toleration } from '../../lib/api/types.ts'
import { podFromTemplate } from '../framework/pod-control.ts'
import { revisionHashLabel } from '../framework/revisions.ts'

export const generationLabel = 'pod-template-generation'

const taint = (name: string, effect: string): Toleration => ({
  key: `node.kubernetes.io/${name}`,
  operator: 'Exists',
  effect,
})

const daemonTolerations: readonly Toleration[] = [
  taint('not-ready', 'NoExecute'),
  taint('unreachable', 'NoExecute'),
  taint('disk-pressure', 'NoSchedule'),
  taint('memory-pressure', 'NoSchedule'),
  taint('pid-pressure', 'NoSchedule'),
  taint('unschedulable', 'NoSchedule'),
]

function withDaemonTolerations(spec: PodSpec): PodSpec {
  const own = spec.tolerations ?? []
  const wanted = [
    ...daemonTolerations,
    ...(spec.hostNetwork ? [taint('network-unavailable', 'NoSchedule')] : []),
  ]
  // If the template has one of the wanted tolerations with `tolerationSeconds`, remove that time limit.
  const widened = own.map(
    (known) => wanted.find((one) => deepEqual(one, { ...known, tolerationSeconds: undefined })) ?? known,
  )
  return { ...spec, tolerations: [...widened, ...wanted.filter((one) => !widened.includes(one))] }
}

export interface NodeFit {
  readonly shouldRun: boolean
  /** Whether an existing pod may keep running. A NoSchedule taint does not evict it; NoExecute does. */
  readonly mayStay: boolean
}

export function fitOf(set: DaemonSet, node: Node): NodeFit {
  const spec = set.spec.template.spec
  const no = { shouldRun: false, mayStay: false }
  if (spec.nodeName && spec.nodeName !== node.metadata.name) return no
  if (!matchesRequiredNodeAffinity({ spec }, node)) return no
  const { tolerations } = withDaemonTolerations(spec)
  const taints = node.spec.taints
  if (!findUntoleratedTaint(taints, tolerations, ['NoSchedule', 'NoExecute']))
    return { shouldRun: true, mayStay: true }
  return { shouldRun: false, mayStay: !findUntoleratedTaint(taints, tolerations, ['NoExecute']) }
}

/**
 * Builds the pod for a node. An affinity to the node's name replaces the template's required node affinity.
 */
export function daemonPod(
  set: DaemonSet,
  options: { readonly nodeName: string; readonly hash: string },
): Unsaved<Pod> {
  const pod = podFromTemplate(set.spec.template, set, daemonSets)
  const spec = withDaemonTolerations(pod.spec ?? { containers: [] })
  const matchFields = [{ key: 'metadata.name', operator: 'In', values: [options.nodeName] }]
  const affinity = {
    ...spec.affinity,
    nodeAffinity: {
      ...spec.affinity?.nodeAffinity,
      requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [{ matchFields }] },
    },
  }
  const generation = set.metadata.annotations?.[templateGeneration] ?? '1'
  const labels = { ...pod.metadata.labels, [revisionHashLabel]: options.hash, [generationLabel]: generation }
  return { ...pod, metadata: { ...pod.metadata, labels }, spec: { ...spec, affinity } }
}

/** The node that a daemon pod is bound to, or that its affinity targets. */
export function targetNode(pod: Unsaved<Pod>): string | undefined {
  if (pod.spec?.nodeName) return pod.spec.nodeName
  const terms =
    pod.spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? []
  const fields = terms.flatMap((term) => term.matchFields ?? [])
  return fields.find(({ key, operator }) => key === 'metadata.name' && operator === 'In')?.values?.[0]
}
