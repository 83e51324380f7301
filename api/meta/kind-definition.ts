/**
 * `defineKind`: a Kind from what is special about it, the rest as most kinds have it.
 *
 * Loads no schema tables, so that clients pay nothing for importing a kind.
 */
import type { Kind, KubeObject, Subresource, Verb } from '../kind.ts'
import { fieldOf, type JsonObject, trusted, withDefaults, withFields } from './json.ts'

/** What most resources can do. */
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

/** A new object's status is the server's to write. */
function withoutStatus<T>(object: T): T {
  return trusted<T>({ ...trusted<object>(object), status: {} })
}

function noProblems(): readonly never[] {
  return []
}

/**
 * A kind with the usual answers for everything that is not given. `zeroStatus` names the fields that its
 * status has even before anybody wrote one: generated clients refuse an object that lacks them.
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
      !/^(admissionregistration|apiextensions|apiregistration|coordination|events|node|policy)\b/.test(
        given.group,
      ),
    prepareForCreate: given.hasStatus === true ? withoutStatus : same,
    prepareForUpdate: same,
    validate: noProblems,
    validateUpdate: noProblems,
    selectableFields: {},
    ...given,
    setDefaults: zeroStatus ? (object) => withStatusDefaults(setDefaults(object), zeroStatus) : setDefaults,
  }
}

function withStatusDefaults<T>(object: T, defaults: JsonObject): T {
  const status = withDefaults(trusted<JsonObject>(fieldOf(object, 'status') ?? {}), defaults)
  return trusted<T>(withFields(trusted<JsonObject>(object), { status }))
}

/** A kind as the catalogue holds it, its object's type forgotten: callers decode before they call. */
export function anyKind<T>(kind: Kind<T>): Kind {
  return trusted<Kind<KubeObject>>(kind)
}

/** All paths below an object, `/status` and `/scale` included, sorted by name as discovery lists them. */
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
