/**
 * Hooks add resource-specific behavior to the generic registry, such as allocating before a write and
 * releasing after it. The write can still fail, so a hook that allocates must provide a rollback.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Identified, Persisted } from '../../lib/api/persisted.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { OutcomeUnknown } from '../storage/object-storage.ts'
import type { WriteScope } from './scope.ts'

/** An object that has passed validation, and so has a name and a uid. */
export type Validated = Identified<KubeObject>

/** An object prepared by a hook. */
export interface Prepared {
  readonly object: Validated
  /** Called after a successful write, to release allocations that only the old object used. */
  readonly commit: () => Promise<void>
  /** Called after a failed write, to release the new allocations. */
  readonly rollback: () => Promise<void>
}

export interface ResourceHook {
  /** Adds the defaults that a kind cannot compute, because they need a clock. */
  readonly setDefaults?: (object: KubeObject) => KubeObject
  /** Adjusts an updated object before validation. Must be pure. */
  readonly shapeUpdate?: (next: KubeObject, previous: KubeObject) => KubeObject
  /** Like `shapeUpdate`, for the status subresource. */
  readonly shapeStatus?: (next: KubeObject, previous: KubeObject) => KubeObject
  readonly beforeCreate?: (scope: WriteScope, object: Validated) => Promise<Prepared>
  readonly beforeUpdate?: (
    scope: WriteScope,
    next: Validated,
    previous: Persisted<KubeObject>,
  ) => Promise<Prepared>
  /** Adds finalizers or conditions when deletion starts. Must be pure. */
  readonly shapeDeletion?: (object: KubeObject, nowMs: number) => KubeObject
  readonly afterDelete?: (object: Validated) => Promise<void>
}

/** Keyed by `resource.group`, or by `resource` for the core group. */
export type ResourceHooks = ReadonlyMap<string, ResourceHook>

export function hookKey(kind: { readonly group: string; readonly resource: string }): string {
  return kind.group === '' ? kind.resource : `${kind.resource}.${kind.group}`
}

/** Wraps an object with a no-op commit and rollback. */
export function unprepared(object: Validated): Prepared {
  return { object, commit: async () => {}, rollback: async () => {} }
}

/**
 * Runs `write`, then commits or rolls back. If the outcome is unknown it does neither, because the object may
 * have been stored with its allocations.
 */
export async function withHook<R extends { readonly isWritten: boolean }>(
  prepared: Prepared,
  write: (object: Validated) => Promise<R>,
): Promise<R> {
  const result = await write(prepared.object).catch(async (error: unknown) => {
    sometimes('registry: allocations are kept after an unknown outcome', error instanceof OutcomeUnknown)
    if (!(error instanceof OutcomeUnknown)) await prepared.rollback()
    throw error
  })
  await (result.isWritten ? prepared.commit() : prepared.rollback())
  return result
}
