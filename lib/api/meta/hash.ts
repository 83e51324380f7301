/**
 * Hashes for controller-generated names: FNV-1a over canonical JSON, encoded without vowels.
 *
 * The format matches upstream but the values do not, because upstream hashes a Go struct dump. Hashes are
 * never compared with those of another control plane.
 *
 * Source: k8s.io/apimachinery pkg/util/rand (SafeEncodeString), Go's hash/fnv.
 */
import { canonicalJson } from './json.ts'

const safeLetters = 'bcdfghjklmnpqrstvwxz2456789'

/** FNV-1a, 32 bits, of the text's UTF-8 bytes. */
export function fnv32a(text: string): number {
  let hash = 0x811c9dc5
  for (const byte of new TextEncoder().encode(text)) {
    hash ^= byte
    hash = Math.imul(hash, 0x01000193)
  }
  return hash >>> 0
}

/** FNV-1, 32 bits, of the text's UTF-8 bytes. */
export function fnv32(text: string): number {
  let hash = 0x811c9dc5
  for (const byte of new TextEncoder().encode(text)) hash = Math.imul(hash, 0x01000193) ^ byte
  return hash >>> 0
}

/** Maps each character into a 27-character alphabet that cannot spell words. */
export function safeEncode(text: string): string {
  return Array.from(new TextEncoder().encode(text), (byte) => safeLetters[byte % safeLetters.length]).join('')
}

/**
 * Hashes a value, such as a pod template, for use in a name or label. Increment `collisionCount` to get a
 * different hash after a name collision.
 */
export function hashOf(value: unknown, collisionCount?: number): string {
  const suffix = collisionCount === undefined ? '' : `:${collisionCount}`
  return safeEncode(String(fnv32a(canonicalJson(value) + suffix)))
}

/** The value of the label `pod-template-hash`. */
export function podTemplateHash(template: unknown, collisionCount?: number): string {
  return hashOf(template, collisionCount)
}
