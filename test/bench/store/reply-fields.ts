/** Extracts single fields from responses. Decoding whole lists would take CPU time from the servers. */
import { ProtoReader } from '../../../lib/platform/encoding/protobuf/reader.ts'

function fields<T>(message: Uint8Array, wanted: number, read: (reader: ProtoReader) => T): T[] {
  const found: T[] = []
  for (const reader = new ProtoReader(message); !reader.isAtEnd;) {
    const tag = reader.tag()
    if (tag >> 3 === wanted) found.push(read(reader))
    else reader.skip(tag)
  }
  return found
}

/** The value of a number field; 0 if it is absent. */
export function numberField(message: Uint8Array, wanted: number): number {
  return fields(message, wanted, (reader) => reader.uint())[0] ?? 0
}

/** All values of a bytes field. */
export function bytesFields(message: Uint8Array, wanted: number): Uint8Array[] {
  return fields(message, wanted, (reader) => reader.bytes())
}
