/**
 * Controller references: an owner adopts orphans that match its selector and releases objects that no longer
 * match.
 *
 * `planAdoption` is pure, and `adoptAndRelease` applies it. Before adopting, a live read confirms that the
 * owner still exists with the same uid and is not being deleted. Each patch has a uid precondition.
 * Source: Kubernetes pkg/controller/controller_ref_manager.go.
 */
import type { Resource } from '../../lib/api/kind.ts'
import { controllerOf, ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import { matchesLabels, type Selector } from '../../lib/api/meta/selector.ts'
import { failedValidation, isNotFound } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { ApiClient, ApiObject, Informer } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { ignoreNotFound } from './errors.ts'

/** Index of objects by the uid of their controller. */
export const controllerIndex = 'controller-uid'
/** Index of objects without a controller, by namespace. */
export const orphanIndex = 'orphans-in-namespace'

/** Adds the two indexes that `candidatesFor` needs. */
export function addOwnerIndexes<T extends ApiObject>(informer: Informer<T>): void {
  informer.addIndex(controllerIndex, (object) => {
    const uid = controllerOf(object)?.uid
    return uid === undefined ? [] : [uid]
  })
  informer.addIndex(orphanIndex, (object) =>
    controllerOf(object) === undefined ? [object.metadata.namespace ?? ''] : [],
  )
}

/** Returns the objects that `owner` controls, and the orphans in its namespace. */
export function candidatesFor<T extends ApiObject>(
  informer: Informer<T>,
  owner: Persisted<ApiObject>,
): readonly T[] {
  return [
    ...informer.byIndex(controllerIndex, owner.metadata.uid),
    ...informer.byIndex(orphanIndex, owner.metadata.namespace ?? ''),
  ]
}

export interface AdoptionPlan<T> {
  readonly owned: readonly T[]
  readonly adopt: readonly T[]
  readonly release: readonly T[]
}

/** Sorts candidates into owned, to be adopted and to be released. */
export function planAdoption<T extends ApiObject>(
  owner: ApiObject,
  selector: Selector,
  candidates: readonly T[],
): AdoptionPlan<T> {
  const owned: T[] = []
  const adopt: T[] = []
  const release: T[] = []
  const isLeaving = owner.metadata.deletionTimestamp !== undefined
  for (const object of candidates) {
    const controller = controllerOf(object)
    const isMatch = matchesLabels(selector, object.metadata.labels)
    const isTerminating = object.metadata.deletionTimestamp !== undefined
    if (controller !== undefined) {
      if (controller.uid !== owner.metadata.uid) continue
      if (isMatch) owned.push(object)
      else if (!isLeaving) release.push(object)
    } else if (isMatch && !isLeaving && !isTerminating) {
      adopt.push(object)
    }
  }
  return { owned, adopt, release }
}

export interface AdoptionOptions<O extends ApiObject, T extends ApiObject> {
  readonly client: ApiClient
  readonly owner: Persisted<O>
  readonly ownerResource: Resource<O>
  readonly resource: Resource<T>
  readonly selector: Selector
  readonly candidates: readonly Persisted<T>[]
  /** Additional metadata for the adoption patch, such as a Job's finalizer. */
  readonly adoptMetadata?: ((object: T) => Readonly<Record<string, unknown>>) | undefined
  readonly signal?: AbortSignal | undefined
}

/** Returns the objects that are owned afterwards, sorted by name. @throws ApiError, NetworkError */
export async function adoptAndRelease<O extends ApiObject, T extends ApiObject>(
  options: AdoptionOptions<O, T>,
): Promise<readonly Persisted<T>[]> {
  const { client, owner, resource, selector, candidates, signal } = options
  const plan = planAdoption(owner, selector, candidates)
  const objects = client.resource(resource, owner.metadata.namespace)
  const owned = [...plan.owned]
  if (plan.adopt.length > 0 && (await canAdopt(options))) {
    for (const orphan of plan.adopt) {
      const adopted = await patchQuietly(() =>
        objects.patch(orphan.metadata.name, adoptPatch(options, orphan), { type: 'strategic', signal }),
      )
      sometimes('controllers: an orphan is adopted', adopted !== undefined)
      if (adopted && matchesLabels(selector, adopted.metadata.labels)) owned.push(adopted)
    }
  }
  for (const object of plan.release) {
    sometimes('controllers: an object is released')
    const patch = {
      metadata: {
        uid: object.metadata.uid,
        ownerReferences: [{ $patch: 'delete', uid: owner.metadata.uid }],
      },
    }
    await patchQuietly(() => objects.patch(object.metadata.name, patch, { type: 'strategic', signal }))
  }
  return owned.sort(byName)
}

/** Orders objects by name, then uid. */
export function byName(a: ApiObject, b: ApiObject): number {
  return compareTexts(a.metadata.name, b.metadata.name) || compareTexts(a.metadata.uid, b.metadata.uid)
}

/** Compares strings by code unit; undefined sorts first. */
export function compareTexts(a: string | undefined, b: string | undefined): number {
  const left = a ?? ''
  const right = b ?? ''
  return left < right ? -1 : left > right ? 1 : 0
}

function adoptPatch<O extends ApiObject, T extends ApiObject>(
  options: AdoptionOptions<O, T>,
  orphan: T,
): unknown {
  return {
    metadata: {
      uid: orphan.metadata.uid,
      ownerReferences: [ownerReferenceFor(options.owner, options.ownerResource)],
      ...options.adoptMetadata?.(orphan),
    },
  }
}

/** Reads the live owner, because the cached one may have been deleted or recreated. */
async function canAdopt<O extends ApiObject, T extends ApiObject>(
  options: AdoptionOptions<O, T>,
): Promise<boolean> {
  const { client, owner, ownerResource, signal } = options
  const owners = client.resource(ownerResource, owner.metadata.namespace)
  const live = await ignoreNotFound(owners.get(owner.metadata.name, { signal }))
  const isReplaced = live !== undefined && live.metadata.uid !== owner.metadata.uid
  const isLeaving = live?.metadata.deletionTimestamp !== undefined
  sometimes('adoption: a live read finds the owner gone', !live)
  sometimes('adoption: a live read finds the owner replaced', isReplaced)
  sometimes('adoption: a live read finds the owner terminating', isLeaving)
  return live !== undefined && !isReplaced && !isLeaving
}

/** Ignores 404 (the object was deleted) and a failed validation (it was recreated with another uid). */
async function patchQuietly<T>(patch: () => Promise<T>): Promise<T | undefined> {
  try {
    return await patch()
  } catch (error) {
    if (isNotFound(error) || failedValidation(error)) return undefined
    throw error
  }
}
