/** The context of a resource request, and content negotiation for its response. */
import type { Kind } from '../../lib/api/kind.ts'
import type { ExpectedKind } from '../../lib/api/meta/codec.ts'
import { findDefinition } from '../../lib/api/meta/schema.ts'
import type { Parts } from '../parts.ts'
import type { RequestExchange } from '../pipeline/exchange.ts'
import { negotiate } from '../pipeline/negotiation.ts'
import type { EncodeContext } from './encode.ts'

export interface ResourceExchange extends RequestExchange {
  readonly kind: Kind
}

/** The expected type of the request body. */
export function bodyKind({ group, version, kind, schema }: Kind): ExpectedKind {
  return { group, version, kind, schema }
}

/** Negotiates the response encoding. @throws ApiError 406 */
export function encodeContext(
  parts: Pick<Parts, 'platform'>,
  { kind, http, info }: ResourceExchange,
): EncodeContext {
  const hasProtobuf = findDefinition(kind.definition) !== undefined
  return {
    kind,
    representation: negotiate(http.headers['accept'], { transforms: true, hasProtobuf }),
    query: info.query,
    nowMs: parts.platform.clock.wallMs(),
  }
}
