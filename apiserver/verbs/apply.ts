/**
 * Server-side apply: the body is an intent, merged into the present object field by field, with every
 * field's manager remembered. Creates the object where there is none.
 * Source: Kubernetes docs, "Server-Side Apply"; structured-merge-diff.
 */
import { decode, yamlMediaType } from '../../api/meta/codec.ts'
import { applyServerSide } from '../../api/meta/patch/apply.ts'
import { badRequest } from '../../api/meta/status.ts'
import { settle } from '../../api/apiextensions/settle.ts'
import type { Kind, KubeObject } from '../../api/kind.ts'
import type { HttpResponse } from '../../platform/network.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import { writerOf } from '../registry/field-managers.ts'
import { withMetadata } from '../registry/metadata.ts'
import { updateObject } from '../registry/update.ts'
import type { ResourceExchange } from './resource-exchange.ts'
import { checkPlace, demandCreate, writeCall, writeResponse } from './write-scope.ts'

/** @throws ApiError 400, 403, 409 with one cause per conflicting field, 415, 422 */
export async function applyPatchVerb(
  parts: Parts,
  request: ResourceExchange,
  subresource: string,
): Promise<HttpResponse> {
  const { kind, info, http, warnings } = request
  if ((info.query.get('fieldManager') ?? '') === '')
    throw badRequest(
      'PatchOptions.meta.k8s.io "" is invalid: fieldManager: Required value: is required for apply patch',
    )
  const { scope, options } = writeCall(request, subresource, true)
  const expected = { group: kind.group, version: kind.version, kind: kind.kind }
  const bytes = await readBody(http.body)
  const decoded = decode(bytes, yamlMediaType, expected, options.fieldValidation)
  warnings.push(...decoded.warnings)
  checkPlace(request, decoded.object)
  refuseUndeclared(kind, decoded.object)
  const apply = (live: KubeObject | undefined) =>
    applyServerSide({
      ...writerOf(parts.registry, scope),
      live,
      applied: decoded.object,
      definition: kind.definition,
      schema: kind.schema,
      force: options.force,
      ignoredFields: subresource === '' && kind.hasStatus ? ['status'] : [],
    })
  const create = async () => {
    await demandCreate(parts, request)
    return withMetadata(apply(undefined), { name: info.name })
  }
  const outcome = await updateObject(parts.registry, scope, info.name, {
    apply: (current) => apply(current),
    ...(subresource === '' ? { createIfMissing: create } : {}),
  })
  return writeResponse(parts, request, outcome)
}

/**
 * An intent is not tidied before it is merged: a field that its schema does not know is refused.
 * @throws ApiError 400
 */
function refuseUndeclared({ schema }: Kind, object: KubeObject): void {
  if (schema === undefined) return
  const unknownFields: string[] = []
  settle(object, schema, true, { unknownFields, withoutDefaults: true })
  if (unknownFields.length === 0) return
  const { apiVersion, kind, metadata } = object
  const subject = `${metadata.namespace ?? ''}/${metadata.name ?? ''}; ${apiVersion}, Kind=${kind}`
  const problems = unknownFields.sort().map((path) => `.${path}: field not declared in schema`)
  const list = problems.length === 1 ? problems.join('') : `errors:\n  ${problems.join('\n  ')}`
  throw badRequest(`failed to create typed patch object (${subject}): ${list}`)
}
