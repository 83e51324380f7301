/**
 * Server-side apply merges the client's intent into the live object and records the manager of each field.
 * Source: Kubernetes docs, "Server-Side Apply"; structured-merge-diff.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { decodeIntent } from '../../lib/api/meta/codec.ts'
import { applyServerSide } from '../../lib/api/meta/patch/apply.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import { writerOf } from '../registry/field-managers.ts'
import type { WriteScope } from '../registry/scope.ts'
import { bodyKind, type ResourceExchange } from './resource-exchange.ts'
import { checkNameAndNamespace, type WriteCall } from './write-scope.ts'

/** @throws ApiError 400, 413 */
export async function readIntent(request: ResourceExchange, { options }: WriteCall): Promise<KubeObject> {
  const bytes = await readBody(request.http.body)
  const { object, warnings } = decodeIntent(bytes, bodyKind(request.kind), options.fieldValidation)
  request.warnings.push(...warnings)
  checkNameAndNamespace(request, object)
  return object
}

/** @throws ApiError 400, 409 with one cause per conflicting field */
export function applyIntent(
  parts: Pick<Parts, 'registry'>,
  { scope, options }: WriteCall,
  { intent, live }: { readonly intent: KubeObject; readonly live: KubeObject | undefined },
): KubeObject {
  return applyServerSide({
    ...writerOf(parts.registry, scope),
    live,
    applied: intent,
    definition: scope.kind.definition,
    schema: scope.kind.schema,
    force: options.force,
    ignoredFields: ignoredFields(scope, { ...live, ...intent }),
  })
}

/** A status endpoint applies only status and metadata. Other endpoints ignore the status. */
function ignoredFields({ kind, subresource }: WriteScope, object: KubeObject): readonly string[] {
  if (subresource !== 'status' && subresource !== 'approval') return kind.hasStatus ? ['status'] : []
  return Object.keys(object).filter((field) => !['apiVersion', 'kind', 'metadata', 'status'].includes(field))
}
