/**
 * LimitRanger defaults missing container requests and limits from the namespace's LimitRanges, and enforces
 * their constraints on containers, pods and claims.
 * Source: k8s.io/kubernetes plugin/pkg/admission/limitranger.
 */
import { limitRanges } from '../../lib/api/core/limit-range.ts'
import {
  podLimits,
  podRequests,
  parseResourceAmounts,
  type Resources,
} from '../../lib/api/core/pod-resources.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import {
  canonicalQuantity,
  compareQuantities,
  formatQuantity,
  parseQuantity,
  type Quantity,
} from '../../lib/api/meta/quantity.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Container, LimitRangeItem, Pod, PodSpec } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { listObjectsOf, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, type Attributes, isCore } from './plugin.ts'

type Texts = Readonly<Record<string, string | number>>

const limitRangerAnnotation = 'kubernetes.io/limit-ranger'

export function limitRanger(lookup: Lookup): AdmissionPlugin {
  const itemsOf = async (attributes: Attributes): Promise<readonly LimitRangeItem[]> => {
    const isCovered = isCore(attributes, 'pods') || isCore(attributes, 'persistentvolumeclaims')
    const canChangeResources = attributes.subresource === '' || attributes.subresource === 'resize'
    if (!isCovered || !canChangeResources || attributes.operation === 'DELETE') return []
    const found = await listObjectsOf(lookup, limitRanges, attributes.namespace)
    return found.flatMap((object) => object.spec?.limits ?? [])
  }
  return {
    name: 'LimitRanger',
    async mutate(attributes, object) {
      if (attributes.operation !== 'CREATE' || !isCore(attributes, 'pods')) return object
      return withDefaults(object, await itemsOf(attributes))
    },
    async validate(attributes) {
      // Only a resize can change the resources of an existing pod.
      const isUpdate = attributes.operation === 'UPDATE' && attributes.subresource !== 'resize'
      if (isUpdate && isCore(attributes, 'pods')) return
      const { object } = attributes
      if (!object) return
      const problems = (await itemsOf(attributes)).flatMap((item) => problemsOf(attributes, object, item))
      if (problems.length > 0)
        throw forbidden(
          attributes.kind,
          attributes.name,
          problems.length === 1 ? (problems[0] ?? '') : `[${problems.join(', ')}]`,
        )
    },
  }
}

type Holder = Pick<Container, 'name' | 'resources'>

/** A defaulted container, with annotation entries such as `cpu, memory request for container web`. */
interface Filled<C> {
  readonly container: C
  readonly notes: readonly string[]
}

function fill<C extends Holder>(container: C, item: LimitRangeItem, role: string): Filled<C> {
  const { requests, limits } = container.resources ?? {}
  const missing = (defaults: Texts | undefined, given: Texts | undefined) =>
    entries(defaults).filter(([name]) => given?.[name] === undefined)
  const newLimits = missing(item.default, limits)
  const newRequests = missing(item.defaultRequest, requests)
  if (newLimits.length + newRequests.length === 0) return { container, notes: [] }
  const describeDefaults = (added: readonly (readonly [string, string])[], side: string) => {
    const names = added.map(([name]) => name).sort()
    return names.length === 0 ? [] : [`${names.join(', ')} ${side} for ${role} ${container.name}`]
  }
  const resources = {
    ...container.resources,
    ...(newLimits.length === 0 ? {} : { limits: { ...limits, ...Object.fromEntries(newLimits) } }),
    ...(newRequests.length === 0 ? {} : { requests: { ...requests, ...Object.fromEntries(newRequests) } }),
  }
  return {
    container: { ...container, resources },
    notes: [...describeDefaults(newRequests, 'request'), ...describeDefaults(newLimits, 'limit')],
  }
}

/** Applies the container defaults and records them in an annotation. */
function withDefaults(object: KubeObject, items: readonly LimitRangeItem[]): KubeObject {
  return items.filter((item) => item.type === 'Container').reduce(withItem, object)
}

function withItem(object: KubeObject, item: LimitRangeItem): KubeObject {
  const { spec } = asKind('Pod', object)
  if (!spec) return object
  const containers = spec.containers.map((container) => fill(container, item, 'container'))
  const starting = (spec.initContainers ?? []).map((container) => fill(container, item, 'init container'))
  const notes = [...containers, ...starting].flatMap((filled) => filled.notes)
  if (notes.length === 0) return object
  const next: PodSpec = {
    ...spec,
    containers: containers.map(({ container }) => container),
    ...(spec.initContainers && { initContainers: starting.map(({ container }) => container) }),
  }
  const annotations = {
    ...object.metadata.annotations,
    [limitRangerAnnotation]: `LimitRanger plugin set: ${notes.join('; ')}`,
  }
  return { ...object, metadata: { ...object.metadata, annotations }, spec: next }
}

interface Requirements {
  readonly requests: Resources
  readonly limits: Resources
}

function problemsOf(attributes: Attributes, object: KubeObject, item: LimitRangeItem): readonly string[] {
  if (isCore(attributes, 'persistentvolumeclaims')) {
    if (item.type !== 'PersistentVolumeClaim') return []
    const { spec } = asKind('PersistentVolumeClaim', object)
    const requests = parseResourceAmounts(spec?.resources?.requests)
    return [
      ...belowMin(item, { requests, limits: new Map() }),
      ...entries(item.max).flatMap(([name, text]) =>
        excess(`maximum ${name} usage per ${item.type} is ${text}`, 'request', requests.get(name), text),
      ),
    ]
  }
  return requirementsOf(asKind('Pod', object), item.type).flatMap((requirements) => [
    ...belowMin(item, requirements),
    ...aboveMax(item, requirements),
    ...aboveRatio(item, requirements),
  ])
}

/** Returns the requests and limits that a constraint of this type applies to. Excludes pod overhead. */
function requirementsOf(pod: Pod, type: string): readonly Requirements[] {
  const { spec } = pod
  if (type === 'Pod') {
    const bare: Pick<Pod, 'spec'> = spec ? { spec: { ...spec, overhead: {} } } : {}
    return [{ requests: podRequests(bare), limits: podLimits(bare) }]
  }
  if (type !== 'Container') return []
  return [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])].map(({ resources }) => ({
    requests: parseResourceAmounts(resources?.requests),
    limits: parseResourceAmounts(resources?.limits),
  }))
}

type Side = 'request' | 'limit'

function excess(rule: string, side: Side, found: Quantity | undefined, max: string): readonly string[] {
  if (!found) return [`${rule}.  No ${side} is specified`]
  if (compareQuantities(found, parseQuantity(max)) <= 0) return []
  return [`${rule}, but ${side} is ${formatQuantity(found)}`]
}

function belowMin(item: LimitRangeItem, requirements: Requirements): readonly string[] {
  return entries(item.min)
    .map(([name, text]) => {
      const rule = `minimum ${name} usage per ${item.type} is ${text}`
      const isLow = (found: Quantity) => compareQuantities(found, parseQuantity(text)) < 0
      const request = requirements.requests.get(name)
      const limit = requirements.limits.get(name)
      if (!request) return `${rule}.  No request is specified`
      if (isLow(request)) return `${rule}, but request is ${formatQuantity(request)}`
      return limit && isLow(limit) ? `${rule}, but limit is ${formatQuantity(limit)}` : undefined
    })
    .filter(isDefined)
}

function aboveMax(item: LimitRangeItem, requirements: Requirements): readonly string[] {
  return entries(item.max).flatMap(([name, text]) => {
    const rule = `maximum ${name} usage per ${item.type} is ${text}`
    const problems = excess(rule, 'limit', requirements.limits.get(name), text)
    const request = requirements.requests.get(name)
    return problems.length > 0 || !request ? problems : excess(rule, 'request', request, text)
  })
}

function aboveRatio(item: LimitRangeItem, requirements: Requirements): readonly string[] {
  return entries(item.maxLimitRequestRatio)
    .map(([name, text]) => {
      const rule = `${name} max limit to request ratio per ${item.type} is ${text}`
      const limit = requirements.limits.get(name)?.nano ?? 0n
      const request = requirements.requests.get(name)?.nano ?? 0n
      if (request === 0n) return `${rule}, but no request is specified or request is 0`
      if (limit === 0n) return `${rule}, but no limit is specified or limit is 0`
      if (limit * 1_000_000_000n <= parseQuantity(text).nano * request) return undefined
      return `${rule}, but provided ratio is ${(Number(limit) / Number(request)).toFixed(6)}`
    })
    .filter(isDefined)
}

function entries(texts: Texts | undefined): readonly (readonly [string, string])[] {
  return Object.entries(texts ?? {}).map(([name, text]) => [name, canonicalQuantity(text)] as const)
}
