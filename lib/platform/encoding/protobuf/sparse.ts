/**
 * Messages whose unset fields decode as absent rather than zero, for the plugin interfaces (CRI, CSI, device
 * plugins, KMS). Their tables are plain objects, so nested messages can be declared inline.
 */
import { type ProtobufField, repeated, text } from './field.ts'
import { type ProtobufFields, type InOf, type ProtobufMessage, message, nested } from './message.ts'

export type MessageTable = ProtobufFields
export type MessageOf<T extends MessageTable> = InOf<T>

/** Fields that are not in `table` are ignored. */
export function encodeSparseMessage(table: MessageTable, value: object): Uint8Array {
  return sparse<Record<never, never>>(table).encode(value)
}

/** Skips unknown fields. @throws ProtoError */
export function decodeSparseMessage<T extends MessageTable>(table: T, bytes: Uint8Array): MessageOf<T> {
  return sparse(table).decode(bytes)
}

/** A nested message. */
export function one<T extends MessageTable>(number: number, table: T): ProtobufField<unknown, MessageOf<T>> {
  const inner = sparse(table)
  return nested(number, () => inner)
}

/** A repeated nested message. */
export function many<T extends MessageTable>(
  number: number,
  table: T,
): ProtobufField<unknown, readonly MessageOf<T>[]> {
  return repeated(one(number, table))
}

/** `map<string, string>` */
export function map(number: number): ProtobufField<Readonly<Record<string, string>>> {
  const entry = message({ key: text(1), value: text(2) })
  return { ...nested(number, () => entry), isRepeated: true, isMap: true, types: undefined }
}

function sparse<T extends MessageTable>(table: T): ProtobufMessage<MessageOf<T>, MessageOf<T>> {
  return message(table, { fillsZeros: false }) as ProtobufMessage<MessageOf<T>, MessageOf<T>> // unsafe: without zero filling, the decoded type is the same as the input type
}
