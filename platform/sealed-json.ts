/**
 * Small files that people may read and that decide much: JSON with a CRC-32C of itself as its last field. Any
 * flipped bit is met with an error instead of another number or another name. A file without the field was
 * written by release 0.1.0, which made none and ignores ours.
 */
import { crc32c } from './crc32c.ts'

const field = 'crc32c'

function checksumOf(value: object): string {
  return crc32c(new TextEncoder().encode(JSON.stringify(value)))
    .toString(16)
    .padStart(8, '0')
}

/** The bytes of a file that holds `value`; one line, or indented for many fields. */
export function sealJson(value: object, options: { readonly isIndented?: boolean } = {}): Uint8Array {
  const sealed = { ...value, [field]: checksumOf(value) }
  return new TextEncoder().encode(`${JSON.stringify(sealed, undefined, options.isIndented ? 2 : 0)}\n`)
}

/** What a file holds, without the checksum. @throws Error that says what is wrong with it */
export function openSealedJson(bytes: Uint8Array): unknown {
  const parsed: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  if (typeof parsed !== 'object' || parsed === null || !(field in parsed)) return parsed
  const { [field]: stored, ...value } = parsed
  const found = checksumOf(value)
  if (stored !== found) throw new Error(`its checksum is ${found}, stored is ${String(stored)}`)
  return value
}
