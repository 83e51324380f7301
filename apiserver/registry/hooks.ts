/**
 * What a few resources do beyond the generic registry: allocate before a write, release after it. A hook
 * that allocates gives back how to undo it, for a write may still be refused.
 */
import type { KubeObject } from '../../api/kind.ts'
import { OutcomeUnknown } from '../storage/object-storage.ts'
import type { WriteScope } from './scope.ts'

/** An object prepared by a hook. */
export interface Prepared {
  readonly object: KubeObject
  /** The write happened: release what the previous state held alone. */
  readonly commit: () => Promise<void>
  /** The write did not happen: release what was allocated for it. */
  readonly rollback: () => Promise<void>
}

export interface ResourceHook {
  /** Changes the new state before it is checked. Pure. */
  readonly shapeUpdate?: (next: KubeObject, previous: KubeObject) => KubeObject
  /** The same for a change through `/status`. */
  readonly shapeStatus?: (next: KubeObject, previous: KubeObject) => KubeObject
  readonly beforeCreate?: (scope: WriteScope, object: KubeObject) => Promise<Prepared>
  readonly beforeUpdate?: (scope: WriteScope, next: KubeObject, previous: KubeObject) => Promise<Prepared>
  /** The state from which a deletion starts: finalizers that hold it, conditions that tell of it. Pure. */
  readonly shapeDeletion?: (object: KubeObject, nowMs: number) => KubeObject
  readonly afterDelete?: (object: KubeObject) => Promise<void>
}

/** `resource.group` (or `resource` for core) → hook. */
export type ResourceHooks = ReadonlyMap<string, ResourceHook>

/** The key of a kind's hook. */
export function hookKey(kind: { readonly group: string; readonly resource: string }): string {
  return kind.group === '' ? kind.resource : `${kind.resource}.${kind.group}`
}

/** A preparation that holds nothing. */
export function unprepared(object: KubeObject): Prepared {
  return { object, commit: async () => {}, rollback: async () => {} }
}

/**
 * Runs `write`, then commits or rolls back. After a write whose outcome is unknown it does neither: the
 * object may be there and hold what was allocated.
 */
export async function withHook<R extends { readonly isWritten: boolean }>(
  prepared: Prepared,
  write: (object: KubeObject) => Promise<R>,
): Promise<R> {
  const result = await write(prepared.object).catch(async (error: unknown) => {
    if (!(error instanceof OutcomeUnknown)) await prepared.rollback()
    throw error
  })
  await (result.isWritten ? prepared.commit() : prepared.rollback())
  return result
}
