/** Helpers for write handlers: building the WriteScope, decoding the body and encoding the result. */
import { decode } from '../../lib/api/meta/codec.ts'
import { badRequest, forbidden } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import { forbiddenText } from '../authz/authorizer.ts'
import { requestTermOf } from '../leadership/fenced-requests.ts'
import { readBody } from '../pipeline/read-body.ts'
import type { Parts } from '../parts.ts'
import type { WriteOutcome, WriteScope } from '../registry/scope.ts'
import { valueResponse, objectResponse } from './encode.ts'
import { bodyKind, encodeContext, type ResourceExchange } from './resource-exchange.ts'
import { parseWriteOptions, type WriteParameters } from './write-options.ts'

/** A write and its options. */
export interface WriteCall {
  readonly scope: WriteScope
  readonly options: WriteParameters
}

/** @throws ApiError 400, 422 */
export function writeCall(request: ResourceExchange, subresource: string): WriteCall {
  const { kind, info, user, warnings, annotations, onCost, lap, prefetched, parents, http } = request
  const options = parseWriteOptions(info, http.headers)
  const namespace = kind.namespaced ? info.namespace : ''
  const { dryRun, fieldManager, isApply } = options
  return {
    options,
    scope: {
      kind,
      namespace,
      subresource,
      user,
      term: requestTermOf(http),
      verb: info.verb,
      dryRun,
      fieldManager,
      isApply,
      warnings,
      annotations,
      onCost,
      lap,
      prefetched,
      parents,
    },
  }
}

/** Reads and decodes the request body. @throws ApiError 400, 413, 415 */
export async function readObject(request: ResourceExchange, options: WriteParameters): Promise<KubeObject> {
  return decodeBody(request, options, await readBody(request.http.body))
}

/** `previous` is the object that the body updates. @throws ApiError 400, 415 */
export function decodeBody(
  { kind, http, warnings, lap }: ResourceExchange,
  options: WriteParameters,
  bytes: Uint8Array,
  previous?: KubeObject,
): KubeObject {
  if (bytes.length === 0) throw badRequest(`the request has no body: send a ${kind.kind}`)
  const contentType = http.headers['content-type'] ?? ''
  const decoded = decode(bytes, contentType, { ...bodyKind(kind), previous }, options.fieldValidation)
  warnings.push(...decoded.warnings)
  lap?.('decoding')
  return decoded.object
}

/**
 * Authorization is based on the URL, so the body's name and namespace must match it or be omitted.
 * @throws ApiError 400
 */
export function checkNameAndNamespace(
  { kind, info }: Pick<ResourceExchange, 'kind' | 'info'>,
  { metadata, kind: bodyKind }: KubeObject,
): void {
  const { name = '', namespace = '' } = metadata
  const what = `of the ${bodyKind === '' ? 'object' : bodyKind}`
  if (name !== '' && name !== info.name)
    throw badRequest(`the name ${what} (${name}) does not match the name on the URL (${info.name})`)
  if (kind.namespaced && namespace !== '' && namespace !== info.namespace)
    throw badRequest(
      `the namespace ${what} (${namespace}) does not match the namespace on the URL (${info.namespace})`,
    )
}

/** Authorizes the `create` verb for an update or patch that creates an object. @throws ApiError 403 */
export async function authorizeCreate(
  parts: Pick<Parts, 'authorizer'>,
  { kind, info, user }: ResourceExchange,
): Promise<void> {
  const { isResource, group, version, resource, subresource, namespace, name, path } = info
  const target = { group, version, resource, subresource, namespace, name, path }
  const attributes = { user, verb: 'create', isResource, ...target }
  const decision = await parts.authorizer.authorize(attributes)
  if (!decision.allowed) throw forbidden(kind, name, forbiddenText(attributes, decision.reason))
}

/** Encodes the result of a write. */
export function writeResponse(
  parts: Pick<Parts, 'platform'>,
  request: ResourceExchange,
  outcome: WriteOutcome,
): HttpResponse {
  const context = encodeContext(parts, request)
  const status = outcome.created ? 201 : 200
  return outcome.stored
    ? objectResponse(context, status, outcome.stored)
    : valueResponse(context, status, outcome.object)
}
