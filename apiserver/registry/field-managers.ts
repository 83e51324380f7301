/** Who manages which fields (`metadata.managedFields`) after a write. */
import type { KubeObject } from '../../api/kind.ts'
import { withFields } from '../../api/meta/json.ts'
import { updateManagedFields } from '../../api/meta/managed-fields.ts'
import { apiVersionOf } from '../storage/keys.ts'
import type { RegistryParts } from './registry-parts.ts'
import type { WriteScope } from './scope.ts'

/** The manager as managed fields name it. */
export function writerOf(parts: Pick<RegistryParts, 'clock'>, scope: WriteScope) {
  return {
    manager: scope.fieldManager,
    apiVersion: apiVersionOf(scope.kind),
    subresource: scope.subresource,
    nowMs: parts.clock.wallMs(),
  }
}

/** A new object's status is the server's to write. */
function withoutStatus(object: KubeObject): KubeObject {
  return withFields(object, { status: undefined })
}

/**
 * `next`, the object as its writer asked for it, with its managers brought up to date. Called before
 * admission and the kind's strategy: what those set belongs to nobody, so that a later apply may leave it
 * out. Server-side apply has done so itself; Events are written so often and shared by so few that their
 * managers are not kept.
 */
export function recordManager(
  parts: Pick<RegistryParts, 'clock'>,
  scope: WriteScope,
  previous: KubeObject | undefined,
  next: KubeObject,
): KubeObject {
  if (scope.isApply || scope.kind.ttlSeconds !== undefined) return next
  const owned = updateManagedFields({
    ...writerOf(parts, scope),
    live: previous,
    next: previous === undefined && scope.kind.hasStatus ? withoutStatus(next) : next,
    definition: scope.kind.definition,
    schema: scope.kind.schema,
  })
  return { ...next, metadata: owned.metadata }
}
