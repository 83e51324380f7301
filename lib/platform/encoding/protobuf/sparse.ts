/**
 * Messages whose unset fields decode as absent rather than zero, for the plugin interfaces (CRI, CSI, device
 * plugins, KMS). Their tables are plain objects, so nested messages can be declared inline.
 */
import { type Field, repeated, text } from './field.ts'
import { type Fields, type InOf, type Message, message, nested } from './message.ts'

export type MessageTable = Fields
export type MessageOf<T extends MessageTable> = InOf<T>

/** Fields that are not in `table` are ignored. */
export function encodeMessage(table: MessageTable, value: object): Uint8Array {
  return sparse<Record<never, never>>(table).encode(value)
}

/** Skips unknown fields. @throws ProtoError */
export function decodeMessage<T extends MessageTable>(table: T, bytes: Uint8Array): MessageOf<T> {
  return sparse(table).decode(bytes)
}

/** A nested message. */
export function one<T extends MessageTable>(number: number, table: T): Field<unknown, MessageOf<T>> {
  const inner = sparse(table)
  return nested(number, () => inner)
}

/** A repeated nested message. */
export function many<T extends MessageTable>(
  number: number,
  table: T,
): Field<unknown, readonly MessageOf<T>[]> {
  return repeated(one(number, table))
}

/** `map<string, string>` */
export function map(number: number): Field<Readonly<Record<string, string>>> {
  const entry = message({ key: text(1), value: text(2) })
  return { ...nested(number, () => entry), isRepeated: true, isMap: true, types: undefined }
}

function sparse<T extends MessageTable>(table: T): Message<MessageOf<T>, MessageOf<T>> {
  return message(table, { fillsZeros: false }) as Message<MessageOf<T>, MessageOf<T>> // unsafe: without zero filling, the decoded type is the same as the input type
}
