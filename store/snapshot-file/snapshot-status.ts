/**
 * Verifies a snapshot file's digest, pages and keys, and summarizes its contents. The hash matches `etcdctl
 * snapshot status`: a CRC32C over the bucket names, keys and values in order.
 */
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { Slice, type Sliced } from '../../lib/platform/async/slices.ts'
import { BoltReader, type RandomAccessFile, SnapshotFileError } from './bolt-reader.ts'
import { parseRevisionKey } from './etcd-schema.ts'
import { trailerBytes } from './snapshot-writer.ts'

export interface SnapshotStatus {
  readonly hash: number
  /** The revision of the last change. */
  readonly revision: number
  /** The number of items across all buckets. */
  readonly totalKeys: number
  /** The size of the pages in use, excluding the digest. */
  readonly totalBytes: number
  /** False for a copied database file, which carries no digest. */
  readonly hasDigest: boolean
}

const chunkBytes = 1024 * 1024
/** As in etcd, a digest is detected from the file size modulo the sector size. */
const sectorBytes = 512

/** Whether the file ends with a digest. */
export function hasDigest(source: RandomAccessFile): boolean {
  return source.sizeBytes % sectorBytes === trailerBytes
}

/** Verifies the digest and returns the file without it. @throws SnapshotFileError */
export function* checkDigest(crypto: Crypto, source: RandomAccessFile): Sliced<RandomAccessFile> {
  const sizeBytes = source.sizeBytes - trailerBytes
  if (!hasDigest(source)) {
    throw new SnapshotFileError({
      path: source.path,
      offset: source.sizeBytes,
      found:
        'there is no SHA-256 at the end, so its integrity cannot be verified (use --skip-hash-check for a copied database file)',
    })
  }
  const hasher = crypto.hasher()
  for (let at = 0; at < sizeBytes; at += chunkBytes) {
    hasher.update(source.read(at, Math.min(chunkBytes, sizeBytes - at)))
    yield
  }
  const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')
  const found = hex(hasher.digest())
  const wanted = hex(source.read(sizeBytes, trailerBytes))
  if (found !== wanted) {
    throw new SnapshotFileError({
      path: source.path,
      offset: sizeBytes,
      found: `the SHA-256 of the data is ${found}, but the stored digest is ${wanted}`,
    })
  }
  return withSize(source, sizeBytes)
}

/** Strips the digest, if present, without verifying it. */
export function withoutDigest(source: RandomAccessFile): RandomAccessFile {
  return hasDigest(source) ? withSize(source, source.sizeBytes - trailerBytes) : source
}

function withSize(source: RandomAccessFile, sizeBytes: number): RandomAccessFile {
  return { path: source.path, sizeBytes, read: (position, length) => source.read(position, length) }
}

/** Reads the whole file. @throws SnapshotFileError */
export function* readSnapshotStatus(crypto: Crypto, source: RandomAccessFile): Sliced<SnapshotStatus> {
  const slice = new Slice()
  const isDigested = hasDigest(source)
  const reader = new BoltReader(isDigested ? yield* checkDigest(crypto, source) : source)
  let hash = 0
  let totalKeys = 0
  let revision = 0
  for (const bucket of reader.buckets()) {
    hash = crc32c(new TextEncoder().encode(bucket), hash)
    for (const { key, value } of reader.bucket(bucket)) {
      hash = crc32c(value, crc32c(key, hash))
      totalKeys += 1
      if (bucket === 'key') revision = parseRevisionKey(key)?.recordId.main ?? revision
      if (slice.isSpent(value.length)) yield
    }
  }
  const { pages, pageBytes } = reader.meta
  return { hash, revision, totalKeys, totalBytes: pages * pageBytes, hasDigest: isDigested }
}
