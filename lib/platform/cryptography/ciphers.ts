/**
 * Symmetric encryption with AES and NaCl's secretbox. The caller supplies the randomness, so simulations use
 * the same code. A message is the nonce followed by the ciphertext and its tag.
 */
import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto'
import { xsalsa20poly1305 } from '@noble/ciphers/salsa.js'
import type { CipherKey } from '../crypto.ts'

const gcmNonceBytes = 12
const gcmTagBytes = 16
const cbcNonceBytes = 16
const secretboxNonceBytes = 24

/** `randomBytes` supplies the nonce. */
export function encrypt(
  by: CipherKey,
  bytes: Uint8Array,
  randomBytes: (length: number) => Uint8Array,
): Uint8Array {
  if (by.cipher === 'secretbox') {
    const nonce = randomBytes(secretboxNonceBytes)
    return joined(nonce, xsalsa20poly1305(by.key, nonce).encrypt(bytes))
  }
  const bits = by.key.length * 8
  if (by.cipher === 'aes-cbc') {
    const nonce = randomBytes(cbcNonceBytes)
    const cipher = createCipheriv(`aes-${bits}-cbc`, by.key, nonce)
    return joined(nonce, cipher.update(bytes), cipher.final())
  }
  const nonce = randomBytes(gcmNonceBytes)
  const cipher = createCipheriv(gcmOf(bits), by.key, nonce, { authTagLength: gcmTagBytes })
  cipher.setAAD(by.authenticated)
  return joined(nonce, cipher.update(bytes), cipher.final(), cipher.getAuthTag())
}

export function decrypt(by: CipherKey, message: Uint8Array): Uint8Array | undefined {
  const bits = by.key.length * 8
  try {
    if (by.cipher === 'secretbox')
      return xsalsa20poly1305(by.key, message.subarray(0, secretboxNonceBytes)).decrypt(
        message.subarray(secretboxNonceBytes),
      )
    if (by.cipher === 'aes-cbc') {
      const decipher = createDecipheriv(`aes-${bits}-cbc`, by.key, message.subarray(0, cbcNonceBytes))
      return joined(decipher.update(message.subarray(cbcNonceBytes)), decipher.final())
    }
    if (message.length < gcmNonceBytes + gcmTagBytes) return undefined
    const nonce = message.subarray(0, gcmNonceBytes)
    const decipher = createDecipheriv(gcmOf(bits), by.key, nonce, { authTagLength: gcmTagBytes })
    decipher.setAAD(by.authenticated)
    decipher.setAuthTag(message.subarray(-gcmTagBytes))
    return joined(decipher.update(message.subarray(gcmNonceBytes, -gcmTagBytes)), decipher.final())
  } catch {
    return undefined
  }
}

/** Derives a 32-byte key from a seed: HKDF-Expand with SHA-256 (RFC 5869), which takes one block. */
export function deriveKey(seed: Uint8Array, info: Uint8Array): Uint8Array {
  return createHmac('sha256', seed).update(info).update(Uint8Array.of(1)).digest()
}

function gcmOf(bits: number): 'aes-128-gcm' | 'aes-192-gcm' | 'aes-256-gcm' {
  if (bits === 128) return 'aes-128-gcm'
  return bits === 192 ? 'aes-192-gcm' : 'aes-256-gcm'
}

function joined(...parts: readonly Uint8Array[]): Uint8Array {
  return new Uint8Array(Buffer.concat(parts))
}
