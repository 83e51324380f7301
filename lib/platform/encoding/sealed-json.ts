/**
 * Small, critical, human-readable files: JSON whose last field is its own CRC-32C, so corruption causes an
 * error instead of a wrong value. Release 0.1.0 wrote no checksum and ignores the field.
 */
import { crc32c } from './crc32c.ts'

const field = 'crc32c'

function checksumOf(value: object): string {
  return crc32c(new TextEncoder().encode(JSON.stringify(value)))
    .toString(16)
    .padStart(8, '0')
}

/** Serializes `value` with its checksum. */
export function sealJson(value: object, options: { readonly isIndented?: boolean } = {}): Uint8Array {
  const sealed = { ...value, [field]: checksumOf(value) }
  return new TextEncoder().encode(`${JSON.stringify(sealed, undefined, options.isIndented ? 2 : 0)}\n`)
}

/** Verifies and parses a file, and removes the checksum. @throws Error if the file is corrupt */
export function openSealedJson(bytes: Uint8Array): unknown {
  const parsed: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  if (typeof parsed !== 'object' || parsed === null || !(field in parsed)) return parsed
  const { [field]: stored, ...value } = parsed
  const found = checksumOf(value)
  if (stored !== found) throw new Error(`its checksum is ${found}, but ${String(stored)} is stored`)
  return value
}
