/**
 * The functions of Node's modules that a simulated cluster calls, for a browser. `tools/playground.mjs`
 * resolves every `node:` import to this file. Any other function of Node throws when it is called.
 */
import { hmac } from '@noble/hashes/hmac.js'
import { sha256 } from '@noble/hashes/sha2.js'
import crc from 'crc-32'

interface Digest {
  update(data: Uint8Array | string): Digest
  digest(): Uint8Array
}

export function createHash(algorithm: string): Digest {
  requireSha256(algorithm)
  return digestOf(sha256.create())
}

export function createHmac(algorithm: string, key: Uint8Array): Digest {
  requireSha256(algorithm)
  return digestOf(hmac.create(sha256, key))
}

export function crc32(data: Uint8Array | string, previous = 0): number {
  return crc.buf(bytesOf(data), previous) >>> 0
}

/** A browser does not limit the number of listeners. */
export function setMaxListeners(): void {}

export function inspect(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) => (typeof part === 'bigint' ? `${part}n` : part))
}

function digestOf(hash: { update(bytes: Uint8Array): unknown; digest(): Uint8Array }): Digest {
  const digest: Digest = {
    update: (data) => {
      hash.update(bytesOf(data))
      return digest
    },
    digest: () => hash.digest(),
  }
  return digest
}

function requireSha256(algorithm: string): void {
  if (algorithm !== 'sha256') throw new Error(`${algorithm} is not available in a browser`)
}

function bytesOf(data: Uint8Array | string): Uint8Array {
  return typeof data === 'string' ? new TextEncoder().encode(data) : data
}
