/**
 * Updates an existing object: read, modify, validate and compare-and-swap, retrying on conflict. PUT, PATCH
 * and subresources all use this path.
 *
 * As upstream, the first attempt starts from the watch cache, which saves a read. The cache may be stale. The
 * compare-and-swap detects that for a write, and any other result is confirmed by reading the store.
 *
 * A no-op update writes nothing and keeps the resourceVersion. Removing the last finalizer of a terminating
 * object deletes it. Existing validation errors do not block an update (see `ratchet.ts`).
 */
import type { Features } from '../../lib/api/features.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { refusingErrors } from '../../lib/api/leniency.ts'
import { withReturnedFields } from '../../lib/api/meta/go-form.ts'
import { inFormOf } from '../../lib/api/meta/same-form.ts'
import { ApiError, conflict, invalid, notFound } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Attributes } from '../admission/plugin.ts'
import { storageKeyOf } from '../storage/keys.ts'
import { encodeForStore, type StoredObject } from '../storage/stored-object.ts'
import { commonProblems, defaulted, gated } from './universal-rules.ts'
import { isStoredForm, readStored, toStorage } from './conversion.ts'
import { createIfAbsent, leaseOf } from './create.ts'
import { isDeletable } from './deletion.ts'
import { recordManager } from './field-managers.ts'
import { hookKey, type Prepared, unprepared, type Validated, withHook } from './hooks.ts'
import {
  bumpGeneration,
  ensureNamespace,
  isSameObject,
  isSameState,
  keepSystemFields,
  keepUid,
  metadataUpdateProblems,
  withMetadata,
} from './metadata.ts'
import { addedProblems } from './ratchet.ts'
import type { RegistryParts } from './registry-parts.ts'
import { admitting, attributesOf, type WriteOutcome, type WriteScope, writtenOutcome } from './scope.ts'

/** The number of conflicts after which an update fails. */
const conflictsMax = 30

/** Computes the new object from the current one. Called again after a conflict. */
export interface ObjectUpdate {
  readonly apply: (current: Persisted<KubeObject>) => KubeObject | Promise<KubeObject>
  /** Supports create-on-update. If undefined, a missing object is a 404. */
  readonly createIfMissing?: (() => KubeObject | Promise<KubeObject>) | undefined
}

/** @throws ApiError 404, 409, 422; StoreError; OutcomeUnknown */
export async function updateObject(
  parts: RegistryParts,
  scope: WriteScope,
  name: string,
  change: ObjectUpdate,
): Promise<WriteOutcome> {
  const key = storageKeyOf(scope.kind, scope.namespace, name)
  const prefetched = scope.prefetched?.key === key ? scope.prefetched : undefined
  const cached = prefetched || scope.dryRun ? undefined : parts.cachers.peek(scope.kind, key)
  let stored = prefetched ?? cached ?? (await parts.storage.get(key))
  if (cached === undefined) scope.lap?.('store')
  for (let race = 1; ; race += 1) {
    const attempt = stored
      ? await updateOnce(parts, scope, { name, key, stored, change, isCached: stored === cached })
      : await createMissing(parts, scope, { name, key, change })
    if (attempt.outcome) return attempt.outcome
    if (race >= conflictsMax) throw conflict(scope.kind, name)
    sometimes('registry: an update loses a race and is repeated')
    stored = attempt.found
  }
}

interface Attempt {
  readonly name: string
  readonly key: string
  readonly stored: StoredObject
  /** Whether `stored` came from the watch cache. */
  readonly isCached: boolean
  readonly change: ObjectUpdate
}

type AttemptResult =
  | { readonly outcome: WriteOutcome }
  | { readonly outcome: undefined; readonly found: StoredObject | undefined }

async function createMissing(
  parts: RegistryParts,
  scope: WriteScope,
  { name, key, change }: Pick<Attempt, 'name' | 'key' | 'change'>,
): Promise<AttemptResult> {
  if (!change.createIfMissing) throw notFound(scope.kind, name)
  const outcome = await createIfAbsent(parts, scope, await change.createIfMissing())
  return outcome ? { outcome } : { outcome, found: await parts.storage.get(key) }
}

async function updateOnce(parts: RegistryParts, scope: WriteScope, attempt: Attempt): Promise<AttemptResult> {
  let isSent = false
  try {
    const current = await readStored(scope.kind, attempt.stored)
    const next = await prepareUpdate(parts, scope, attempt, current)
    const result = await withHook(await runUpdateHook(parts, scope, next, current), async (object) => {
      if (!scope.isAdmitted)
        await admitting(scope, () =>
          parts.admission.validate(updateAttributes(scope, attempt, object, current)),
        )
      if (scope.dryRun || (isSameState(object, current) && isStoredForm(scope.kind, attempt.stored)))
        return { outcome: { object: scope.dryRun ? object : current, created: false }, isWritten: false }
      isSent = true
      const swapped = await swap(parts, scope, attempt, object)
      return { ...swapped, isWritten: swapped.outcome !== undefined }
    })
    if (isSent) return result
    // The parents are confirmed too, because an outdated schema can drop a field and so cause a no-op.
    const [retry] = await Promise.all([retryIfStale(parts, attempt), scope.parents?.confirm()])
    return retry ?? result
  } catch (error) {
    const retry = !isSent && error instanceof ApiError && (await retryIfStale(parts, attempt))
    if (retry) return retry
    throw error
  }
}

/** Returns undefined if the attempt started from the current object, so that its result stands. */
async function retryIfStale(
  parts: RegistryParts,
  { key, stored, isCached }: Attempt,
): Promise<AttemptResult | undefined> {
  if (!isCached) return undefined
  const found = await parts.storage.get(key)
  // The encryption keys may have been rotated since the object was cached.
  const isCurrent = found?.revision === stored.revision && found.isStale === stored.isStale
  sometimes('registry: an update began from a stale cache', !isCurrent)
  return isCurrent ? undefined : { outcome: undefined, found }
}

async function prepareUpdate(
  parts: RegistryParts,
  scope: WriteScope,
  attempt: Attempt,
  current: Persisted<KubeObject>,
): Promise<Validated> {
  const { kind } = scope
  const given = await attempt.change.apply(current)
  checkVersion(scope, attempt.name, given, current)
  const kept = keepSystemFields(scope, attempt.name, given, current)
  const split = inFormOf(kind.definition, splitStatus(scope, kept, current), current)
  const requested = recordManager(parts, scope, current, defaulted(parts.hooks, kind, split, parts.features))
  const attributes = updateAttributes(scope, attempt, requested, current)
  const admitted = scope.isAdmitted
    ? requested
    : ((await admitting(scope, () => parts.admission.mutate(attributes))) ?? requested)
  const mutated = admitted === requested ? requested : keepUid(ensureNamespace(scope, admitted), current)
  const allowed = gated(parts.features, scope, mutated, current)
  const formed = allowed === requested ? allowed : inFormOf(kind.definition, allowed, current)
  const shaped = shapeOf(parts, scope, formed, current)
  const object = bumpGeneration(scope, defaulted(parts.hooks, kind, shaped), current)
  const problems = refusingErrors(parts.features, scope, (release) => [
    ...addedProblems(commonProblems(kind, object, release), () => commonProblems(kind, current, release)),
    ...metadataUpdateProblems(object, current),
    ...problemsOf(release, scope, object, current),
  ])
  const complete = withReturnedFields(object, kind.definition)
  // If a part of the object equals the stored one except for defaults, keep the stored form. An earlier
  // release may have stored a pod template without those defaults, and adding them would start a rollout.
  const result = complete === object ? object : inFormOf(kind.definition, complete, current)
  if (problems.length === 0 && isSameObject(result, current)) return result
  throw invalid({ group: kind.group, resource: kind.kind }, attempt.name, problems)
}

function updateAttributes(
  scope: WriteScope,
  { name }: Attempt,
  object: KubeObject,
  oldObject: KubeObject,
): Attributes {
  return attributesOf(scope, { operation: 'UPDATE', name, object, oldObject })
}

/** Applies the kind-specific adjustments that precede validation. */
function shapeOf(
  parts: RegistryParts,
  { kind, subresource }: WriteScope,
  next: KubeObject,
  current: KubeObject,
): KubeObject {
  const hook = parts.hooks.get(hookKey(kind))
  const mode = modeOf(subresource)
  if (mode === 'status') {
    const shaped = hook?.shapeStatus?.(next, current) ?? next
    return kind.prepareForStatusUpdate?.(shaped, current) ?? shaped
  }
  if (mode === 'free') return next
  return kind.prepareForUpdate(hook?.shapeUpdate?.(next, current) ?? next, current, parts.features)
}

/**
 * Returns which fields an update can change:
 * - `object`: the same fields as the main resource
 * - `status`: only the status
 * - `free`: any field, because the subresource (binding, finalize, approval, resize) restricts them itself
 */
function modeOf(subresource: string): 'object' | 'status' | 'free' {
  if (subresource === '' || subresource === 'scale') return 'object'
  return subresource === 'status' ? 'status' : 'free'
}

function problemsOf(features: Features, scope: WriteScope, next: KubeObject, current: KubeObject) {
  const { kind } = scope
  const mode = modeOf(scope.subresource)
  if (mode === 'status') {
    const validate = kind.validateStatusUpdate ?? (() => [])
    if (kind.judgesChanges === true) return validate(next, current, features, scope.onCost)
    return addedProblems(validate(next, current, features), () => validate(current, current, features))
  }
  if (kind.judgesChanges === true) return kind.validateUpdate(next, current, features, scope.onCost)
  return [
    ...addedProblems(kind.validate(next, features), () => kind.validate(kind.setDefaults(current), features)),
    ...(mode === 'object' ? kind.validateUpdate(next, current, features) : []),
  ]
}

/** A resourceVersion, if set, must be current. Most kinds also allow unconditional updates. */
function checkVersion(scope: WriteScope, name: string, given: KubeObject, current: KubeObject): void {
  const version = given.metadata.resourceVersion ?? ''
  if (version === '' || version === '0') {
    if (scope.kind.updatesUnconditionally || scope.isApply) return
    throw invalid({ group: scope.kind.group, resource: scope.kind.kind }, name, [
      {
        type: 'FieldValueInvalid',
        field: 'metadata.resourceVersion',
        message: 'Invalid value: 0: must be specified for an update',
      },
    ])
  }
  if (version !== current.metadata.resourceVersion) {
    sometimes('registry: an update names an old version')
    throw conflict(scope.kind, name)
  }
}

/**
 * `/status` updates the status and any metadata that the kind allows. The main resource updates everything
 * except the status.
 */
function splitStatus(scope: WriteScope, next: KubeObject, current: KubeObject): KubeObject {
  if (scope.subresource === 'status') {
    const kept = scope.kind.statusKeeps ?? []
    const fields = Object.fromEntries(kept.map((field) => [field, current.metadata[field]]))
    return withMetadata({ ...current, metadata: next.metadata, status: next['status'] }, fields)
  }
  if (!scope.kind.hasStatus || modeOf(scope.subresource) !== 'object') return next
  const { status: _status, ...rest } = next
  return 'status' in current ? { ...rest, status: current['status'] } : rest
}

async function runUpdateHook(
  parts: RegistryParts,
  scope: WriteScope,
  next: Validated,
  current: Persisted<KubeObject>,
): Promise<Prepared> {
  const hook = parts.hooks.get(hookKey(scope.kind))
  return hook?.beforeUpdate ? await hook.beforeUpdate(scope, next, current) : unprepared(next)
}

async function swap(
  parts: RegistryParts,
  scope: WriteScope,
  attempt: Attempt,
  next: Validated,
): Promise<AttemptResult> {
  if (next.metadata.deletionTimestamp !== undefined && isDeletable(scope.kind, next)) {
    sometimes('registry: removing the last finalizer deletes the object')
    // If the object came from the cache, confirm it against the store first. Otherwise, if the delete's
    // response were lost, an object that was already gone would count as deleted by this request.
    const retry = await retryIfStale(parts, attempt)
    if (retry) return retry
    const result = await parts.storage.delete(attempt.key, attempt.stored.revision, scope.term)
    if (result.outcome === 'stale') return { outcome: undefined, found: result.found }
    await parts.hooks.get(hookKey(scope.kind))?.afterDelete?.(next)
    return { outcome: { object: next, created: false } }
  }
  const value = encodeForStore(await toStorage(scope.kind, next))
  const lease = await leaseOf(parts, scope)
  const result = await parts.storage.put(attempt.key, value, attempt.stored.revision, {
    lease,
    term: scope.term,
    parents: scope.parents,
    lap: scope.lap,
    needsMargin: value.length > attempt.stored.value.length && !next.metadata.deletionTimestamp,
  })
  if (result.outcome === 'stale') return { outcome: undefined, found: result.found }
  return { outcome: await writtenOutcome(scope.kind, result.object, false) }
}
