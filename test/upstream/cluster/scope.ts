/**
 * The objects of one run of a scenario, and their description in terms that do not depend on the run.
 *
 * Times, uids, addresses and generated names become placeholders. The objects that then share a name, such as
 * the pods of a ReplicaSet, are described together: `status.phase=Pending | 2× Running`.
 */
import type { KubeObject } from '../../../lib/api/kind.ts'
import { fieldOf, isArray, isObject, trusted } from '../../../lib/api/meta/json.ts'
import type { Persisted } from '../../../lib/api/persisted.ts'
import type { Event } from '../../../lib/api/types.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { FieldSnapshot } from './transcript.ts'

export type ScopedObject = Persisted<KubeObject>
type Field = readonly [path: string, value: string]

/** Bookkeeping of the server, what the harness reports as the kubelet, and templates, which the pods show. */
const omittedFields =
  /^(apiVersion|kind|metadata\.(name|namespace|uid|resourceVersion|creationTimestamp|managedFields)|status\.(message|containerStatuses|podIPs?)|(data\.spec|spec\.jobTemplate|spec\.template\.spec))$/
const expandedFields = /^(metadata(\.labels|\.annotations)?|spec(\.template)?|status(\.used)?|data)$/
/**
 * Annotations that vary between runs. `last-change-trigger-time` is dropped whenever a write is repeated, and
 * `ttl` depends on the nodes of other scenarios.
 */
const unsteadyAnnotations = /kubernetes\.io\/(last-change-trigger-time|ttl)$/
/** Their generation counts how often a controller happened to write. */
const rewrittenKinds = new Set(['ReplicaSet', 'EndpointSlice'])
const unorderedLists = new Set([
  'endpoints',
  'subsets',
  'addresses',
  'notReadyAddresses',
  'ports',
  'reservedFor',
  'taints',
  'volumes',
])
const opaqueFields = new Set(['ca.crt', 'token', 'resourceVersion', 'username', 'extra', 'nodePort'])
const hashLabels = ['pod-template-hash', 'controller-revision-hash', 'controller.kubernetes.io/hash']
/** The messages of Events that only report a lost race between two writes. */
const lostRace =
  /the object has been modified|StorageError|(endpoints|pods|persistentvolumeclaims) "[^"]+" already exists|error: pods "[^"]+" not found/

/** The name of the run that an object belongs to. */
export function scopeNameOf(object: KubeObject): string | undefined {
  const { namespace, name } = object.metadata
  return /run\d{5}/.exec(`${namespace} ${name} ${fieldOf(object.spec, 'nodeName')}`)?.[0]
}

export class ObjectScope {
  /** The run's namespace, and the prefix of its cluster-scoped objects. */
  readonly name: string
  /** While true, deleted pods stay Terminating. */
  isHolding = false
  readonly #objects = new Map<string, ScopedObject>()
  /** The last version of every object that has existed, by uid. */
  readonly #history = new Map<string, ScopedObject>()
  readonly #placeholders = new Map<string, string>()
  readonly #hashes = new Map<string, string>()
  readonly #fields = new WeakMap<ScopedObject, readonly Field[]>()
  #changeCount = 0

  constructor(ordinal: number) {
    this.name = `run${String(ordinal).padStart(5, '0')}`
  }

  /** Events do not count, because a controller repeats them for as long as it fails. */
  get changeCount(): number {
    return this.#changeCount
  }

  put(object: ScopedObject): void {
    const { uid, name, labels } = object.metadata
    this.#history.set(uid, object)
    if (object.kind === 'Event') return
    const previous = this.#objects.get(uid)
    this.#objects.set(uid, object)
    if (!previous || !differsOnlyInMessages(previous, object)) this.#changeCount += 1
    const { generateName } = object.metadata
    if (generateName && name.length >= Math.min(generateName.length + 5, 63))
      this.#placeholders.set(name, `${generateName}*`)
    const hash = object.kind === 'Pod' ? undefined : hashLabels.map((key) => labels?.[key]).find(Boolean)
    // After a collision, the hash in the name of a StatefulSet's revision differs from that in its label.
    const suffix = object.kind === 'ControllerRevision' ? /-(\w{5,})$/.exec(name)?.[1] : undefined
    for (const each of [hash, suffix])
      if (each && !this.#hashes.has(each)) this.#hashes.set(each, `#${this.#hashes.size + 1}`)
  }

  /** Replaces the placeholders in a step: `~`, and template hashes such as `#1`. */
  expand(step: string): string {
    const hashes = [...this.#hashes.keys()]
    return step.replaceAll('~', this.name).replace(/#(\d+)/g, (text, number) => hashes[number - 1] ?? text)
  }

  remove({ kind, metadata }: ScopedObject): void {
    this.#objects.delete(metadata.uid)
    if (kind !== 'Event') this.#changeCount += 1
  }

  list(kind: string): readonly ScopedObject[] {
    return [...this.#objects.values()].filter((object) => object.kind === kind)
  }

  /** Of several matches for a name that ends in `*`, every run chooses an equivalent one. */
  find(kind: string, name: string): ScopedObject | undefined {
    if (!name.endsWith('*')) return this.list(kind).find(({ metadata }) => metadata.name === name)
    const rankOf = (object: ScopedObject) => {
      const hasEnded = /Succeeded|Failed/.test(String(fieldOf(object.status, 'phase')))
      const isLeaving = object.metadata.deletionTimestamp !== undefined
      return [hasEnded, isLeaving, this.#titleOf(object), this.#fieldsOf(object).toSorted()].join()
    }
    return this.list(kind)
      .filter(({ metadata }) => metadata.name.startsWith(name.slice(0, -1)))
      .sort((a, b) => (rankOf(a) < rankOf(b) ? -1 : 1))[0]
  }

  snapshot(): FieldSnapshot {
    const values = new Map<string, string[]>()
    const add = (key: string, value: string) => values.set(key, [...(values.get(key) ?? []), value])
    for (const [uid, object] of this.#history) {
      if (object.kind === 'Event') {
        const {
          involvedObject: about,
          reason,
          type,
          message = '',
          source,
          reportingComponent,
        } = trusted<Event>(object)
        const key = this.#abstract(`${about.kind}/${about.name} events.${reason}`)
        if (!lostRace.test(message))
          values.set(key, [`${type} from ${source?.component || reportingComponent}`])
        continue
      }
      const title = this.#titleOf(object)
      add(`${title} object.state`, this.#objects.has(uid) ? 'exists' : 'deleted')
      if (!this.#objects.has(uid)) continue
      for (const [path, value] of this.#fieldsOf(object)) add(`${title} ${path}`, value)
    }
    return new Map(Array.from(values, ([key, list]) => [key, tally(list)]))
  }

  #titleOf({ kind, metadata }: ScopedObject): string {
    return this.#abstract(`${kind}/${metadata.name}`)
  }

  #fieldsOf(object: ScopedObject): readonly Field[] {
    const { generation } = object.metadata
    const fields =
      this.#fields.get(object) ??
      this.#flatten(object, '')
        .map(([path, value]): Field | undefined => {
          if (path === 'metadata.generation' && rewrittenKinds.has(object.kind)) return undefined
          if (path === 'status.observedGeneration')
            return [path, value === String(generation) ? 'current' : 'stale']
          return [this.#abstract(path.includes('.') ? path : `object.${path}`), value]
        })
        .filter(isDefined)
    this.#fields.set(object, fields)
    return fields
  }

  #flatten(parent: object, prefix: string): readonly Field[] {
    return Object.entries(parent).flatMap(([name, value]): readonly Field[] => {
      const path = `${prefix}${name}`
      if (omittedFields.test(path) || unsteadyAnnotations.test(path)) return []
      if (isObject(value) && expandedFields.test(path)) return this.#flatten(value, `${path}.`)
      if (isArray(value) && path === 'status.conditions')
        return value
          .filter(isObject)
          .map(({ type, ...rest }) => [`conditions.${type}`, this.#render({ ...rest, message: null }, '')])
      const text = this.#render(value, name)
      return text === '' ? [] : [[path, text]]
    })
  }

  /** Returns '' for null and for an empty list or map, which no client tells from an absent one. */
  #render(value: unknown, field: string): string {
    if (value === null || value === undefined) return ''
    if (opaqueFields.has(field)) return '…'
    if (isArray(value)) {
      const items = value.map((item) => this.#render(item, ''))
      return items.length === 0 ? '' : `[${(unorderedLists.has(field) ? items.sort() : items).join(', ')}]`
    }
    if (!isObject(value)) return value === '' ? '""' : this.#abstract(String(value))
    const entries = Object.keys(value)
      .sort()
      .map((key) => {
        const text = this.#render(value[key], key)
        return text === '' ? undefined : `${this.#abstract(key)}: ${text}`
      })
      .filter(isDefined)
    return entries.length === 0 ? '' : `{${entries.join(', ')}}`
  }

  #abstract(text: string): string {
    return text
      .replace(/[a-z0-9-]{7,}/g, (name) => this.#placeholders.get(name) ?? name)
      .replace(/[0-9a-f]{8}-[0-9a-f-]{27}|[0-9a-f]{64}/g, 'UID')
      .replace(/[a-z0-9]{5,}/g, (word) => this.#hashes.get(word) ?? word)
      .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z?|(?<=-)\d{8}\b/g, 'TIME')
      .replace(/\b10\.(96|244)\.\d+\.\d+/g, 'IP')
      .replace(/\s+/g, ' ')
      .replaceAll(this.name, '~')
      .replace(btoa(this.name), '~')
  }
}

/** The scheduler rewrites its message about a pending pod whenever another scenario changes a node. */
function differsOnlyInMessages(a: ScopedObject, b: ScopedObject): boolean {
  const textOf = (object: ScopedObject) =>
    JSON.stringify(object, (key, value) =>
      /^(message|resourceVersion|managedFields)$/.test(key) ? undefined : value,
    )
  return a.kind === 'Pod' && !fieldOf(b.spec, 'nodeName') && textOf(a) === textOf(b)
}

function tally(values: readonly string[]): string {
  return [...new Set(values)]
    .sort()
    .map((value) => {
      const count = values.filter((other) => other === value).length
      return count === 1 ? value : `${count}× ${value}`
    })
    .join(' | ')
}
