/** The nodes and pods of the scheduler's benchmark. Pods come as applications of 50 replicas. */
import type { Node, Pod } from '../../../lib/api/persisted.ts'
import type { LabelSelector, PodSpec } from '../../../lib/api/types.ts'
import { nodeOfShape, podOfShape } from '../../../scheduler/testing/objects.ts'

export interface SchedulingWorkload {
  readonly name: string
  /** The pod's constraints. `labelSelector` selects the replicas of its application. */
  readonly spec?: (labelSelector: LabelSelector) => Partial<PodSpec>
  /** Pods per node that stay behind a scheduling gate. */
  readonly waitingPerNode?: number
}

const replicas = 50
const hostname = 'kubernetes.io/hostname'
const zone = 'topology.kubernetes.io/zone'

export const schedulingWorkloads: readonly SchedulingWorkload[] = [
  { name: 'replicas with default spreading' },
  { name: 'the same, with one gated pod per node', waitingPerNode: 1 },
  {
    name: 'required spreading over zones',
    spec: (labelSelector) => ({
      topologySpreadConstraints: [
        { maxSkew: 1, topologyKey: zone, whenUnsatisfiable: 'DoNotSchedule', labelSelector },
      ],
    }),
  },
  {
    name: 'required anti-affinity',
    spec: (labelSelector) => ({
      affinity: {
        podAntiAffinity: {
          requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: hostname, labelSelector }],
        },
      },
    }),
  },
  {
    name: 'preferred anti-affinity',
    spec: (labelSelector) => ({
      affinity: {
        podAntiAffinity: {
          preferredDuringSchedulingIgnoredDuringExecution: [
            { weight: 1, podAffinityTerm: { topologyKey: hostname, labelSelector } },
          ],
        },
      },
    }),
  },
]

/** The node `node-<index>`, in one of three zones, with capacity for 1,000 pods. */
export function zonedNode(index: number): Node {
  return nodeOfShape({
    name: `node-${index}`,
    cpu: '128',
    memory: '512Gi',
    pods: 1000,
    labels: { [zone]: `zone-${index % 3}` },
  })
}

/** The pod `pod-<index>`, with `more` in its spec. */
export function benchPod(
  index: number,
  workload: Pick<SchedulingWorkload, 'spec'>,
  more: Partial<PodSpec> = {},
): Pod {
  const labels = { app: `app-${Math.floor(index / replicas)}` }
  return podOfShape({
    name: `pod-${index}`,
    cpu: '100m',
    memory: '128Mi',
    labels,
    spec: { ...workload.spec?.({ matchLabels: labels }), ...more },
  })
}
