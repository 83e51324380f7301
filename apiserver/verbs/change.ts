/**
 * Turns a PUT or PATCH request into a function from the current object to the new one. Used for both
 * resources and subresources.
 * Source: k8s.io/apiserver pkg/endpoints/handlers/{update,patch}.go.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { decodeValue, mediaTypeOf, parseJson } from '../../lib/api/meta/codec.ts'
import { FieldTypeError } from '../../lib/api/meta/field-decoding.ts'
import { invalidValue } from '../../lib/api/meta/field-error.ts'
import { inGoForm } from '../../lib/api/meta/go-form.ts'
import { deepClone, deepEqual } from '../../lib/api/meta/json.ts'
import { applyJsonPatch } from '../../lib/api/meta/patch/json-patch.ts'
import { applyMergePatch } from '../../lib/api/meta/patch/merge-patch.ts'
import { applyStrategicMergePatch } from '../../lib/api/meta/patch/strategic-merge-patch.ts'
import { findDefinition } from '../../lib/api/meta/schema.ts'
import { ApiError, badRequest, invalid, unsupportedMediaType } from '../../lib/api/meta/status.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import { applyIntent, readIntent } from './apply.ts'
import { bodyKind, type ResourceExchange } from './resource-exchange.ts'
import { applyPatchType } from './write-options.ts'
import { checkNameAndNamespace, decodeBody, type WriteCall } from './write-scope.ts'

export interface RequestedChange {
  /** Called again after a conflict. @throws ApiError 400, 409, 422 */
  readonly apply: (current: KubeObject) => KubeObject
  /** Builds the object if it does not exist. Undefined if the request cannot create. */
  readonly create?: () => KubeObject
}

const jsonPatchType = 'application/json-patch+json'
const mergePatchType = 'application/merge-patch+json'
const strategicPatchType = 'application/strategic-merge-patch+json'

/** @throws ApiError 400, 413, 415 */
export async function readChange(
  parts: Pick<Parts, 'registry'>,
  request: ResourceExchange,
  call: WriteCall,
): Promise<RequestedChange> {
  if (request.info.verb === 'update') return replacement(request, call, await readBody(request.http.body))
  if (call.scope.isApply) {
    const intent = await readIntent(request, call)
    const apply = (live?: KubeObject): KubeObject => applyIntent(parts, call, { intent, live })
    return { apply, create: apply }
  }
  const patched = patcherOf(request, parsePatch(await readBody(request.http.body)))
  return { apply: (current) => decodePatched(request, call, patched(current), current) }
}

function replacement(request: ResourceExchange, call: WriteCall, bytes: Uint8Array): RequestedChange {
  const read = (previous?: KubeObject): KubeObject => {
    const object = decodeBody(request, call.options, bytes, previous)
    checkNameAndNamespace(request, object)
    return object
  }
  try {
    const object = read()
    // As in Kubernetes, creating with a UID fails with 409. Nodes are exempt, because kubelets before 0.3.0
    // re-register only after a 404.
    const isStale = object.metadata.uid !== undefined && object.kind !== 'Node'
    return {
      apply: () => object,
      ...(request.kind.createsOnUpdate || isStale ? { create: () => object } : {}),
    }
  } catch (error) {
    // Report the error only once the stored object has been read, because the invalid value may come from it.
    if (error instanceof ApiError && error.cause instanceof FieldTypeError)
      return { apply: read, create: read }
    throw error
  }
}

function patcherOf({ kind, http }: ResourceExchange, patch: unknown): (current: KubeObject) => unknown {
  switch (mediaTypeOf(http.headers['content-type'] ?? '')) {
    case jsonPatchType:
      return (current) => {
        const document = inGoForm(current, { kind: 'struct', name: kind.definition })
        const patched = applyJsonPatch(document, patch)
        // Compare with the Go form of the object, so that the zero values which that form adds do not turn a
        // no-op patch into a write.
        return deepEqual(patched, document) ? current : patched
      }
    case mergePatchType:
      return (current) => applyMergePatch(current, patch)
    case strategicPatchType: {
      const definition = findDefinition(kind.definition)
      if (!definition) throw unsupportedMediaType([jsonPatchType, mergePatchType, applyPatchType])
      return (current) => applyStrategicMergePatch(current, patch, definition)
    }
    default:
      throw unsupportedMediaType([jsonPatchType, mergePatchType, strategicPatchType, applyPatchType])
  }
}

function parsePatch(bytes: Uint8Array): unknown {
  try {
    return parseJson(bytes)
  } catch (error) {
    throw badRequest(`error decoding patch: ${messageOf(error)}`)
  }
}

function decodePatched(
  { kind, info, warnings }: ResourceExchange,
  call: WriteCall,
  value: unknown,
  previous: KubeObject,
): KubeObject {
  try {
    const decoded = decodeValue(
      deepClone(value),
      { ...bodyKind(kind), previous },
      call.options.fieldValidation,
    )
    warnings.push(...decoded.warnings)
    return decoded.object
  } catch (error) {
    if (!(error instanceof ApiError)) throw error
    throw invalid({ group: kind.group, resource: kind.kind }, info.name, [
      invalidValue('patch', '', error.message),
    ])
  }
}
