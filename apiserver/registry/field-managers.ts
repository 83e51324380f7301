/** Updates `metadata.managedFields` on writes. */
import type { KubeObject } from '../../lib/api/kind.ts'
import { withFields } from '../../lib/api/meta/json.ts'
import { updateManagedFields } from '../../lib/api/meta/managed-fields.ts'
import type { RegistryParts } from './registry-parts.ts'
import type { WriteScope } from './scope.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'

/** Identifies the request's field manager. */
export function writerOf(parts: Pick<RegistryParts, 'clock'>, scope: WriteScope) {
  return {
    manager: scope.fieldManager,
    apiVersion: apiVersionOf(scope.kind),
    subresource: scope.subresource,
    nowMs: parts.clock.wallMs(),
  }
}

/** The server sets a new object's status, so the client does not own it. */
function withoutStatus(object: KubeObject): KubeObject {
  return withFields(object, { status: undefined })
}

/**
 * Records the request's field manager in `next`. This runs before admission and the kind's strategy, so the
 * fields that they set have no owner and survive a later apply that omits them.
 *
 * Skipped for server-side apply, which tracks ownership itself, and for Events, which are written often and
 * rarely have multiple writers.
 */
export function recordManager(
  parts: Pick<RegistryParts, 'clock'>,
  scope: WriteScope,
  previous: KubeObject | undefined,
  next: KubeObject,
): KubeObject {
  if (scope.isApply || scope.kind.ttlSeconds !== undefined) return next
  const owned = updateManagedFields({
    live: previous,
    next: previous === undefined && scope.kind.hasStatus ? withoutStatus(next) : next,
    definition: scope.kind.definition,
    schema: scope.kind.schema,
    ...writerOf(parts, scope),
  })
  return { ...next, metadata: owned.metadata }
}
