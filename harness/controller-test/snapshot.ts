/** Reduces objects to the fields that should not depend on timing, so that runs can be compared. */
import { createHash } from 'node:crypto'
import { isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { canonicalJson, fieldOf, isArray, isObject, trusted } from '../../lib/api/meta/json.ts'
import { parseQuantity, toNumber } from '../../lib/api/meta/quantity.ts'
import { localPortAnnotation } from '../../apiserver/webhooks/service-address.ts'
import type { Pod } from '../../lib/api/types.ts'
import { type ApiObject, objectKey } from '../../lib/client/index.ts'
import {
  conflictAnnotation,
  isCustomGroup,
  lockAnnotation,
} from '../../cluster/library/clients/fault-proxy.ts'

/** JSON text by field path. */
type Fields = Readonly<Record<string, string>>

export interface SnapshotObject {
  readonly id: string
  readonly fields: Fields
  readonly isCustom: boolean
  /** The step in which this incarnation of the object appeared. */
  readonly createdIn: number
}

export interface StateSnapshot {
  readonly objects: readonly SnapshotObject[]
  /** One id for each object that the controller has deleted since the run began. */
  readonly deleted: readonly string[]
}

/** Listed by API group and kind, because a custom kind may have the name of a built-in one. */
const ignoredKinds = new Set([
  '/Event',
  'events.k8s.io/Event',
  'coordination.k8s.io/Lease',
  'networking.k8s.io/IPAddress',
])
/** What the apiserver or Skedia maintains, and so says nothing about the controller. */
const bookkeepingPaths = new Set([
  'metadata.managedFields',
  'metadata.resourceVersion',
  'metadata.generation',
  'metadata.creationTimestamp',
  'metadata.deletionGracePeriodSeconds',
  `metadata.annotations.${conflictAnnotation}`,
  `metadata.annotations.${localPortAnnotation}`,
])
/**
 * A condition's message and times depend on its history, and so does the resourceVersion in a reference to
 * another object.
 */
const ignoredPaths =
  /^(apiVersion|kind|metadata\.(uid|name|namespace|generateName))$|\.conditions\[[^\]]*\]\.(message|last\w+Time)$|^(spec|status)\.(.+\.)?resourceVersion$/
/** The number of generations depends on timing, so only its relation to `metadata.generation` is compared. */
const observedGenerationPath = /^status\.(.+\.)?observedGeneration$/
/**
 * A marker that is appended to the path of a list of conditions if the list is a log, in which types repeat.
 */
export const historyMark = '[<a type repeats>]'
const cachedMax = 5000
const placeholders: readonly (readonly [RegExp, string])[] = [
  [/\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?/g, '<time>'],
  [/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, '<uid>'],
  [/\b10\.(96|244)\.\d+\.\d+\b/g, '<ip>'],
  [/kube-api-access-\w{5}/g, 'kube-api-access-*'],
]

/** `Pod default/web-0`, or `Pod default/web-*` for a generated name. */
export function idOf({ kind, metadata: { namespace, name = '', generateName } }: ApiObject): string {
  // StatefulSet pods have a generateName too, but no random suffix.
  const isGenerated = generateName && name.length === Math.min(generateName.length, 58) + 5
  return `${kind} ${objectKey(namespace, isGenerated ? `${generateName}*` : withPlaceholders(name))}`
}

export function isCustom({ apiVersion }: ApiObject): boolean {
  return apiVersion.includes('/') && isCustomGroup(apiVersion.slice(0, apiVersion.indexOf('/')))
}

export function isLock({ metadata }: ApiObject): boolean {
  return metadata.annotations?.[lockAnnotation] !== undefined
}

export class Normalizer {
  readonly #ignore: ReadonlySet<string>
  readonly #cache = new WeakMap<ApiObject, Fields>()
  /** A cache, because every run starts with the same few hundred objects. */
  readonly #byContent = new Map<string, Fields>()

  /** See `ControllerTestOptions.ignore`. */
  constructor(ignore: readonly string[] = []) {
    this.#ignore = new Set(ignore)
  }

  isCompared(object: ApiObject): boolean {
    const { apiVersion, kind } = object
    const { namespace, labels = {} } = object.metadata
    if (isLock(object)) return false
    // A built-in controller gets its ServiceAccount when it first acts, which may be only after a fault.
    if (apiVersion === 'v1' && kind === 'ServiceAccount' && namespace === 'kube-system') return false
    const isDerived =
      labels['endpointslice.kubernetes.io/managed-by']?.endsWith('.k8s.io') ||
      labels['endpoints.kubernetes.io/managed-by'] === 'endpoint-controller'
    const group = apiVersion.split('/').at(-2) ?? ''
    return !(isDerived || ignoredKinds.has(`${group}/${kind}`) || this.#ignore.has(kind))
  }

  /** `creations` has the step in which each UID appeared. */
  snapshot(
    all: readonly ApiObject[],
    deleted: readonly string[],
    creations?: ReadonlyMap<unknown, number>,
  ): StateSnapshot {
    const objects = all
      .filter((object) => this.isCompared(object))
      .map((object) => ({
        id: idOf(object),
        fields: this.fields(object),
        isCustom: isCustom(object),
        createdIn: this.#isIgnored(object.kind, 'metadata.uid')
          ? 0
          : (creations?.get(object.metadata.uid) ?? 0),
      }))
    return { objects, deleted }
  }

  /** The fields to compare, with placeholders for times, UIDs and IP addresses. */
  fields(object: ApiObject): Fields {
    const known = this.#cache.get(object)
    if (known) return known
    const content = JSON.stringify({
      ...object,
      metadata: { ...object.metadata, resourceVersion: undefined },
    })
    const fields = this.#byContent.get(content) ?? this.#flatten(object, true)
    if (this.#byContent.size >= cachedMax) this.#byContent.clear()
    this.#byContent.set(content, fields)
    this.#cache.set(object, fields)
    return fields
  }

  /** The fields with their actual values, which show whether an object is still being rewritten. */
  rawFields(object: ApiObject): Fields {
    return this.#flatten(object, false)
  }

  #isIgnored(kind: string, path: string): boolean {
    if (this.#ignore.size === 0) return false
    return [path, withPlaceholders(path)].some(
      (one) => this.#ignore.has(`${kind}:${one}`) || this.#ignore.has(`*:${one}`),
    )
  }

  #flatten(object: ApiObject, isNormalized: boolean): Fields {
    const fields: Record<string, string> = {}
    const text = isNormalized ? withPlaceholders : String
    const visit = (value: unknown, path: string): void => {
      if (this.#isIgnored(object.kind, path)) return
      if (value === null || value === undefined || (isNormalized && ignoredPaths.test(path))) return
      if (bookkeepingPaths.has(path)) return
      if (isNormalized && isHistory(value, path)) fields[`${text(path)}${historyMark}`] = 'true'
      if (observedGenerationPath.test(path))
        fields[text(path)] = value === object.metadata.generation ? '"<current>"' : '"<outdated>"'
      else if (isArray(value))
        for (const [key, item] of keyedItems(value, path)) visit(item, `${path}[${key}]`)
      // A Go program writes 9 back as "9", and "1000m" as "1".
      else if (isNormalized && isCustom(object) && path.startsWith('spec.') && isQuantity(value))
        fields[text(path)] = `${toNumber(parseQuantity(value))}`
      else if (!isObject(value))
        fields[text(path)] = text(JSON.stringify(isNormalized ? withSortedKeys(value) : value))
      else for (const [key, item] of Object.entries(value)) visit(item, path === '' ? key : `${path}.${key}`)
    }
    visit(withHashedSecrets(withoutNodeDetails(object)), '')
    return fields
  }
}

/** Drops what the scheduler and the kubelet decide. */
function withoutNodeDetails(object: ApiObject): object {
  if (object.apiVersion !== 'v1') return object
  if (object.kind === 'Node') return { ...object, status: undefined }
  if (object.kind !== 'Pod') return object
  const pod = trusted<Pod>(object)
  const annotations = { ...pod.metadata.annotations, 'skedia.dev/nodes-considered': undefined }
  const status = { phase: pod.status?.phase, ready: isPodReady(pod) }
  return { metadata: { ...pod.metadata, annotations }, spec: { ...pod.spec, nodeName: undefined }, status }
}

function isQuantity(value: unknown): value is string | number {
  return (
    (typeof value === 'number' || typeof value === 'string') &&
    /^\d{1,15}(\.\d+)?(m|k|[KMGT]i|[MGT])?$/.test(`${value}`)
  )
}

/** Secrets are hashed, because findings end up in CI logs. */
function withHashedSecrets(object: object): object {
  const data = fieldOf(object, 'data')
  if (fieldOf(object, 'kind') !== 'Secret' || !isObject(data)) return object
  const hashOf = (value: unknown): string => createHash('sha256').update(String(value)).digest('hex')
  const hashes = Object.entries(data).map(([key, value]) => [key, `<hash ${hashOf(value).slice(0, 8)}>`])
  return { ...object, data: Object.fromEntries(hashes) }
}

/**
 * Whether a list of conditions is a log. Some controllers append a condition for each change, so that types
 * repeat and old entries stay True.
 */
function isHistory(value: unknown, path: string): boolean {
  if (!isArray(value) || !path.endsWith('.conditions')) return false
  return new Set(value.map((item, index) => fieldOf(item, 'type') ?? index)).size < value.length
}

/** Ignores the order of conditions, finalizers and string lists in a status. */
function keyedItems(items: readonly unknown[], path: string): Iterable<readonly [unknown, unknown]> {
  if (path.endsWith('.conditions'))
    return new Map(items.map((item, index) => [fieldOf(item, 'type') ?? index, item]))
  const isSet = /^status\.|\.finalizers$/.test(path) && items.every((item) => typeof item === 'string')
  return (isSet ? [...items].sort() : items).entries()
}

/** Controllers keep JSON in annotations, and the order of its keys can depend on the object's history. */
function withSortedKeys(value: unknown): unknown {
  if (typeof value !== 'string' || !value.startsWith('{"')) return value
  try {
    return canonicalJson(JSON.parse(value))
  } catch {
    return value
  }
}

function withPlaceholders(text: string): string {
  return placeholders.reduce((result, [pattern, name]) => result.replace(pattern, name), text)
}
