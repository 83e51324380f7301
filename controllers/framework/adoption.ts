/**
 * Controller references: an owner adopts orphans that match its selector and releases objects that no longer
 * match.
 *
 * `planAdoption` is pure, and `adoptAndRelease` applies it. Each write is conditional on the version of the
 * object that was read. Kubernetes reads the owner again before it adopts (issue 42639). That is not needed
 * here, because a snapshot that shows a pod as orphaned by its owner's deletion also shows that deletion.
 *
 * Source: Kubernetes pkg/controller/controller_ref_manager.go.
 */
import type { Resource } from '../../lib/api/kind.ts'
import { controllerOf, ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import { matchesLabels, type Selector } from '../../lib/api/meta/selector.ts'
import { failedValidation } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { ReconcileContext, WatchedCache } from './controller.ts'
import type { CacheView } from './reads.ts'

/** Index of objects by the uid of their controller. */
export const controllerIndex = 'controller-uid'
/** Index of objects without a controller, by namespace. */
const orphanIndex = 'orphans-in-namespace'

/** Adds the two indexes that `candidatesFor` needs. */
export function addOwnerIndexes<T extends ApiObject>(informer: WatchedCache<T>): void {
  informer.addIndex(controllerIndex, (object) => {
    const uid = controllerOf(object)?.uid
    return uid === undefined ? [] : [uid]
  })
  informer.addIndex(orphanIndex, (object) =>
    controllerOf(object) === undefined ? [object.metadata.namespace ?? ''] : [],
  )
}

/** Returns the objects that `owner` controls, and the orphans in its namespace that it selects. */
function candidatesFor<T extends ApiObject>(
  cache: CacheView<T>,
  { metadata }: Persisted<ApiObject>,
  selector: Selector,
): readonly T[] {
  const isSelected = (orphan: T): boolean => matchesLabels(selector, orphan.metadata.labels)
  return [
    ...cache.byIndex(controllerIndex, metadata.uid),
    ...cache.byIndex(orphanIndex, metadata.namespace ?? '', isSelected),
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
  readonly owner: Persisted<O>
  readonly ownerResource: Resource<O>
  readonly resource: Resource<T>
  readonly selector: Selector
  /** Other objects are neither adopted, released nor returned. */
  readonly isCandidate?: ((object: Persisted<T>) => boolean) | undefined
  /** Additional metadata for the adoption patch, such as a Job's finalizer. */
  readonly adoptMetadata?: ((object: T) => Readonly<Record<string, unknown>>) | undefined
}

/**
 * Returns the owned objects, sorted by name. Returns undefined if an object was adopted or released. The
 * reconcile must then end, and that write queues its key again.
 * @throws ApiError, NetworkError
 */
export async function adoptAndRelease<O extends ApiObject, T extends ApiObject>(
  context: ReconcileContext,
  options: AdoptionOptions<O, T>,
): Promise<readonly Persisted<T>[] | undefined> {
  const { owner, ownerResource, resource, selector, isCandidate = () => true } = options
  const candidates = candidatesFor(context.read(resource), owner, selector).filter(isCandidate)
  const plan = planAdoption(owner, selector, candidates)

  let hasChanged = false
  const setMetadata = async (object: Persisted<T>, metadata: Readonly<Record<string, unknown>>) => {
    if (await unlessInvalid(context.setFields(resource, object, { metadata }))) hasChanged = true
  }
  const otherOwners = ({ metadata }: ApiObject) =>
    (metadata.ownerReferences ?? []).filter(({ uid }) => uid !== owner.metadata.uid)
  for (const orphan of plan.adopt) {
    sometimes('controllers: an orphan is adopted')
    const ownerReferences = [ownerReferenceFor(owner, ownerResource), ...otherOwners(orphan)]
    await setMetadata(orphan, { ownerReferences, ...options.adoptMetadata?.(orphan) })
  }
  for (const object of plan.release) {
    sometimes('controllers: an object is released')
    await setMetadata(object, { ownerReferences: otherOwners(object) })
  }
  return hasChanged ? undefined : plan.owned.toSorted(byNameAndUid)
}

/** Orders objects by name, then uid. */
export function byNameAndUid(a: ApiObject, b: ApiObject): number {
  return compareTexts(a.metadata.name, b.metadata.name) || compareTexts(a.metadata.uid, b.metadata.uid)
}

/** Compares strings by code unit; undefined sorts first. */
export function compareTexts(a: string | undefined, b: string | undefined): number {
  const left = a ?? ''
  const right = b ?? ''
  return left < right ? -1 : left > right ? 1 : 0
}

/** Ignores a failed validation, which means that the object was created again with another uid. */
async function unlessInvalid<T>(patch: Promise<T>): Promise<T | undefined> {
  try {
    return await patch
  } catch (error) {
    if (failedValidation(error)) return undefined
    throw error
  }
}
