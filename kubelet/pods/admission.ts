/**
 * Kubelet admission: the final check that a scheduled pod can run on this node. Pure.
 * Source: kubelet `lifecycle/predicate.go`, including its reasons (OutOfcpu, NodeAffinity, NodePorts).
 */
import { matchesRequiredNodeAffinity } from '../../lib/api/core/node-affinity.ts'
import { isSidecar, podRequests, qosClass } from '../../lib/api/core/pod-resources.ts'
import {
  compareQuantities,
  parseQuantity,
  subtractQuantities,
  toMilli,
  toWhole,
  type Quantity,
  zeroQuantity,
  addQuantities,
} from '../../lib/api/meta/quantity.ts'
import { isTaintTolerated } from '../../lib/api/core/taints.ts'
import type { Node } from '../../lib/api/types.ts'
import type { NodePressure } from '../eviction/thresholds.ts'
import { isExtendedResource } from '../node/node-object.ts'
import { isCriticalPod } from './pod-model.ts'
import type { KubeletPod } from './pod.ts'
import { forbiddenSysctl } from './sysctls.ts'

export interface AdmissionRejection {
  readonly reason: string
  readonly message: string
}

export interface AdmissionInput {
  readonly pod: KubeletPod
  readonly nodeName: string
  /** The cached Node; undefined before registration. */
  readonly node: Node | undefined
  readonly allocatable: Readonly<Record<string, string | number>>
  readonly hasAppArmor: boolean
  readonly allowedUnsafeSysctls?: readonly string[] | undefined
  readonly pressures: ReadonlySet<NodePressure>
  /** The pods that have already been admitted and have not finished. */
  readonly others: readonly KubeletPod[]
}

/** Returns undefined if the pod is admitted. */
export function admitPod(input: AdmissionInput): AdmissionRejection | undefined {
  const { pod, nodeName, node, others } = input
  if (pod.spec.nodeName !== nodeName) {
    return {
      reason: 'NodeName',
      message: `it is bound to ${pod.spec.nodeName}, not to ${nodeName}`,
    }
  }
  const os = pod.spec.os?.name ?? 'linux'
  if (os !== 'linux')
    return {
      reason: 'PodOSNotSupported',
      message: `it requires ${os}, but this node runs linux`,
    }
  if (node !== undefined && !matchesRequiredNodeAffinity(pod, node)) {
    return {
      reason: 'NodeAffinity',
      message: "Predicate NodeAffinity failed: node(s) didn't match Pod's node affinity/selector",
    }
  }
  return (
    pressureProblem(input) ??
    securityContextProblem(input) ??
    appArmorProblem(input) ??
    checkResources(input) ??
    checkHostPorts(pod, others)
  )
}

/**
 * Under memory pressure, BestEffort pods are rejected. Under any other pressure, all non-critical pods are.
 */
function pressureProblem({ pod, pressures }: AdmissionInput): AdmissionRejection | undefined {
  const { tolerations = [] } = pod.spec
  if (pressures.size === 0 || isCriticalPod(pod)) return undefined
  const isMemoryOnly = pressures.size === 1 && pressures.has('Memory')
  const taint = { key: 'node.kubernetes.io/memory-pressure', effect: 'NoSchedule' }
  if (isMemoryOnly && (qosClass(pod) !== 'BestEffort' || isTaintTolerated(tolerations, taint)))
    return undefined
  const conditions = [...pressures].map((pressure) => `${pressure}Pressure`).join(' ')
  return { reason: 'Evicted', message: `The node had condition: [${conditions}]. ` }
}

/** A pod that requests a profile must not run unconfined. */
function appArmorProblem({ pod, hasAppArmor }: AdmissionInput): AdmissionRejection | undefined {
  const { spec } = pod
  const needsAppArmor = [spec, ...(spec.initContainers ?? []), ...spec.containers].some((one) => {
    const type = one?.securityContext?.appArmorProfile?.type
    return type !== undefined && type !== 'Unconfined'
  })
  if (hasAppArmor || !needsAppArmor) return undefined
  return {
    reason: 'AppArmor',
    message: 'Cannot enforce AppArmor: AppArmor is not enabled on the host',
  }
}

/** Rejects the pod if its requests do not fit. */
export function checkResources({
  pod,
  others,
  allocatable,
  node,
}: AdmissionInput): AdmissionRejection | undefined {
  const podsMax = Number(allocatable.pods ?? 110)
  if (others.length + 1 > podsMax) return outOfResource('pods', 1, others.length, podsMax)
  for (const [name, wanted] of podRequests(pod)) {
    const available = allocatable[name] ?? node?.status?.allocatable?.[name]
    // An extended resource that the node does not advertise may be managed by a scheduler extender.
    if (wanted.nano === 0n || (available === undefined && isExtendedResource(name))) continue
    const total = available === undefined ? zeroQuantity : parseQuantity(available)
    const used = others.reduce(
      (sum, other) => addQuantities(sum, podRequests(other).get(name) ?? zeroQuantity),
      zeroQuantity,
    )
    if (compareQuantities(wanted, subtractQuantities(total, used)) <= 0) continue
    const number = (quantity: Quantity) => (name === 'cpu' ? toMilli(quantity) : toWhole(quantity))
    return outOfResource(name, number(wanted), number(used), number(total))
  }
  return undefined
}

function outOfResource(name: string, requested: number, used: number, capacity: number): AdmissionRejection {
  const message = `Node didn't have enough resource: ${name}, requested: ${requested}, used: ${used}, capacity: ${capacity}`
  return { reason: `OutOf${name}`, message }
}

function securityContextProblem({
  pod,
  node,
  allowedUnsafeSysctls = [],
}: AdmissionInput): AdmissionRejection | undefined {
  const sysctl = forbiddenSysctl(pod.spec, allowedUnsafeSysctls)
  if (sysctl !== undefined) return { reason: 'SysctlForbidden', message: `forbidden sysctl: ${sysctl}` }
  const isStrict = pod.spec.securityContext.supplementalGroupsPolicy === 'Strict'
  if (!isStrict || node?.status?.features?.supplementalGroupsPolicy !== false) return undefined
  return {
    reason: 'SupplementalGroupsPolicyNotSupported',
    message: 'SupplementalGroupsPolicy=Strict is not supported in this node',
  }
}

interface HostPort {
  readonly key: string
  /** Empty means all addresses. */
  readonly ip: string
}

function portsOf(pod: KubeletPod): readonly HostPort[] {
  const { containers, initContainers = [] } = pod.spec
  return [...initContainers.filter(isSidecar), ...containers].flatMap((container) =>
    (container.ports ?? [])
      .filter((port) => port.hostPort)
      .map(({ protocol, hostPort, hostIP }) => ({
        key: `${protocol}/${hostPort}`,
        ip: hostIP === '0.0.0.0' ? '' : (hostIP ?? ''),
      })),
  )
}

function checkHostPorts(pod: KubeletPod, others: readonly KubeletPod[]): AdmissionRejection | undefined {
  const taken = others.flatMap(portsOf)
  const conflicting = portsOf(pod).find((port) =>
    taken.some(({ key, ip }) => key === port.key && (ip === '' || port.ip === '' || ip === port.ip)),
  )
  if (conflicting === undefined) return undefined
  return {
    reason: 'NodePorts',
    message: `Predicate NodePorts failed: host port ${conflicting.key} is taken by another pod`,
  }
}
