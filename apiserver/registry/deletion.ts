/**
 * Deletes an object, either immediately or by setting `deletionTimestamp` first:
 *
 *     scheduled pod with a grace period   removed when the kubelet deletes it with a grace period of 0
 *     any other pod                       marked and then removed, so watchers see it terminating
 *     object with finalizers              removed when the last finalizer is cleared
 *     namespace                           Terminating until spec.finalizers is also empty
 *     anything else                       removed immediately
 *
 * The propagation policy is recorded as an `orphan` or `foregroundDeletion` finalizer for the garbage
 * collector.
 * Source: k8s.io/apiserver pkg/registry/generic/registry/store.go, pkg/registry/rest/delete.go.
 */
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { deepClone, type JsonObject } from '../../lib/api/meta/json.ts'
import { conflict, notFound } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { assert } from '../../lib/platform/assert.ts'
import { formatTime, parseTime } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { TermEnded } from '../leadership/term-guard.ts'
import { storageKeyOf } from '../storage/keys.ts'
import { encodeForStore, type StoredObject } from '../storage/stored-object.ts'
import { readStored, toStorage } from './conversion.ts'
import { hookKey } from './hooks.ts'
import { withMetadata } from './metadata.ts'
import type { RegistryParts } from './registry-parts.ts'
import { attributesOf, type WriteScope } from './scope.ts'

export type Propagation = 'Orphan' | 'Background' | 'Foreground'

export interface DeletionOptions {
  readonly gracePeriodSeconds: number | undefined
  readonly propagationPolicy: Propagation | undefined
  readonly preconditions: { readonly uid?: string | undefined; readonly resourceVersion?: string | undefined }
}

export interface DeleteOutcome {
  /** The object's last state, or its state while it is being deleted. */
  readonly object: KubeObject
  readonly isGone: boolean
}

/** Another request wrote the key first. */
interface LostRace {
  readonly found: StoredObject | undefined
}

const orphanFinalizer = 'orphan'
const foregroundFinalizer = 'foregroundDeletion'
const conflictsMax = 30
/** 68 years. Any int64 is a valid grace period, but the resulting date must be printable. */
const graceSecondsMax = 2 ** 31

export type DeletionPlan =
  | { readonly action: 'remove' }
  | { readonly action: 'keep' }
  | { readonly action: 'mark' | 'mark-and-remove'; readonly object: KubeObject }

/** @throws ApiError 404, 409; StoreError; OutcomeUnknown */
export async function deleteObject(
  parts: RegistryParts,
  scope: WriteScope,
  name: string,
  options: DeletionOptions,
): Promise<DeleteOutcome> {
  const key = storageKeyOf(scope.kind, scope.namespace, name)
  const warning = scope.kind.orphansByDefault?.warning
  if (warning && options.propagationPolicy === undefined) scope.warnings.push(warning)
  let stored = scope.prefetched?.key === key ? scope.prefetched : await parts.storage.get(key)
  for (let race = 1; ; race += 1) {
    if (!stored) throw notFound(scope.kind, name)
    const object = await readStored(scope.kind, stored)
    checkPreconditions(scope.kind, name, object, options)
    if (isGracePending(object, options)) return { object, isGone: false }
    if (!scope.isAdmitted)
      await parts.admission.validate(
        attributesOf(scope, {
          operation: 'DELETE',
          name,
          object: undefined,
          oldObject: object,
          deleteOptions: specifiedOptions(withGracePeriod(scope.kind, object, options)),
        }),
      )
    const nowMs = parts.clock.wallMs()
    const shape = parts.hooks.get(hookKey(scope.kind))?.shapeDeletion
    const shaped = shape?.(object, nowMs) ?? object
    const plan = planDeletion(scope.kind, shaped, options, nowMs)
    if (plan.action === 'keep') return { object, isGone: false }
    const finalizers = shaped.metadata.finalizers ?? []
    assert(
      plan.action === 'mark' || finalizers.every(isOfPolicy),
      () => `${key} is removed despite the finalizers ${finalizers.join(', ')}`,
    )
    const result = scope.dryRun
      ? { object: plan.action === 'remove' ? object : plan.object, isGone: plan.action !== 'mark' }
      : await executePlan(parts, scope, key, stored, plan)
    if ('isGone' in result) return result
    if (race >= conflictsMax) throw conflict(scope.kind, name)
    sometimes('registry: a deletion loses a race and is repeated')
    stored = result.found
  }
}

/**
 * Whether the object is in a grace period that this request would not shorten. Such a request has no effect,
 * and does not reach admission.
 */
function isGracePending(
  { metadata }: KubeObject,
  { gracePeriodSeconds = Infinity }: DeletionOptions,
): boolean {
  const current = metadata.deletionGracePeriodSeconds ?? 0
  return current > 0 && (gracePeriodSeconds < 0 ? 1 : gracePeriodSeconds) >= current
}

/**
 * Adds the effective grace period to the options of an object's first deletion, so that admission sees it, as
 * in kube-apiserver.
 */
function withGracePeriod(kind: Kind, object: KubeObject, options: DeletionOptions): DeletionOptions {
  if (kind.gracePeriodSeconds === undefined || object.metadata.deletionTimestamp !== undefined) return options
  return { ...options, gracePeriodSeconds: gracePeriodOf(kind, object, options) }
}

/** Omits unset options. */
function specifiedOptions({ preconditions, ...options }: DeletionOptions): JsonObject {
  const hasPreconditions = preconditions.uid !== undefined || preconditions.resourceVersion !== undefined
  return deepClone(hasPreconditions ? { ...options, preconditions } : options)
}

/**
 * Plans the next step of a deletion.
 * @returns `remove` to delete the key, `mark` to write the updated object, `mark-and-remove` to do both, or
 * `keep` if it is already marked
 */
export function planDeletion(
  kind: Kind,
  object: KubeObject,
  options: DeletionOptions,
  nowMs: number,
): DeletionPlan {
  // A grace period of 0 means that an earlier deletion is about to remove this pod. Do not prevent that by
  // adding the finalizer of a propagation policy.
  const isDecided = kind.gracePeriodSeconds !== undefined && object.metadata.deletionGracePeriodSeconds === 0
  if (isDecided && isDeletable(kind, object)) return { action: 'remove' }
  const finalizers = plannedFinalizers(kind, object, options.propagationPolicy)
  const graceSeconds = gracePeriodOf(kind, object, options)
  const isPending = finalizers.length > 0 || graceSeconds > 0 || kind.hasOwnFinalizers?.(object) === true
  const hasGraceLeft =
    kind.gracePeriodSeconds !== undefined && object.metadata.deletionGracePeriodSeconds !== 0
  if (!isPending && !hasGraceLeft) return { action: 'remove' }
  const isMarked = object.metadata.deletionTimestamp !== undefined
  const marked = markDeleted(kind, object, { finalizers, graceSeconds, nowMs })
  if (!isPending) return { action: 'mark-and-remove', object: marked }
  if (!isMarked) return { action: 'mark', object: marked }
  const before = object.metadata.deletionGracePeriodSeconds ?? 0
  const isShorter = graceSeconds < before
  const hasOtherFinalizers = finalizers.join(' ') !== (object.metadata.finalizers ?? []).join(' ')
  sometimes('registry: a second deletion shortens the grace period', isShorter)
  if (isShorter) return { action: 'mark', object: marked }
  if (!hasOtherFinalizers) return { action: 'keep' }
  return { action: 'mark', object: withMetadata(object, { finalizers }) }
}

/** Whether a terminating object can now be removed from the store. */
export function isDeletable(kind: Kind, object: KubeObject): boolean {
  return (
    (object.metadata.finalizers ?? []).length === 0 &&
    (object.metadata.deletionGracePeriodSeconds ?? 0) === 0 &&
    kind.hasOwnFinalizers?.(object) !== true
  )
}

/**
 * Whether the finalizer represents a propagation policy. A deletion with a different policy removes only such
 * finalizers.
 */
function isOfPolicy(finalizer: string): boolean {
  return finalizer === orphanFinalizer || finalizer === foregroundFinalizer
}

function plannedFinalizers(
  kind: Kind,
  object: KubeObject,
  requested: Propagation | undefined,
): readonly string[] {
  const present = object.metadata.finalizers ?? []
  // The garbage collector ignores Events, so it would never remove its finalizers from one.
  if (kind.ttlSeconds !== undefined) return present
  const others = present.filter((name) => !isOfPolicy(name))
  const isOpen = others.length === present.length && object.metadata.deletionTimestamp === undefined
  const policy = requested ?? (isOpen && kind.orphansByDefault ? 'Orphan' : undefined)
  if (policy === undefined) return present
  if (policy === 'Orphan') return [...others, orphanFinalizer]
  if (policy === 'Foreground') return [...others, foregroundFinalizer]
  return others
}

function gracePeriodOf(kind: Kind, object: KubeObject, options: DeletionOptions): number {
  const own = kind.gracePeriodSeconds?.(object)
  if (own === undefined) return 0
  const requested = options.gracePeriodSeconds ?? own
  const wanted = requested < 0 ? 1 : requested
  if (object.metadata.deletionTimestamp === undefined) return wanted
  return Math.min(wanted, object.metadata.deletionGracePeriodSeconds ?? wanted)
}

function markDeleted(
  kind: Kind,
  object: KubeObject,
  mark: { finalizers: readonly string[]; graceSeconds: number; nowMs: number },
): KubeObject {
  const { generation, deletionTimestamp = '', deletionGracePeriodSeconds = 0 } = object.metadata
  const msOf = (seconds: number): number => Math.min(seconds, graceSecondsMax) * 1000
  // A shortened grace period still counts from the first deletion.
  const endMs = parseTime(deletionTimestamp)
  const startMs = endMs === undefined ? mark.nowMs : endMs - msOf(deletionGracePeriodSeconds)
  const marked = withMetadata(object, {
    deletionTimestamp: formatTime(Math.max(mark.nowMs, startMs + msOf(mark.graceSeconds))),
    deletionGracePeriodSeconds: mark.graceSeconds,
    finalizers: mark.finalizers.length === 0 ? undefined : mark.finalizers,
    generation: generation && endMs === undefined ? generation + 1 : generation,
  })
  return kind.prepareForDeletion?.(marked) ?? marked
}

/** @throws ApiError 409 if the UID or resourceVersion does not match */
export function checkPreconditions(
  kind: Kind,
  name: string,
  object: Persisted<KubeObject>,
  options: DeletionOptions,
): void {
  const { uid, resourceVersion } = options.preconditions
  if (uid !== undefined && uid !== object.metadata.uid)
    throw conflict(
      kind,
      name,
      `Precondition failed: UID in precondition: ${uid}, UID in object meta: ${object.metadata.uid}`,
    )
  if (resourceVersion !== undefined && resourceVersion !== object.metadata.resourceVersion)
    throw conflict(
      kind,
      name,
      `Precondition failed: ResourceVersion in precondition: ${resourceVersion}, ResourceVersion in object meta: ${object.metadata.resourceVersion}`,
    )
}

async function executePlan(
  parts: RegistryParts,
  scope: WriteScope,
  key: string,
  stored: StoredObject,
  plan: Exclude<DeletionPlan, { action: 'keep' }>,
): Promise<DeleteOutcome | LostRace> {
  if (plan.action === 'remove') return await remove(parts, scope, key, stored)
  const value = encodeForStore(await toStorage(scope.kind, plan.object))
  const result = await parts.storage.put(key, value, stored.revision, {
    term: scope.term,
    parents: scope.parents,
    beginsDeletion: true,
  })
  if (result.outcome === 'stale') return { found: result.found }
  const object = await readStored(scope.kind, result.object)
  if (plan.action === 'mark') return { object, isGone: false }
  // The deletion is now decided, so its preconditions and admission are not checked again.
  for (let current = result.object, race = 1; race < conflictsMax; race += 1) {
    const removal = await remove(parts, scope, key, current).catch((error: unknown) => {
      if (error instanceof TermEnded) return { object, isGone: false }
      throw error
    })
    if ('isGone' in removal) return removal
    const { found } = removal
    const latest = found && (await readStored(scope.kind, found))
    if (!found || !latest || latest.metadata.uid !== object.metadata.uid) return { object, isGone: true }
    current = found
  }
  // Give up after too many conflicts. The kubelet or the pod garbage collector removes the marked pod later.
  return { object, isGone: false }
}

async function remove(
  parts: RegistryParts,
  scope: WriteScope,
  key: string,
  stored: StoredObject,
): Promise<DeleteOutcome | LostRace> {
  const result = await parts.storage.delete(key, stored.revision, scope.term)
  if (result.outcome === 'stale') return { found: result.found }
  const object = await readStored(scope.kind, stored.at(result.revision))
  await parts.hooks.get(hookKey(scope.kind))?.afterDelete?.(object)
  return { object, isGone: true }
}
