/**
 * A pod with precomputed values for scheduling.
 * Source: kube-scheduler framework `PodInfo`; non-zero requests as in `pkg/scheduler/util/pod_resources.go`.
 */
import { volumeClaimNamesOf } from '../../lib/api/core/volume-claims.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import type { ContainerPort } from '../../lib/api/types.ts'
import { type AffinityTerms, affinityTermsOf } from './affinity-terms.ts'
import { type Amounts, podAmounts, scoredPodAmounts } from './amounts.ts'

/** The requests assumed in scoring for a container that has none, so that such pods are spread too. */
export const defaultMilliCpu = 100
export const defaultMemoryBytes = 200 * 1024 * 1024

export interface HostPort {
  readonly protocol: string
  /** '0.0.0.0': every address of the node. */
  readonly hostIp: string
  readonly port: number
}

export interface PodInfo {
  readonly pod: Pod
  readonly uid: string
  /** `namespace/name` */
  readonly key: string
  readonly namespace: string
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly priority: number
  readonly requests: Amounts
  /** Requests with defaults where a container has none; only for scoring. */
  readonly scoredMilliCpu: number
  readonly scoredMemoryBytes: number
  readonly hostPorts: readonly HostPort[]
  /** The PVCs that the pod's volumes refer to. */
  readonly claimNames: readonly string[]
  readonly affinity: AffinityTerms
}

const noLabels: Readonly<Record<string, string>> = {}

/** `pod` is shared and must not be modified. */
export function podInfoOf(pod: Pod): PodInfo {
  const namespace = pod.metadata.namespace
  const name = pod.metadata.name
  const scored = scoredPodAmounts(pod, { milliCpu: defaultMilliCpu, memoryBytes: defaultMemoryBytes })
  return {
    pod,
    uid: pod.metadata.uid,
    key: `${namespace}/${name}`,
    namespace,
    name,
    labels: pod.metadata.labels ?? noLabels,
    priority: pod.spec.priority ?? 0,
    requests: podAmounts(pod),
    scoredMilliCpu: scored.milliCpu,
    scoredMemoryBytes: scored.memoryBytes,
    hostPorts: hostPortsOf(pod),
    claimNames: volumeClaimNamesOf(pod),
    affinity: affinityTermsOf(pod),
  }
}

/** A copy that is assigned to `nodeName`. */
export function withNodeName(info: PodInfo, nodeName: string): PodInfo {
  const { pod } = info
  return { ...info, pod: { ...pod, spec: { ...pod.spec, containers: pod.spec.containers, nodeName } } }
}

export function portsConflict(a: HostPort, b: HostPort): boolean {
  if (a.port !== b.port || a.protocol !== b.protocol) return false
  return a.hostIp === b.hostIp || a.hostIp === '0.0.0.0' || b.hostIp === '0.0.0.0'
}

function hostPortsOf(pod: Pod): readonly HostPort[] {
  const ports: HostPort[] = []
  const take = (port: ContainerPort) => {
    if (!port.hostPort) return
    ports.push({ protocol: port.protocol ?? 'TCP', hostIp: port.hostIP || '0.0.0.0', port: port.hostPort })
  }
  for (const container of pod.spec.containers) container.ports?.forEach(take)
  for (const container of pod.spec.initContainers ?? []) {
    if (container.restartPolicy === 'Always') container.ports?.forEach(take)
  }
  return ports
}
