/**
 * Resource amounts as plain numbers for hot loops: millicores for CPU, and whole units for everything else.
 * Sums are exact below 2^53. A pod's effective requests are computed in `lib/api/core/pod-resources.ts`.
 */
import {
  maxResources,
  parseResourceAmounts,
  podRequests,
  type Resources,
} from '../../lib/api/core/pod-resources.ts'
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { formatQuantity, toMilli, toWhole } from '../../lib/api/meta/quantity.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import type { Container, PodSpec } from '../../lib/api/types.ts'

export interface Amounts {
  readonly milliCpu: number
  readonly memoryBytes: number
  readonly ephemeralBytes: number
  /** Extended resources and huge pages by name; absent means 0. */
  readonly scalars: ReadonlyMap<string, number>
}

type ResourceList = { readonly [name: string]: string | number }

const noScalars: ReadonlyMap<string, number> = new Map()

export const noAmounts: Amounts = { milliCpu: 0, memoryBytes: 0, ephemeralBytes: 0, scalars: noScalars }

/** Converts a ResourceList, such as a node's `allocatable`. `pods` is omitted. */
export function amountsOf(list: ResourceList | undefined): Amounts {
  return list === undefined ? noAmounts : amountsOfQuantities(parseResourceAmounts(list))
}

function amountsOfQuantities(resources: Resources): Amounts {
  let milliCpu = 0
  let memoryBytes = 0
  let ephemeralBytes = 0
  let scalars: Map<string, number> | undefined
  for (const [name, quantity] of resources) {
    if (name === 'cpu') {
      milliCpu = toMilli(quantity)
    } else if (name === 'memory') {
      memoryBytes = toWhole(quantity)
    } else if (name === 'ephemeral-storage') {
      ephemeralBytes = toWhole(quantity)
    } else if (name !== 'pods') {
      scalars ??= new Map()
      scalars.set(name, toWhole(quantity))
    }
  }
  return { milliCpu, memoryBytes, ephemeralBytes, scalars: scalars ?? noScalars }
}

/** The amount of one resource, by its name in the API. */
export function amountOf(amounts: Amounts, name: string): number {
  if (name === 'cpu') return amounts.milliCpu
  if (name === 'memory') return amounts.memoryBytes
  return name === 'ephemeral-storage' ? amounts.ephemeralBytes : (amounts.scalars.get(name) ?? 0)
}

/** `a + sign·b`. */
export function combine(a: Amounts, b: Amounts, sign: 1 | -1): Amounts {
  let scalars = a.scalars
  if (b.scalars.size > 0) {
    const sum = new Map(a.scalars)
    for (const [name, value] of b.scalars) {
      const next = (sum.get(name) ?? 0) + sign * value
      if (next === 0) sum.delete(name)
      else sum.set(name, next)
    }
    scalars = sum
  }
  return {
    milliCpu: a.milliCpu + sign * b.milliCpu,
    memoryBytes: a.memoryBytes + sign * b.memoryBytes,
    ephemeralBytes: a.ephemeralBytes + sign * b.ephemeralBytes,
    scalars,
  }
}

/** The defaults for a container without CPU or memory requests. */
export interface Unrequested {
  readonly milliCpu: number
  readonly memoryBytes: number
}

/** The pod's effective requests. */
export function podAmounts(pod: Pod): Amounts {
  return amountsOfQuantities(podRequests({ spec: heldSpec(pod) }))
}

/**
 * During a resize, a pod occupies the maximum of its desired and actual resources. If the resize is
 * infeasible, it occupies only the actual ones (KEP-1287).
 */
function heldSpec({ spec, status }: Pod): PodSpec | undefined {
  if (status.containerStatuses === undefined) return spec
  const statuses = [...status.containerStatuses, ...(status.initContainerStatuses ?? [])]
  const isInfeasible = findCondition(status.conditions, 'PodResizePending')?.reason === 'Infeasible'
  const held = (container: Container): Container => {
    const actual = statuses.find(({ name }) => name === container.name)?.resources?.requests
    const requested = container.resources?.requests
    if (actual === undefined || deepEqual(actual, requested)) return container
    const larger = maxResources(
      parseResourceAmounts(actual),
      parseResourceAmounts(isInfeasible ? undefined : requested),
    )
    const requests = Object.fromEntries(
      Array.from(larger, ([name, quantity]) => [name, formatQuantity(quantity)]),
    )
    return { ...container, resources: { requests } }
  }
  return { ...spec, containers: spec.containers.map(held), initContainers: spec.initContainers?.map(held) }
}

/** Like `podAmounts`, with `unrequested` substituted for missing CPU and memory requests. */
export function scoredPodAmounts(pod: Pod, unrequested: Unrequested): Amounts {
  const spec = heldSpec(pod)
  if (spec === undefined) return noAmounts
  const filled = (container: Container): Container => {
    const requests = container.resources?.requests
    if (requests?.cpu !== undefined && requests.memory !== undefined) return container
    const cpu = requests?.cpu ?? `${unrequested.milliCpu}m`
    const memory = requests?.memory ?? unrequested.memoryBytes
    return { ...container, resources: { ...container.resources, requests: { ...requests, cpu, memory } } }
  }
  const containers = spec.containers.map(filled)
  const initContainers = spec.initContainers?.map(filled)
  return amountsOfQuantities(podRequests({ spec: { ...spec, containers, initContainers } }))
}
