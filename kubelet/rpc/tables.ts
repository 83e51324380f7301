/**
 * Builders for the tables of the gRPC interfaces that a node speaks, and the types that follow from a table.
 */
import type { FieldType, MessageTable } from '../../api/meta/protobuf-table.ts'

export interface Single<T> {
  readonly number: number
  readonly type: T
}

export interface Repeated<T> extends Single<T> {
  readonly isRepeated: true
}

export const field = <T extends FieldType>(number: number, type: T): Single<T> => ({ number, type })
export const list = <T extends FieldType>(number: number, type: T): Repeated<T> => ({
  number,
  type,
  isRepeated: true,
})
export const text = (number: number): Single<'string'> => field(number, 'string')
export const flag = (number: number): Single<'bool'> => field(number, 'bool')
export const whole = (number: number): Single<'int64'> => field(number, 'int64')
export const map = (number: number): Single<'map'> => field(number, 'map')
export const one = <T extends MessageTable>(number: number, message: T): Single<{ message: T }> =>
  field(number, { message })
export const many = <T extends MessageTable>(number: number, message: T): Repeated<{ message: T }> =>
  list(number, { message })

interface Scalars {
  string: string
  bool: boolean
  bytes: Uint8Array
  int64: number
  map: Readonly<Record<string, string>>
}

type ValueOf<T> = T extends keyof Scalars
  ? Scalars[T]
  : T extends { readonly message: infer Table extends MessageTable }
    ? MessageOf<Table>
    : T extends { readonly names: infer Names }
      ? keyof Names
      : never

/** The message of a table. Every field is optional, because proto3 leaves out what is zero. */
export type MessageOf<T extends MessageTable> = {
  readonly [Name in keyof T]?: T[Name] extends Repeated<infer Type>
    ? readonly ValueOf<Type>[]
    : ValueOf<T[Name]['type']>
}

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
