/** Incremental SHA-256, shared by the real and the simulated platform. */
import { createHash } from 'node:crypto'
import type { Hasher } from '../crypto.ts'

export function createHasher(): Hasher {
  const hash = createHash('sha256')
  return {
    update: (bytes) => {
      hash.update(bytes)
    },
    digest: () => new Uint8Array(hash.digest()),
  }
}
