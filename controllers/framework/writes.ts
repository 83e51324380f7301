/**
 * The writes of a reconcile. This file decides whether each write is reversible, and makes an irreversible
 * write pass the barrier first.
 *
 * Every method can throw ApiError or NetworkError. A method also throws a 409 if the framework interrupts the
 * run in order to start another (`run.ts`). A controller need not recognise that error. Catching it does not
 * bypass the barrier, because every later write of the run throws too.
 */
import type { Resource } from '../../lib/api/kind.ts'
import { inGoForm } from '../../lib/api/meta/go-form.ts'
import { fieldOf, isArray } from '../../lib/api/meta/json.ts'
import { definitionByGvk } from '../../lib/api/meta/schema.ts'
import { conflict, failedValidation, isConflict, isInvalid } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type {
  ComponentClient,
  ApiObject,
  CallOptions,
  DeleteCallOptions,
  PatchOptions,
} from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { ensureCreated, ignoreNotFound, isObjectNotFound } from './errors.ts'
import { isReversibleCreate, isReversibleStatus, isReversibleUpdate } from './reversible.ts'
import type { ReconcileRun } from './run.ts'

type DeleteOptions = Pick<DeleteCallOptions, 'gracePeriodSeconds' | 'propagationPolicy' | 'timeoutMs'>

/** New lists or scalars for the fields of an object. An empty list removes a field. */
export type Fields = Partial<Record<'metadata' | 'spec' | 'status', Readonly<Record<string, unknown>>>>

export interface Writes {
  create<T extends ApiObject>(resource: Resource<T>, object: NoInfer<T>): Promise<Persisted<T>>
  /** Replaces the version that was read. After a conflict, the key is reconciled again. */
  update<T extends ApiObject>(resource: Resource<T>, object: NoInfer<T>): Promise<Persisted<T>>
  updateStatus<T extends ApiObject>(resource: Resource<T>, object: NoInfer<T>): Promise<Persisted<T>>
  /**
   * Updates the object if it has a resourceVersion, and otherwise creates it. The call does not fail if
   * someone else has just created or deleted the object, because that change queues the key again.
   */
  publish<T extends ApiObject>(resource: Resource<T>, object: NoInfer<T>): Promise<void>
  /**
   * Deletes the version of the object that was read. If the object has changed, the reconcile runs again.
   * After several such conflicts, the object is deleted whatever its version. Returns false if the object was
   * already gone.
   */
  delete<T extends ApiObject>(
    resource: Resource<T>,
    object: Persisted<NoInfer<T>>,
    options?: DeleteOptions,
  ): Promise<boolean>
  /**
   * Changes some fields, and treats a conflict as `delete` does. Use it for the steps of a deletion, such as
   * the removal of a finalizer. Fields of `status` are written to the status subresource. Returns undefined
   * if the object is gone.
   */
  setFields<T extends ApiObject>(
    resource: Resource<T>,
    object: Persisted<NoInfer<T>>,
    fields: Fields,
  ): Promise<Persisted<T> | undefined>
  /** `setFields` for the finalizers. It sends nothing if the object lacks this one. */
  removeFinalizer<T extends ApiObject>(
    resource: Resource<T>,
    object: Persisted<NoInfer<T>>,
    finalizer: string,
  ): Promise<Persisted<T> | undefined>
  /** Patches the object whatever its resourceVersion, but never a new object with the same name. */
  patch<T extends ApiObject>(
    resource: Resource<T>,
    object: Persisted<NoInfer<T>>,
    patch: { readonly metadata?: object; readonly spec?: object; readonly status?: object },
    options: Pick<PatchOptions, 'type' | 'subresource'>,
  ): Promise<Persisted<T>>
  updateSubresource<T extends ApiObject>(
    resource: Resource<T>,
    subresource: string,
    body: { readonly metadata: { readonly name: string; readonly namespace?: string | undefined } },
  ): Promise<unknown>
  /** Posts to a subresource of a cluster-scoped object, such as a call of a node's storage driver. */
  post<T extends ApiObject>(
    resource: Resource<T>,
    path: { readonly name: string; readonly subresource: string },
    body: unknown,
    options: Pick<CallOptions, 'timeoutMs'>,
  ): Promise<unknown>
  deleteCollection<T extends ApiObject>(
    resource: Resource<T>,
    namespace: string,
    options: DeleteOptions,
  ): Promise<void>
  /** Runs an irreversible action that is not a request to the apiserver, such as a call of a cloud. */
  irreversibly<R>(action: () => R | Promise<R>): Promise<R>
}

export function writesOf(api: ComponentClient, run: ReconcileRun): Writes {
  const { signal } = run
  const clientOf = <T extends ApiObject>(resource: Resource<T>, { metadata }: Pick<ApiObject, 'metadata'>) =>
    api.resource(resource, metadata.namespace)
  const writes: Writes = {
    create: (resource, object) =>
      run.create(object, isReversibleCreate(resource.kind), () =>
        clientOf(resource, object).create(object, { signal }),
      ),
    update: (resource, object) =>
      run.write(object, isReversibleUpdate(resource.kind, run.versionRead(resource, object), object), () =>
        clientOf(resource, object).update(object, { signal }),
      ),
    updateStatus: (resource, object) =>
      run.write(object, isReversibleStatus(resource.kind, run.versionRead(resource, object), object), () =>
        clientOf(resource, object).updateStatus(object, { signal }),
      ),
    publish: async (resource, object) => {
      if (object.metadata.resourceVersion === undefined) await ensureCreated(writes.create(resource, object))
      else await ignoreNotFound(writes.update(resource, object))
    },
    delete: (resource, object, options) => deleteJudged(api, run, { resource, object }, options),
    setFields: (resource, object, fields) => setFields(api, run, { resource, object }, fields),
    removeFinalizer: async (resource, object, finalizer) => {
      if (!object.metadata.finalizers?.includes(finalizer)) return object
      const finalizers = object.metadata.finalizers.filter((each) => each !== finalizer)
      return await writes.setFields(resource, object, { metadata: { finalizers } })
    },
    patch: (resource, object, patch, options) => {
      const { name, uid } = object.metadata
      const body = { ...patch, metadata: { uid, ...patch.metadata } }
      return run.write(object, false, () =>
        clientOf(resource, object).patch(name, body, { ...options, signal }),
      )
    },
    updateSubresource: (resource, subresource, body) =>
      run.act(() =>
        clientOf(resource, body).updateSubresource(body.metadata.name, subresource, body, { signal }),
      ),
    post: (resource, { name, subresource }, body, options) =>
      run.act(() =>
        api.resource(resource).createSubresource(name, subresource, body, { ...options, signal }),
      ),
    deleteCollection: (resource, namespace, options) =>
      run.act(() => api.resource(resource, namespace).deleteCollection({ ...options, signal })),
    irreversibly: (action) => run.act(action),
  }
  return writes
}

interface Judged<T extends ApiObject> {
  readonly resource: Resource<T>
  readonly object: Persisted<T>
}

async function deleteJudged<T extends ApiObject>(
  api: ComponentClient,
  run: ReconcileRun,
  { resource, object }: Judged<T>,
  options: DeleteOptions | undefined,
): Promise<boolean> {
  const { namespace, name, uid, resourceVersion, deletionTimestamp } = object.metadata
  const isBusy = run.isBusy(uid)
  sometimes('controllers: an object that keeps changing is deleted in any version', isBusy)
  const preconditions = isBusy ? { uid } : { uid, resourceVersion }
  run.pass(false)
  try {
    await api.resource(resource, namespace).delete(name, { ...options, preconditions, signal: run.signal })
  } catch (error) {
    if (isObjectNotFound(error)) return false
    throw isConflict(error) && !isBusy ? run.lostRace(uid) : error
  }
  if (deletionTimestamp === undefined) run.noteChange()
  return true
}

async function setFields<T extends ApiObject>(
  api: ComponentClient,
  run: ReconcileRun,
  { resource, object }: Judged<T>,
  fields: Fields,
): Promise<Persisted<T> | undefined> {
  const { namespace, name, uid } = object.metadata
  const isBusy = run.isBusy(uid)
  const patch = isBusy ? guardedPatch({ resource, object }, fields) : mergePatch(object, fields)
  const options: PatchOptions = {
    type: isBusy ? 'json' : 'merge',
    subresource: fields.status && 'status',
    signal: run.signal,
  }
  run.pass(false)
  try {
    const written = await api.resource(resource, namespace).patch(name, patch, options)
    if (written.metadata.resourceVersion !== object.metadata.resourceVersion) run.noteChange()
    return written
  } catch (error) {
    if (isObjectNotFound(error)) return undefined
    // The apiserver answers a failed test of a JSON patch with 422.
    if (isBusy && isInvalid(error) && !failedValidation(error)) throw conflict(resource, name)
    throw isConflict(error) && !isBusy ? run.lostRace(uid) : error
  }
}

/** A merge patch that applies only to this version of the object. */
function mergePatch({ metadata: { uid, resourceVersion } }: ApiObject, fields: Fields): object {
  const patch: Record<string, object> = { metadata: { uid, resourceVersion } }
  for (const [part, values] of Object.entries(fields))
    for (const [field, value] of Object.entries(values))
      patch[part] = { ...patch[part], [field]: orNull(value) }
  return patch
}

/** A JSON patch that applies to any version in which the fields still have the values that were read. */
function guardedPatch<T extends ApiObject>(
  { resource, object }: Judged<T>,
  fields: Fields,
): readonly object[] {
  // An apiserver tests the object as Go serializes it, where a condition has `lastProbeTime: null`.
  const definition = definitionByGvk(resource)
  const document = inGoForm(object, definition && { kind: 'struct', name: definition.name })
  const operations: object[] = [{ op: 'test', path: '/metadata/uid', value: object.metadata.uid }]
  for (const [part, values] of Object.entries(fields))
    for (const [field, value] of Object.entries(values)) {
      const path = `/${part}/${field}`
      operations.push({ op: 'test', path, value: fieldOf(fieldOf(document, part), field) ?? null })
      operations.push({ op: 'add', path, value: orNull(value) })
    }
  return operations
}

/** In both kinds of patch, null removes a field. */
function orNull(value: unknown): unknown {
  return value === undefined || (isArray(value) && value.length === 0) ? null : value
}
