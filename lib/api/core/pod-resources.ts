/**
 * Computes a pod's effective requests, limits and QoS class, for the scheduler and the kubelet.
 *
 * Init containers run sequentially, so a pod needs the larger of two amounts: its largest init container, and
 * the sum of its regular containers. Sidecars keep running and count towards both. Pod overhead is added
 * last.
 *
 * Source: kubernetes staging/src/k8s.io/component-helpers/resource/helpers.go; pkg/apis/core/v1/helper/qos.
 */
import type { Quantity } from '../meta/quantity.ts'
import { addQuantities, maxQuantity, tryParseQuantity, zeroQuantity } from '../meta/quantity.ts'
import type { Container, Pod, PodSpec } from '../types.ts'

/** Amounts by resource name: `cpu`, `memory`, `ephemeral-storage`, `example.com/gpu`. */
export type Resources = ReadonlyMap<string, Quantity>

type ResourceTexts = { readonly [name: string]: string | number } | undefined

/** Skips invalid quantities. */
export function parseResourceAmounts(texts: ResourceTexts): Resources {
  const resources = new Map<string, Quantity>()
  for (const [name, text] of Object.entries(texts ?? {})) {
    const quantity = tryParseQuantity(text)
    if (quantity !== undefined) resources.set(name, quantity)
  }
  return resources
}

export function addResources(a: Resources, b: Resources): Resources {
  const sum = new Map(a)
  for (const [name, quantity] of b) sum.set(name, addQuantities(sum.get(name) ?? zeroQuantity, quantity))
  return sum
}

export function maxResources(a: Resources, b: Resources): Resources {
  const larger = new Map(a)
  for (const [name, quantity] of b) larger.set(name, maxQuantity(larger.get(name) ?? quantity, quantity))
  return larger
}

const noResources: Resources = new Map()

/** A sidecar is a restartable init container (KEP-753). */
export function isSidecar(container: Container): boolean {
  return container.restartPolicy === 'Always'
}

type ResourceSide = 'requests' | 'limits'

/** What the containers need together, without pod-level resources and overhead. */
export function containerTotals(spec: PodSpec | undefined, side: ResourceSide): Resources {
  let running = noResources
  for (const container of spec?.containers ?? []) {
    running = addResources(running, parseResourceAmounts(container.resources?.[side]))
  }
  let sidecars = noResources
  let starting = noResources
  for (const container of spec?.initContainers ?? []) {
    const own = parseResourceAmounts(container.resources?.[side])
    if (isSidecar(container)) {
      running = addResources(running, own)
      sidecars = addResources(sidecars, own)
      starting = maxResources(starting, sidecars)
    } else {
      starting = maxResources(starting, addResources(sidecars, own))
    }
  }
  return maxResources(running, starting)
}

function aggregate(spec: PodSpec | undefined, side: ResourceSide): Resources {
  return new Map([...containerTotals(spec, side), ...parseResourceAmounts(spec?.resources?.[side])])
}

/** The pod's total requests. Pod-level resources override the sum over containers. */
export function podRequests(pod: Pick<Pod, 'spec'>): Resources {
  return addResources(aggregate(pod.spec, 'requests'), parseResourceAmounts(pod.spec?.overhead))
}

/** The pod's total limits. Resources without any limit are omitted. */
export function podLimits(pod: Pick<Pod, 'spec'>): Resources {
  const limits = new Map(aggregate(pod.spec, 'limits'))
  for (const [name, overhead] of parseResourceAmounts(pod.spec?.overhead)) {
    const limit = limits.get(name)
    if (limit !== undefined) limits.set(name, addQuantities(limit, overhead))
  }
  return limits
}

export type QosClass = 'Guaranteed' | 'Burstable' | 'BestEffort'

const qosResources = ['cpu', 'memory']

function amount(texts: ResourceTexts, name: string): bigint {
  return tryParseQuantity(texts?.[name])?.nano ?? 0n
}

/**
 * A pod is Guaranteed if every container has CPU and memory requests equal to its limits, and BestEffort if
 * no container sets any.
 */
export function qosClass(pod: Pick<Pod, 'spec'>): QosClass {
  const spec = pod.spec
  const holders =
    spec?.resources === undefined ? [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])] : [spec]
  let hasAnyRequest = false
  let isGuaranteed = holders.length > 0
  for (const { resources } of holders) {
    for (const name of qosResources) {
      const request = amount(resources?.requests, name)
      const limit = amount(resources?.limits, name)
      if (request > 0n || limit > 0n) hasAnyRequest = true
      if (limit <= 0n || (request > 0n && request !== limit)) isGuaranteed = false
    }
  }
  if (!hasAnyRequest) return 'BestEffort'
  return isGuaranteed ? 'Guaranteed' : 'Burstable'
}
