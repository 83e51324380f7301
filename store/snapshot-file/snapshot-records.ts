/** Converts the key bucket of an etcd snapshot file to this store's records. */
import { EtcdKeyValue } from '../etcd-protocol/kv.ts'
import { noId } from '../../lib/platform/encoding/protobuf/field.ts'
import { ProtoError } from '../../lib/platform/encoding/protobuf/reader.ts'
import { toKeyText } from '../mvcc/key.ts'
import { encodeRecord, type RecordId, sealRecord } from '../mvcc/record.ts'
import { type BoltReader, SnapshotFileError } from './bolt-reader.ts'
import { parseRevisionKey } from './etcd-schema.ts'

export interface SnapshotRecord {
  readonly recordId: RecordId
  readonly record: Uint8Array
}

/** Iterates over all records in id order. */
export class SnapshotRecords {
  readonly #path: string
  readonly #items: ReturnType<BoltReader['bucket']>
  #held: SnapshotRecord | undefined
  #revision = 1
  #count = 0

  constructor(reader: BoltReader, path: string) {
    this.#path = path
    this.#items = reader.bucket('key')
    this.#held = this.#read()
  }

  /** Number of records returned so far. */
  get count(): number {
    return this.#count
  }

  /** After iteration, the last record's revision, or 1 if there were no records. */
  get revision(): number {
    return this.#revision
  }

  /** Returns the next record, or undefined at the end. @throws SnapshotFileError */
  next(): SnapshotRecord | undefined {
    const found = this.#held
    if (found === undefined) return undefined
    this.#held = this.#read()
    // Look ahead one record to see whether this one ends its revision.
    const isLast = this.#held === undefined || this.#held.recordId.main !== found.recordId.main
    sealRecord(found.record, { sub: found.recordId.sub, isLast })
    this.#count += 1
    return found
  }

  #read(): SnapshotRecord | undefined {
    for (let next = this.#items.next(); !next.done; next = this.#items.next()) {
      const { key, value, offset } = next.value
      const parsed = parseRevisionKey(key)
      if (parsed === undefined || parsed.recordId.main < 1) {
        throw this.#damaged(
          offset,
          `a key in bucket "key" is not a revision: ${Buffer.from(key).toString('hex')}`,
        )
      }
      const { recordId, isTombstone } = parsed
      this.#revision = Math.max(this.#revision, recordId.main)
      // etcdutl records a bumped revision as an empty entry.
      if (value.length > 0)
        return { recordId, record: this.#record(value, { recordId, isTombstone, offset }) }
    }
    return undefined
  }

  #record(
    bytes: Uint8Array,
    at: { readonly recordId: RecordId; readonly isTombstone: boolean; readonly offset: number },
  ): Uint8Array {
    const { recordId, isTombstone, offset } = at
    const { key, value, createRevision, modRevision, version, lease } = this.#decode(bytes, offset)
    if (key.length === 0) throw this.#damaged(offset, `revision ${recordId.main}/${recordId.sub} has no key`)
    if (
      !isTombstone &&
      (modRevision !== recordId.main || createRevision < 1 || createRevision > modRevision || version < 1)
    ) {
      throw this.#damaged(
        offset,
        `revision ${recordId.main}/${recordId.sub} holds a key of mod ${modRevision}, create ${createRevision}, version ${version}`,
      )
    }
    const fields = {
      modRevision: recordId.main,
      createRevision: isTombstone ? 0 : createRevision,
      version: isTombstone ? 0 : version,
      lease: isTombstone || lease === noId ? undefined : lease,
      isTombstone,
    }
    return encodeRecord(fields, toKeyText(key), isTombstone ? new Uint8Array(0) : value)
  }

  #decode(bytes: Uint8Array, offset: number): ReturnType<typeof EtcdKeyValue.decode> {
    try {
      return EtcdKeyValue.decode(bytes)
    } catch (error) {
      if (error instanceof ProtoError)
        throw this.#damaged(offset, `a record is not a valid mvccpb.KeyValue (${error.message})`)
      throw error
    }
  }

  #damaged(offset: number, found: string): SnapshotFileError {
    return new SnapshotFileError({ path: this.#path, offset, found })
  }
}
