/**
 * What a snapshot file holds, and whether it is intact: the digest at its end, every page, every key. The
 * hash is etcd's (`etcdctl snapshot status`): CRC32C over the buckets' names, keys and values in order.
 */
import { crc32c } from '../../platform/crc32c.ts'
import type { Crypto } from '../../platform/crypto.ts'
import { BoltReader, type ByteSource, SnapshotFileError } from './bolt-reader.ts'
import { parseRevisionKey } from './etcd-schema.ts'
import { trailerBytes } from './snapshot-writer.ts'

export interface SnapshotStatus {
  readonly hash: number
  /** Of the last change in it. */
  readonly revision: number
  /** Items of all buckets. */
  readonly totalKeys: number
  /** Of the pages in use, without the digest. */
  readonly totalBytes: number
  /** False for a copied database file, which carries no digest. */
  readonly hasDigest: boolean
}

const chunkBytes = 1024 * 1024
/** Pages are whole sectors; the digest is what remains (etcd's own rule). */
const sectorBytes = 512

/** Whether the file ends with a digest. */
export function hasDigest(source: ByteSource): boolean {
  return source.sizeBytes % sectorBytes === trailerBytes
}

/** The file without its digest, which must be right. @throws SnapshotFileError */
export function checkDigest(crypto: Crypto, source: ByteSource): ByteSource {
  const sizeBytes = source.sizeBytes - trailerBytes
  if (!hasDigest(source)) {
    throw new SnapshotFileError({
      path: source.path,
      offset: source.sizeBytes,
      found:
        'there is no SHA-256 at the end, so whether it is whole cannot be told (--skip-hash-check for a copied database file)',
    })
  }
  const hasher = crypto.hasher()
  for (let at = 0; at < sizeBytes; at += chunkBytes) {
    hasher.update(source.read(at, Math.min(chunkBytes, sizeBytes - at)))
  }
  const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')
  const [found, wanted] = [hex(hasher.digest()), hex(source.read(sizeBytes, trailerBytes))]
  if (found !== wanted) {
    throw new SnapshotFileError({
      path: source.path,
      offset: sizeBytes,
      found: `the SHA-256 of the data is ${found}, the one that was saved with it ${wanted}`,
    })
  }
  return withSize(source, sizeBytes)
}

/** The file without its digest, if it has one, unchecked. */
export function withoutDigest(source: ByteSource): ByteSource {
  return hasDigest(source) ? withSize(source, source.sizeBytes - trailerBytes) : source
}

function withSize(source: ByteSource, sizeBytes: number): ByteSource {
  return { path: source.path, sizeBytes, read: (position, length) => source.read(position, length) }
}

/** Reads the whole file. @throws SnapshotFileError */
export function readSnapshotStatus(crypto: Crypto, source: ByteSource): SnapshotStatus {
  const isDigested = hasDigest(source)
  const reader = new BoltReader(isDigested ? checkDigest(crypto, source) : source)
  let hash = 0
  let totalKeys = 0
  let revision = 0
  for (const bucket of reader.buckets()) {
    hash = crc32c(new TextEncoder().encode(bucket), hash)
    for (const { key, value } of reader.bucket(bucket)) {
      hash = crc32c(value, crc32c(key, hash))
      totalKeys += 1
      if (bucket === 'key') revision = parseRevisionKey(key)?.recordId.main ?? revision
    }
  }
  const { pages, pageBytes } = reader.meta
  return { hash, revision, totalKeys, totalBytes: pages * pageBytes, hasDigest: isDigested }
}
