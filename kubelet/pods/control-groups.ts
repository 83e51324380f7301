/**
 * Computes the pod and QoS cgroups, which divide a busy node's CPU in proportion to requests. Pure.
 *
 *     kubepods                       all pods of the node
 *       ├─ pod<uid>                  Guaranteed
 *       ├─ burstable                 weight: the sum of its pods' requests
 *       │    └─ pod<uid>
 *       └─ besteffort                weight: the minimum
 *            └─ pod<uid>
 *
 * Source: kubelet `cm/helpers_linux.go` (ResourceConfigForPod), `cm/qos_container_manager_linux.go`.
 */
import { podLimits, podRequests, qosClass } from '../../lib/api/core/pod-resources.ts'
import { parseQuantity, toMilli, toWhole } from '../../lib/api/meta/quantity.ts'
import type { KubeletPod } from './pod.ts'
import type { GroupResources } from '../runtime/oci-runtime.ts'

export interface ControlGroup {
  /** Relative to the node's cgroup. */
  readonly path: string
  readonly resources: GroupResources
}

export const cpuPeriodUsDefault = 100_000
const sharesMin = 2
const sharesMax = 262_144

/** ⌊m·1024/1000⌋, within the kernel's limits. */
export function cpuSharesOf(cpuMillis: number): number {
  return Math.min(sharesMax, Math.max(sharesMin, Math.floor((cpuMillis * 1024) / 1000)))
}

/** The CFS quota in microseconds per period, at least 1 ms. */
export function cpuQuotaOf(cpuMillis: number, cpuPeriodUs = cpuPeriodUsDefault): number {
  return Math.max(1000, Math.floor((cpuMillis * cpuPeriodUs) / 1000))
}

const classPaths = {
  Guaranteed: 'kubepods',
  Burstable: 'kubepods/burstable',
  BestEffort: 'kubepods/besteffort',
}

/** `kubepods[/burstable|/besteffort]/pod<uid>` */
export function podGroupPath(pod: KubeletPod): string {
  return `${classPaths[qosClass(pod)]}/pod${pod.metadata.uid}`
}

/** The candidate cgroup paths of a pod whose QoS class is unknown. */
export function possibleGroupPaths(podUid: string): readonly string[] {
  return Object.values(classPaths).map((path) => `${path}/pod${podUid}`)
}

/** The pod's cgroup. A resource is limited only if every container has a limit above zero. */
export function podGroup(
  pod: KubeletPod,
  pidsLimit: number | undefined,
  cpuPeriodUs = cpuPeriodUsDefault,
): ControlGroup {
  const limits = podLimits(pod)
  const limitOf = (name: 'cpu' | 'memory') => {
    const all = [...pod.spec.containers, ...(pod.spec.initContainers ?? [])]
    const isLimited =
      pod.spec.resources?.limits?.[name] !== undefined ||
      all.every(({ resources }) => parseQuantity(resources?.limits?.[name] ?? 0).nano > 0n)
    return isLimited ? limits.get(name) : undefined
  }
  const cpu = limitOf('cpu')
  const memory = limitOf('memory')
  return {
    path: podGroupPath(pod),
    resources: {
      cpuShares: cpuSharesOf(requestedCpu(pod)),
      cpuPeriodUs,
      ...(cpu === undefined ? {} : { cpuQuotaUs: cpuQuotaOf(toMilli(cpu), cpuPeriodUs) }),
      ...(memory === undefined ? {} : { memoryLimitBytes: toWhole(memory) }),
      ...(pidsLimit === undefined ? {} : { pidsLimit }),
    },
  }
}

/** The `kubepods` and QoS cgroups for the given active pods. */
export function qosCgroups(pods: readonly KubeletPod[], nodeCpuMillis: number): readonly ControlGroup[] {
  const cpuPeriodUs = cpuPeriodUsDefault
  const burstable = pods.filter((pod) => qosClass(pod) === 'Burstable')
  const requestedMillis = burstable.reduce((sum, pod) => sum + requestedCpu(pod), 0)
  return [
    { path: 'kubepods', resources: { cpuShares: cpuSharesOf(nodeCpuMillis), cpuPeriodUs } },
    { path: 'kubepods/burstable', resources: { cpuShares: cpuSharesOf(requestedMillis), cpuPeriodUs } },
    { path: 'kubepods/besteffort', resources: { cpuShares: sharesMin, cpuPeriodUs } },
  ]
}

function requestedCpu(pod: KubeletPod): number {
  const cpu = podRequests(pod).get('cpu')
  return cpu === undefined ? 0 : toMilli(cpu)
}
