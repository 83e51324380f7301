/**
 * Creates an object: namespace and name → defaults → mutating admission → system fields and the kind's
 * strategy → validation → resource hook (allocation) → validating admission → store. Validating admission
 * comes last so that it sees exactly what will be stored.
 *
 * If a generated name collides, the create is retried with a new one.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { refusingErrors } from '../../lib/api/leniency.ts'
import { withReturnedFields } from '../../lib/api/meta/go-form.ts'
import { fieldOf, isObject, withFields } from '../../lib/api/meta/json.ts'
import { generateName } from '../../lib/api/meta/names.ts'
import {
  alreadyExists,
  ApiError,
  badRequest,
  forbidden,
  generatedNameTaken,
  invalid,
  isAlreadyExists,
  methodNotSupported,
} from '../../lib/api/meta/status.ts'
import { assert } from '../../lib/platform/assert.ts'
import { StoreError } from '../../store/client/store-client.ts'
import type { Attributes } from '../admission/plugin.ts'
import { storageKeyOf } from '../storage/keys.ts'
import { encodeForStore, type StoredObject } from '../storage/stored-object.ts'
import { commonProblems, defaulted, gated } from './universal-rules.ts'
import { toStorage } from './conversion.ts'
import { recordManager } from './field-managers.ts'
import { hookKey, type Prepared, unprepared, type Validated, withHook } from './hooks.ts'
import { distinctOwners, fillSystemFields, ensureNamespace, withMetadata } from './metadata.ts'
import type { RegistryParts } from './registry-parts.ts'
import { admitting, attributesOf, type WriteOutcome, type WriteScope, writtenOutcome } from './scope.ts'

/** Matches upstream's retry limit for `generateName`. */
const nameAttemptsMax = 8
/**
 * Admission counts as slow after this time; see `admittingNew`. Deleting and recreating a namespace takes
 * longer.
 */
const slowAdmissionMs = 20

/** @throws ApiError 400, 403, 409, 422; StoreError; OutcomeUnknown */
export async function createObject(
  parts: RegistryParts,
  scope: WriteScope,
  given: KubeObject,
): Promise<WriteOutcome> {
  const base = given.metadata.generateName ?? ''
  const givenName = given.metadata.name ?? ''
  const isGenerated = givenName === '' && base !== ''
  for (let draw = 1; ; draw += 1) {
    const name = isGenerated ? generateName(base, parts.random) : givenName
    const outcome = await createIfAbsent(parts, scope, isGenerated ? withMetadata(given, { name }) : given)
    if (outcome) return outcome
    if (!isGenerated) throw alreadyExists(scope.kind, name)
    if (draw >= nameAttemptsMax) throw generatedNameTaken(scope.kind, name)
  }
}

/** Returns undefined if the name already exists. */
export async function createIfAbsent(
  parts: RegistryParts,
  scope: WriteScope,
  given: KubeObject,
): Promise<WriteOutcome | undefined> {
  if (scope.kind.isTerminating) throw definitionTerminating(parts, scope, given.metadata.name ?? '')
  const { validated, withoutDefaults } = await prepareCreate(parts, scope, given)
  const prepared = await runCreateHook(parts, scope, validated)
  const written = withHook(prepared, async (object) => {
    // Admission sees the status without its defaults, because kube-apiserver adds those only when it reads
    // the object back.
    const shown = withFields(object, { status: withoutDefaults(object.status) })
    // As in kube-apiserver, a create with a resourceVersion is refused only after admission. Admit it as a
    // dry run, so that it is not charged to a quota.
    const isRefused = !scope.dryRun && /^0*[1-9]\d*$/.test(given.metadata.resourceVersion ?? '')
    const judged = isRefused ? { ...scope, dryRun: true } : scope
    await admittingNew(parts, scope, () => parts.admission.validate(createAttributes(judged, shown)))
    if (isRefused) throw badRequest('resourceVersion should not be set on objects to be created')
    const stored = scope.dryRun ? undefined : await writeNew(parts, scope, object)
    return { stored, isWritten: stored !== undefined }
  })
  const { stored } = await written.catch((error: unknown) => {
    // The quota plugin detects that the name is taken before the write reaches the store.
    if (isAlreadyExists(error)) return { stored: undefined }
    throw error
  })
  if (scope.dryRun) {
    await scope.parents?.confirm()
    const key = storageKeyOf(scope.kind, scope.namespace, prepared.object.metadata.name)
    return (await parts.storage.get(key)) ? undefined : { object: prepared.object, created: true }
  }
  return stored && (await writtenOutcome(scope.kind, stored, true))
}

function definitionTerminating({ features }: RegistryParts, { kind }: WriteScope, name: string): ApiError {
  const message = 'create not allowed while custom resource definition is terminating'
  if (features.minor >= 34) return forbidden(kind, name, message)
  return new ApiError({ ...methodNotSupported(kind, 'create').status, message })
}

async function prepareCreate(
  parts: RegistryParts,
  scope: WriteScope,
  given: KubeObject,
): Promise<{ readonly validated: Validated; readonly withoutDefaults: (status: unknown) => unknown }> {
  const { kind } = scope
  const { features } = parts
  const placed = withMetadata(ensureNamespace(scope, given), {
    ownerReferences: distinctOwners(given.metadata),
  })
  const requested = recordManager(parts, scope, undefined, defaulted(parts.hooks, kind, placed, features))
  const admitted =
    (await admittingNew(parts, scope, () => parts.admission.mutate(createAttributes(scope, requested)))) ??
    requested
  const filled = fillSystemFields(parts, kind, ensureNamespace(scope, admitted))
  const prepared = kind.prepareForCreate(gated(features, scope, filled), features)
  const object = defaulted(parts.hooks, kind, prepared)
  const problems = refusingErrors(features, scope, (release) => [
    ...commonProblems(kind, object, release),
    ...kind.validate(object, release, scope.onCost),
    ...(kind.validateCreate?.(object, release) ?? []),
  ])
  if (problems.length > 0)
    throw invalid({ group: kind.group, resource: kind.kind }, object.metadata.name ?? '', problems)
  const validated = withReturnedFields(object, kind.definition)
  assert(isIdentified(validated), 'a new object passed validation without a name or uid')
  return { validated, withoutDefaults: removerOfDefaults(prepared.status, object.status) }
}

/**
 * Runs an admission phase. If the phase is slow, this also reads the parents from the store in the meantime.
 * At the commit, a parent with an unexpected revision has two possible causes. If it was replaced during the
 * request, the write must be refused. If the cache was merely stale, the write must succeed. Only a read
 * during the request can tell the two apart.
 */
function admittingNew<T>({ clock }: RegistryParts, scope: WriteScope, phase: () => Promise<T>): Promise<T> {
  // The error is ignored here, because the write throws a parent's refusal again.
  const timer = clock.setTimer(slowAdmissionMs, () => {
    void scope.parents?.confirm().catch(() => {})
  })
  return admitting(scope, phase).finally(() => timer.cancel())
}

/**
 * Returns a function that removes the status fields that defaulting has added. It keeps fields with the value
 * zero, because Go always serializes them.
 */
function removerOfDefaults(before: unknown, after: unknown): (status: unknown) => unknown {
  if (before === undefined && after !== undefined) return () => undefined
  const added = Object.entries(isObject(after) ? after : {})
    .filter(([name, value]) => value !== 0 && fieldOf(before, name) === undefined)
    .map(([name]) => [name, undefined])
  return (status) => (isObject(status) ? withFields(status, Object.fromEntries(added)) : status)
}

function isIdentified(object: KubeObject): object is Validated {
  return object.metadata.name !== undefined && object.metadata.uid !== undefined
}

function createAttributes(scope: WriteScope, object: KubeObject): Attributes {
  return attributesOf(scope, {
    operation: 'CREATE',
    name: object.metadata.name ?? '',
    object,
    oldObject: undefined,
  })
}

async function runCreateHook(parts: RegistryParts, scope: WriteScope, object: Validated): Promise<Prepared> {
  const hook = parts.hooks.get(hookKey(scope.kind))
  return hook?.beforeCreate ? await hook.beforeCreate(scope, object) : unprepared(object)
}

async function writeNew(
  parts: RegistryParts,
  scope: WriteScope,
  object: Validated,
): Promise<StoredObject | undefined> {
  const key = storageKeyOf(scope.kind, scope.namespace, object.metadata.name)
  const value = encodeForStore(await toStorage(scope.kind, object))
  const { term, parents, lap } = scope
  const put = async () =>
    parts.storage.put(key, value, 0, {
      lease: await leaseOf(parts, scope),
      term,
      parents,
      lap,
      needsMargin: true,
    })
  const result = await put().catch((error: unknown) => {
    if (!(error instanceof StoreError) || error.code !== 'lease-not-found') throw error
    parts.leases.forget(scope.kind.ttlSeconds ?? 0)
    return put()
  })
  return result.outcome === 'written' ? result.object : undefined
}

/** Returns a store lease if the kind has a TTL. */
export async function leaseOf(
  parts: Pick<RegistryParts, 'leases'>,
  scope: Pick<WriteScope, 'kind'>,
): Promise<string | undefined> {
  const ttl = scope.kind.ttlSeconds
  return ttl === undefined ? undefined : await parts.leases.leaseFor(ttl)
}
