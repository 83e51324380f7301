/** Describes a gRPC method of a plugin interface. */
import type { MessageTable } from '../../lib/platform/encoding/protobuf/sparse.ts'

export interface Method<
  Request extends MessageTable = MessageTable,
  Response extends MessageTable = MessageTable,
> {
  readonly name: string
  readonly path: string
  readonly request: Request
  readonly response: Response
}

export function method<Request extends MessageTable, Response extends MessageTable>(
  service: string,
  name: string,
  request: Request,
  response: Response,
): Method<Request, Response> {
  return { name, path: `/${service}/${name}`, request, response }
}
