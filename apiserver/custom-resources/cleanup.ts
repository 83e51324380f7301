/**
 * Finalizes a deleted CRD: deletes its custom resources, waits for their finalizers, and then removes the
 * CRD's cleanup finalizer.
 * Source: apiextensions-apiserver pkg/controller/finalizer/crd_finalizer.go.
 */
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { setCondition } from '../../lib/api/meta/conditions.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { CustomResourceDefinitionCondition } from '../../lib/api/types.ts'
import { deleteObject } from '../registry/deletion.ts'
import type { RegistryParts } from '../registry/registry-parts.ts'
import { updateObject } from '../registry/update.ts'
import { kindPrefix } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import type { CustomResourceParts } from './custom-resource-parts.ts'
import { ownScope } from '../registry/scope.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'

export const definitionCleanupFinalizer = 'customresourcecleanup.apiextensions.k8s.io'
const batchMax = 500

/** Adds the cleanup finalizer and the Terminating condition. */
export function markForCleanup(object: KubeObject, now: string): KubeObject {
  const { metadata } = object
  const finalizers = metadata.finalizers ?? []
  if (metadata.deletionTimestamp !== undefined || finalizers.includes(definitionCleanupFinalizer))
    return object
  const marked = {
    ...object,
    metadata: { ...metadata, finalizers: [...finalizers, definitionCleanupFinalizer] },
  }
  return withTerminating(marked, now, {
    status: 'True',
    reason: 'InstanceDeletionPending',
    message: 'CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon',
  })
}

function withTerminating(
  object: KubeObject,
  now: string,
  condition: Omit<CustomResourceDefinitionCondition, 'type'>,
): KubeObject {
  const { status = {} } = asKind('CustomResourceDefinition', object)
  const conditions = setCondition(status.conditions, { type: 'Terminating', ...condition }, now)
  return { ...object, status: { ...status, conditions } }
}

/** Resolves when cleanup is complete or the signal aborts. */
export async function removeInstances(
  parts: CustomResourceParts,
  kind: Kind,
  definition: string,
  signal: AbortSignal,
): Promise<void> {
  const cacher = parts.cachers.for(kind)
  await cacher.waitFor(await parts.revisions.current(), 60_000, signal)
  const watcher = cacher.watch({
    prefix: kindPrefix(kind),
    matches: () => true,
    withInitial: true,
    withInitialEnd: true,
    afterRevision: undefined,
    wantsBookmarks: false,
  })
  const onAbort = () => watcher.close('cancelled')
  signal.addEventListener('abort', onAbort, { once: true })
  try {
    for (;;) {
      const items = await watcher.read(batchMax)
      if (!items) return
      for (const item of items)
        if (item.kind === 'event' && item.type === 'ADDED') await removeInstance(parts, kind, item.object)
      if (cacher.objectCount > 0) continue
      await removeCleanupFinalizer(parts.registry, definition)
      return
    }
  } finally {
    signal.removeEventListener('abort', onAbort)
    watcher.close('cancelled')
  }
}

/** Skips admission: permission to delete a CRD implies permission to delete its instances. */
async function removeInstance(parts: CustomResourceParts, kind: Kind, stored: StoredObject): Promise<void> {
  const path = stored.key.slice(kindPrefix(kind).length)
  const slash = path.indexOf('/')
  const scope = ownScope(kind, { namespace: kind.namespaced ? path.slice(0, slash) : '' })
  const admission = { mutate: async () => undefined, validate: async () => {} }
  try {
    await deleteObject({ ...parts.registry, admission }, scope, path.slice(slash + 1), {
      gracePeriodSeconds: undefined,
      propagationPolicy: undefined,
      preconditions: {},
    })
  } catch (error) {
    if (!isNotFound(error)) throw error
  }
}

/** Removes the cleanup finalizer. */
export async function removeCleanupFinalizer(parts: RegistryParts, definition: string): Promise<void> {
  try {
    const scope = ownScope(anyKind(customResourceDefinitions), { subresource: 'finalize' })
    await updateObject(parts, scope, definition, {
      apply: (current) => {
        const finalizers = (current.metadata.finalizers ?? []).filter(
          (name) => name !== definitionCleanupFinalizer,
        )
        const free = { ...current, metadata: { ...current.metadata, finalizers } }
        return withTerminating(free, formatApiTime(parts.clock.wallMs()), {
          status: 'False',
          reason: 'InstanceDeletionCompleted',
          message: 'removed all instances',
        })
      },
    })
  } catch (error) {
    if (!isNotFound(error)) throw error
  }
}
