/**
 * `defineKind` builds a Kind from a partial description, with defaults for the rest.
 *
 * This module must not load the schema table, so that importing a kind stays cheap for clients.
 */
import type { Kind, KubeObject, Subresource, Verb } from '../kind.ts'
import { fieldOf, isObject, type JsonObject, trusted, withDefaults } from './json.ts'

/** The verbs that most resources support. */
export const fullVerbs: readonly Verb[] = [
  'create',
  'delete',
  'deletecollection',
  'get',
  'list',
  'patch',
  'update',
  'watch',
]

type Given<T> = Pick<
  Kind<T>,
  'group' | 'version' | 'kind' | 'resource' | 'namespaced' | 'definition' | 'columns'
>

function same<O>(object: O): O {
  return object
}

/** Clients cannot set the status on create. */
function withoutStatus<T>(object: T): T {
  return { ...object, status: {} }
}

function noProblems(): readonly never[] {
  return []
}

/**
 * `zeroStatus` lists the status fields that are present from creation. Generated clients reject an object
 * without them.
 */
export function defineKind<T>({
  zeroStatus,
  ...given
}: Given<T> & Partial<Kind<T>> & { readonly zeroStatus?: JsonObject }): Kind<T> {
  const { setDefaults = same } = given
  return {
    singular: given.kind.toLowerCase(),
    listKind: `${given.kind}List`,
    shortNames: [],
    categories: [],
    verbs: fullVerbs,
    storagePath: given.resource,
    nameFormat: 'subdomain',
    hasStatus: false,
    hasGeneration: false,
    subresources: [],
    updatesUnconditionally: true,
    hasStrictFinalizers:
      !/^(admissionregistration|apiextensions|apiregistration|coordination|node|policy)\b/.test(given.group),
    prepareForCreate: given.hasStatus === true ? withoutStatus : same,
    prepareForUpdate: same,
    validate: noProblems,
    validateUpdate: noProblems,
    selectableFields: {},
    ...given,
    setDefaults: zeroStatus
      ? (object, features) => withStatusDefaults(setDefaults(object, features), zeroStatus)
      : setDefaults,
  }
}

function withStatusDefaults<T>(object: T, defaults: JsonObject): T {
  const present = fieldOf(object, 'status')
  const status = withDefaults(isObject(present) ? present : {}, defaults)
  return status === present ? object : { ...object, status }
}

/** Erases a kind's object type for the catalog. Callers must decode objects before passing them in. */
export function anyKind<T>(kind: Kind<T>): Kind {
  return trusted<Kind<KubeObject>>(kind)
}

/** All subresources, including `/status` and `/scale`, sorted by name for discovery. */
export function subresourcesOf(kind: Kind): readonly Subresource[] {
  const all = [...kind.subresources]
  const verbs: readonly Verb[] = ['get', 'patch', 'update']
  if (kind.hasStatus) {
    all.push({ name: 'status', verbs, group: kind.group, version: kind.version, kind: kind.kind })
  }
  if (kind.scale !== undefined) {
    all.push({ name: 'scale', verbs, group: 'autoscaling', version: 'v1', kind: 'Scale' })
  }
  return all.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** The fields behind the `/scale` subresource of every built-in kind that has one. */
export const replicaScale = {
  specReplicas: ['spec', 'replicas'],
  statusReplicas: ['status', 'replicas'],
  selector: ['spec', 'selector'],
} as const
