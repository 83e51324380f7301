/**
 * In-place pod resize. The desired resources are allocated if they fit on the node. Otherwise the pod keeps
 * its current ones, and the PodResizePending condition gives the reason. Pure.
 *
 *     desired (spec) ─► fits the node? ─► allocated ─► cgroups ─► actual (container record)
 *                          │ not now: Deferred; never: Infeasible
 *
 * Source: KEP-1287; kubelet `allocation/allocation_manager.go`, `kuberuntime_manager.go`
 * (computePodResizeAction).
 */
import { podRequests } from '../../lib/api/core/pod-resources.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import {
  compareQuantities,
  formatQuantity,
  parseQuantity,
  zeroQuantity,
} from '../../lib/api/meta/quantity.ts'
import type { PersistedContainer } from '../../lib/api/persisted.ts'
import type { Container, PodStatus } from '../../lib/api/types.ts'
import { type AdmissionInput, type AdmissionRejection, checkResources } from './admission.ts'
import type { KubeletPod } from './pod.ts'
import type { ContainerOwner } from '../runtime/oci-runtime.ts'

export interface ResizePending {
  readonly reason: 'Deferred' | 'Infeasible'
  readonly message: string
}

export interface ResizeVerdict {
  /** The pod with its allocated resources. */
  readonly pod: KubeletPod
  readonly pending: ResizePending | undefined
  /** Whether the allocation changed. */
  readonly isResized: boolean
}

/** `allocated` is the same pod with its previously allocated resources. */
export function admitResize(
  wanted: KubeletPod,
  allocated: KubeletPod,
  nodeOf: () => Omit<AdmissionInput, 'pod'>,
): ResizeVerdict {
  const kept = withResourcesOf(wanted, allocated)
  if (deepEqual(kept.spec, wanted.spec)) return { pod: wanted, pending: undefined, isResized: false }
  const node = nodeOf()
  const refused = (reason: ResizePending['reason'], { message }: AdmissionRejection) => ({
    pod: kept,
    pending: { reason, message },
    isResized: false,
  })
  const never = checkResources({ ...node, pod: wanted, others: [] })
  if (never !== undefined) return refused('Infeasible', never)
  const currentShortage = checkResources({ ...node, pod: wanted })
  if (currentShortage !== undefined) return refused('Deferred', currentShortage)
  return { pod: wanted, pending: undefined, isResized: true }
}

function withResourcesOf(pod: KubeletPod, from: KubeletPod): KubeletPod {
  const { spec } = pod

  const keep = (own: readonly PersistedContainer[], others: readonly Container[] = []) =>
    own.map((container) => {
      const before = others.find(({ name }) => name === container.name)
      return before === undefined ? container : { ...container, resources: before.resources }
    })
  const { initContainers } = spec
  return {
    ...pod,
    spec: {
      ...spec,
      ...((spec.resources ?? from.spec.resources) && { resources: from.spec.resources }),
      containers: keep(spec.containers, from.spec.containers),
      ...(initContainers === undefined
        ? {}
        : { initContainers: keep(initContainers, from.spec.initContainers) }),
    },
  }
}

const resizable = ['cpu', 'memory'] as const

/** Whether a running container needs no resize, an in-place resize, or a restart. */
export function containerResizeOf(
  pod: KubeletPod,
  container: Container,
  { resources: has, podLimits }: Pick<ContainerOwner, 'resources' | 'podLimits'>,
): 'none' | 'in-place' | 'restart' {
  if (has === undefined) return 'none'
  const { limits, requests } = container.resources ?? {}
  const changed = resizable.filter(
    (name) =>
      !isSameAmount(has.limits?.[name], limits?.[name]) ||
      !isSameAmount(has.requests?.[name], requests?.[name]),
  )
  // The pod worker applies a changed pod-level limit in place. An inherited limit therefore matters here only
  // if its change requires a restart.
  const inherited = resizable.filter(
    (name) =>
      podLimits !== undefined &&
      limits?.[name] === undefined &&
      !isSameAmount(podLimits[name], pod.spec.resources?.limits?.[name]),
  )
  const policies = container.resizePolicy ?? []
  const mustRestart = [...changed, ...inherited].some((name) =>
    policies.some((policy) => policy.resourceName === name && policy.restartPolicy === 'RestartContainer'),
  )
  if (mustRestart) return 'restart'
  return changed.length === 0 ? 'none' : 'in-place'
}

function isSameAmount(a: string | number | undefined, b: string | number | undefined): boolean {
  const amount = (text: string | number | undefined) =>
    text === undefined ? zeroQuantity : parseQuantity(text)
  return compareQuantities(amount(a), amount(b)) === 0
}

/** Adds the pod-level resources that are in effect, and the pod's total requests. */
export function withPodResources(
  status: PodStatus,
  pod: KubeletPod,
  resources: PodStatus['resources'],
): PodStatus {
  const requests = [...podRequests(pod)].map(([name, amount]) => [name, formatQuantity(amount)] as const)
  return {
    ...status,
    ...(resources && { resources }),
    ...(requests.length > 0 && { allocatedResources: Object.fromEntries(requests) }),
  }
}
