/** Converts between an etcd snapshot file and the current values of its keys, without a member. */
import type { Crypto } from '../../lib/platform/crypto.ts'
import { Slice, type Sliced } from '../../lib/platform/async/slices.ts'
import { toKeyText } from '../mvcc/key.ts'
import { encodeRecord, isTombstone, decodeKeyValue } from '../mvcc/record.ts'
import { BoltReader, type RandomAccessFile } from './bolt-reader.ts'
import type { SnapshotFacts } from './etcd-schema.ts'
import { SnapshotRecords } from './snapshot-records.ts'
import { withoutDigest } from './snapshot-status.ts'
import { writeSteps } from './snapshot-writer.ts'

/** Values by their keys, as UTF-8 text. */
export type KeyValues = ReadonlyMap<string, Uint8Array>

/** Omits keys with a lease. The digest is not verified. @throws SnapshotFileError */
export function* readSnapshotKeys(source: RandomAccessFile): Sliced<KeyValues> {
  const slice = new Slice()
  const records = new SnapshotRecords(new BoltReader(withoutDigest(source)), source.path)
  const values = new Map<string, Uint8Array>()
  for (let next = records.next(); next; next = records.next()) {
    const { key, value, lease } = decodeKeyValue(next.record)
    if (isTombstone(next.record) || lease !== undefined) values.delete(Buffer.from(key).toString())
    else values.set(Buffer.from(key).toString(), value)
    if (slice.isSpent(value.length)) yield
  }
  return values
}

/** A snapshot in memory, in which each key was written once. */
export function snapshotOfKeys(crypto: Crypto, values: KeyValues): RandomAccessFile {
  const firstRevision = 2
  const records = Array.from(values, ([key, value], at) => {
    const revision = firstRevision + at
    const fields = { modRevision: revision, createRevision: revision, version: 1, lease: undefined }
    return encodeRecord({ ...fields, isTombstone: false }, toKeyText(Buffer.from(key)), value)
  })
  const writes: (readonly [Uint8Array, number])[] = []
  const steps = writeSteps(
    {
      write: (bytes, position) => {
        writes.push([Uint8Array.from(bytes), position])
      },
    },
    noFacts,
    records.map((_, at) => ({ main: firstRevision + at, sub: 0 })),
    ({ main }) => records[main - firstRevision] ?? new Uint8Array(),
  )
  let step = steps.next()
  while (!step.done) step = steps.next()
  const pages = Buffer.alloc(step.value)
  for (const [bytes, position] of writes) pages.set(bytes, position)
  const hasher = crypto.hasher()
  hasher.update(pages)
  const file = Buffer.concat([pages, hasher.digest()])
  return { path: 'store.db', sizeBytes: file.length, read: (at, length) => file.subarray(at, at + length) }
}

const noFacts: SnapshotFacts = {
  index: 1,
  term: 1,
  compactRevision: 0,
  leases: [],
  auth: { isEnabled: false, revision: 0, users: [], roles: [] },
  members: [],
  removedMembers: [],
}
