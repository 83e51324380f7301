import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import { checkDamagedInput } from '../../lib/platform/testing/damage.ts'
import { Real } from '../mvcc/real.fixture.ts'
import { BoltReader, type RandomAccessFile } from './bolt-reader.ts'
import { readFacts } from './etcd-schema.ts'
import { SnapshotRecords } from './snapshot-records.ts'
import { withoutDigest } from './snapshot-status.ts'

const file = 'store/snapshot-file/testdata/etcd-3.4.snap.gz.base64'
const whole = new Uint8Array(gunzipSync(Buffer.from(readFileSync(file, 'utf8'), 'base64')))

function sourceOf(bytes: Uint8Array): RandomAccessFile {
  return {
    path: '/snap.db',
    sizeBytes: bytes.length,
    read: (position, length) => bytes.subarray(position, position + length),
  }
}

/** Parses a file as a restore would, in memory. */
function load(source: RandomAccessFile): void {
  const reader = new BoltReader(withoutDigest(source))
  readFacts(reader, source.path)
  const records = new SnapshotRecords(reader, source.path)
  const { state } = new Real()
  for (let next = records.next(); next !== undefined; next = records.next()) {
    state.mvcc.load(next.recordId, next.record)
  }
}

/** Counts the files that are rejected or read. Fails on any error that does not name the file. */
function refusals(damaged: Iterable<Uint8Array>): { readonly refused: number; readonly read: number } {
  const found = { refused: 0, read: 0 }
  for (const bytes of damaged) {
    try {
      load(sourceOf(bytes))
      found.read += 1
    } catch (error) {
      found.refused += 1
      const isNamed = error instanceof Error && /^\/snap\.db at offset \d+: /.test(error.message)
      if (!isNamed) t.fail('corruption caused an error that does not name the file', { error })
    }
  }
  return found
}

void t.test('without the digest check, a file with a flipped bit is either read or rejected by name', (t) => {
  function* flips() {
    for (let at = 0; at < whole.length - 32; at += 3) {
      const bytes = whole.slice()
      bytes[at] = (bytes[at] ?? 0) ^ 0x41
      yield bytes
    }
  }
  const { refused, read } = refusals(flips())
  t.ok(refused > 100 && read > 100, `${refused} refused, ${read} read`)
  t.end()
})

void t.test('a truncated file is rejected by name', (t) => {
  function* cuts() {
    for (let length = 0; length < whole.length - 32; length += 61) yield whole.subarray(0, length)
  }
  t.equal(refusals(cuts()).read, 0)
  t.end()
})

void t.test('a file with several damages is read or refused by name', async (t) => {
  const refused = await checkDamagedInput({
    samples: [whole],
    parse: (bytes) => load(sourceOf(bytes)),
    isRefusal: (error) => error instanceof Error && error.message.startsWith('/snap.db at offset'),
  })
  t.ok(refused > 100, `${refused} refused`)
})
