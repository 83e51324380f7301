/** Content-addressed image blobs. */
import type { Crypto } from '../../lib/platform/crypto.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'

/** A layer's archive on disk, ready to be unpacked. */
export interface LayerArchive {
  readonly digest: string
  readonly path: string
  readonly sizeBytes: number
}

/** `sha256:<hex>` of bytes in memory. */
export function blobDigestOf(crypto: Crypto, bytes: Uint8Array): string {
  return `sha256:${toHex(crypto.digest(bytes))}`
}
