/**
 * Computes the quota usage of one object.
 *
 * | Kind | Quota resource names |
 * | --- | --- |
 * | any | `count/widgets.example.com`, `count/pods` |
 * | pods | `pods`, `cpu`, `memory`, `requests.…`, `limits.…`, `hugepages-…`, `requests.example.com/gpu` |
 * | services | `services`, `services.nodeports`, `services.loadbalancers` |
 * | claims | `persistentvolumeclaims`, `requests.storage`, and each of these per storage class: `gold.storageclass.storage.k8s.io/…` |
 * | config maps, secrets, quotas, replication controllers | the plural resource name |
 *
 * `count/pods` includes terminated pods. All other pod resources exclude them.
 *
 * Source: kubernetes pkg/quota/v1/evaluator/core.
 */
import type { KubeObject } from '../../kind.ts'
import { asKind } from '../../meta/as-kind.ts'
import type { Quantity } from '../../meta/quantity.ts'
import { maxQuantity, quantityOf, toWhole, tryParseQuantity } from '../../meta/quantity.ts'
import type { PersistentVolumeClaim, Pod, ResourceV1ResourceClaim, Service } from '../../types.ts'
import { podLimits, podRequests } from '../pod-resources.ts'
import type { Resources } from '../pod-resources.ts'

/** A group and resource. Quotas ignore the API version. */
export interface QuotaSubject {
  readonly group: string
  /** Plural: `pods`. */
  readonly resource: string
}

const one = quantityOf(1)
const classSuffix = '.storageclass.storage.k8s.io/'
const deviceSuffix = '.deviceclass.resource.k8s.io/devices'
const deviceClaims = { group: 'resource.k8s.io', resource: 'resourceclaims' }
const claimDevicesMax = 32
/** Resources that also have a legacy quota name without the `count/` prefix. */
const legacyCountedResources = new Set(['configmaps', 'secrets', 'resourcequotas', 'replicationcontrollers'])
const nativeResources = ['cpu', 'memory', 'ephemeral-storage']
const nativePodNames = new Set([
  'pods',
  ...nativeResources.flatMap((name) => [name, `requests.${name}`, `limits.${name}`]),
])
const serviceNames = new Set(['services', 'services.nodeports', 'services.loadbalancers'])
const claimNames = ['persistentvolumeclaims', 'requests.storage']

/** `count/pods`, `count/deployments.apps`. */
export function countName({ group, resource }: QuotaSubject): string {
  return group === '' ? `count/${resource}` : `count/${resource}.${group}`
}

/** Whether this is an extended resource, such as `example.com/gpu`. */
function isExtended(name: string): boolean {
  return name.includes('/') && !name.includes('kubernetes.io/') && !name.startsWith('requests.')
}

/** A pod consumes resources until it terminates or its deletion grace period expires. */
export function holdsResources(pod: Pod, nowMs: number): boolean {
  if (pod.status?.phase === 'Failed' || pod.status?.phase === 'Succeeded') return false
  const { deletionTimestamp, deletionGracePeriodSeconds } = pod.metadata ?? {}
  if (deletionTimestamp === undefined || deletionGracePeriodSeconds === undefined) return true
  return nowMs <= Date.parse(deletionTimestamp) + deletionGracePeriodSeconds * 1000
}

/** Maps requests and limits to quota resource names. */
export function computeUsage(requests: Resources, limits: Resources): Resources {
  const usage = new Map<string, Quantity>()
  for (const [name, quantity] of requests) {
    const isHuge = name.startsWith('hugepages-')
    if (nativeResources.includes(name) || isHuge) usage.set(name, quantity)
    if (nativeResources.includes(name) || isHuge || isExtended(name)) usage.set(`requests.${name}`, quantity)
  }
  for (const [name, quantity] of limits) {
    if (nativeResources.includes(name)) usage.set(`limits.${name}`, quantity)
  }
  return usage
}

function podUsage(pod: Pod, nowMs: number): Resources {
  if (!holdsResources(pod, nowMs)) return new Map()
  return new Map([['pods', one], ...computeUsage(podRequests(pod), podLimits(pod))])
}

function serviceUsage({ spec }: Service): Resources {
  const ports = spec?.ports ?? []
  const isLoadBalancer = spec?.type === 'LoadBalancer'
  const ownPorts =
    isLoadBalancer && spec.allocateLoadBalancerNodePorts === false
      ? ports.filter((port) => (port.nodePort ?? 0) !== 0)
      : ports
  const nodePorts = spec?.type === 'NodePort' || isLoadBalancer ? ownPorts.length : 0
  return new Map([
    ['services', one],
    ['services.nodeports', quantityOf(nodePorts)],
    ['services.loadbalancers', quantityOf(isLoadBalancer ? 1 : 0)],
  ])
}

/** Rounded to whole bytes. During a resize, the larger of the requested and allocated size counts. */
function storageOf({ spec, status }: PersistentVolumeClaim): Quantity | undefined {
  const requested = tryParseQuantity(spec?.resources?.requests?.['storage'])
  if (requested === undefined) return undefined
  const allocated = tryParseQuantity(status?.allocatedResources?.['storage']) ?? requested
  const size = maxQuantity(requested, allocated)
  return quantityOf(toWhole(size), size.format)
}

function claimUsage(claim: PersistentVolumeClaim): Resources {
  const className =
    claim.metadata?.annotations?.['volume.beta.kubernetes.io/storage-class'] ??
    claim.spec?.storageClassName ??
    ''
  const storage = storageOf(claim)
  const usage = new Map([['persistentvolumeclaims', one]])
  if (storage !== undefined) usage.set('requests.storage', storage)
  if (className === '') return usage
  return new Map([
    ...usage,
    ...Array.from(usage, ([name, quantity]) => [`${className}${classSuffix}${name}`, quantity] as const),
  ])
}

/** The largest number of devices of each class that could be allocated to the claim. */
function deviceUsage({ spec }: ResourceV1ResourceClaim): Resources {
  const totals = new Map<string, number>()
  for (const { exactly, firstAvailable } of spec?.devices?.requests ?? []) {
    const alternatives = firstAvailable ?? (exactly ? [exactly] : [])
    const largestByClass = new Map<string, number>()
    for (const { deviceClassName, allocationMode, count = 1 } of alternatives) {
      const name = `${deviceClassName}${deviceSuffix}`
      largestByClass.set(
        name,
        Math.max(largestByClass.get(name) ?? 0, allocationMode === 'All' ? claimDevicesMax : Number(count)),
      )
    }
    for (const [name, count] of largestByClass) totals.set(name, (totals.get(name) ?? 0) + count)
  }
  return new Map([...totals].map(([name, count]) => [name, quantityOf(count)]))
}

/** An object's full usage, independent of any particular quota. `nowMs` is wall-clock time. */
export function quotaUsage(subject: QuotaSubject, object: KubeObject, nowMs: number): Resources {
  const count = [countName(subject), one] as const
  if (subject.group === deviceClaims.group && subject.resource === deviceClaims.resource)
    return new Map([count, ...deviceUsage(asKind('ResourceClaim', object))])
  if (subject.group !== '') return new Map([count])
  switch (subject.resource) {
    case 'pods':
      return new Map([count, ...podUsage(asKind('Pod', object), nowMs)])
    case 'services':
      return new Map([count, ...serviceUsage(asKind('Service', object))])
    case 'persistentvolumeclaims':
      return new Map([count, ...claimUsage(asKind('PersistentVolumeClaim', object))])
    default:
      return new Map(
        legacyCountedResources.has(subject.resource) ? [count, [subject.resource, one]] : [count],
      )
  }
}

function isPodName(name: string): boolean {
  if (nativePodNames.has(name)) return true
  if (/^(requests\.)?hugepages-/.test(name)) return true
  return name.startsWith('requests.') && isExtended(name.slice('requests.'.length))
}

/** Maps a quota resource name to the kind that consumes it, if any. */
export function quotaSubjectOf(name: string): QuotaSubject | undefined {
  const counted = /^count\/([^.]+)(?:\.(.+))?$/.exec(name)
  if (counted !== null) return { group: counted[2] ?? '', resource: counted[1] ?? '' }
  if (legacyCountedResources.has(name)) return { group: '', resource: name }
  if (name.endsWith(deviceSuffix)) return deviceClaims
  if (serviceNames.has(name)) return { group: '', resource: 'services' }
  if (claimNames.some((own) => name === own || name.endsWith(`${classSuffix}${own}`))) {
    return { group: '', resource: 'persistentvolumeclaims' }
  }
  return isPodName(name) ? { group: '', resource: 'pods' } : undefined
}
