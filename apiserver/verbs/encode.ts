/** Encodes objects in the negotiated representation. Plain JSON reuses the stored bytes without decoding. */
import { encode as encodeMedia } from '../../lib/api/meta/codec.ts'
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { notAcceptable } from '../../lib/api/meta/status.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import { concatBytes } from '../../lib/platform/async/read-all.ts'
import type { Representation } from '../pipeline/negotiation.ts'
import { fromStorage, jsonFromStorage } from '../registry/conversion.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { parseIncludeObject, partialMetadata, tableOf } from '../table.ts'

const encoder = new TextEncoder()
const newline = encoder.encode('\n')

export interface EncodeContext {
  readonly kind: Kind
  readonly representation: Representation
  readonly query: URLSearchParams
  readonly nowMs: number
  /** As in kube-apiserver, the items of a list have no `apiVersion` and `kind`. */
  readonly omitsItemTypes?: boolean
}

/** Encodes a stored object. */
export function objectResponse(
  context: EncodeContext,
  status: number,
  stored: StoredObject,
  headers: HttpResponse['headers'] = {},
): HttpResponse {
  const { representation, kind } = context
  if (representation.as === 'none' && representation.mediaType === 'application/json') {
    const body = concatBytes([...jsonFromStorage(kind, stored), newline])
    return { status, headers: { ...headers, 'content-type': 'application/json' }, body }
  }
  return valueResponse(context, status, fromStorage(kind, stored), headers)
}

/** Encodes an object that has no stored bytes, such as a dry-run result, a Scale or a review. */
export function valueResponse(
  context: EncodeContext,
  status: number,
  object: KubeObject,
  headers: HttpResponse['headers'] = {},
): HttpResponse {
  const value = transformed(context, object)
  return encodedResponse(context.representation, status, value, headers)
}

/** Encodes any JSON value in the negotiated media type. */
export function encodedResponse(
  representation: Representation,
  status: number,
  value: unknown,
  headers: HttpResponse['headers'] = {},
): HttpResponse {
  const { mediaType } = representation
  const body = mediaType === 'application/json' ? `${stringifyJson(value)}\n` : encodeMedia(value, mediaType)
  return { status, headers: { ...headers, 'content-type': mediaType }, body }
}

/** Converts an object to a Table or PartialObjectMetadata, as negotiated. */
export function transformed(context: EncodeContext, object: KubeObject, withDefinitions = true): unknown {
  const { kind, representation } = context
  switch (representation.as) {
    case 'Table':
      return tableOf(
        kind,
        [object],
        { resourceVersion: object.metadata.resourceVersion },
        {
          version: representation.asVersion,
          includeObject: parseIncludeObject(context.query.get('includeObject')),
          nowMs: context.nowMs,
          withDefinitions,
        },
      )
    case 'PartialObjectMetadata':
      return partialMetadata(object, representation.asVersion)
    case 'PartialObjectMetadataList':
      throw notAcceptable(['application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io'])
    case 'none':
      return object
  }
}
