/**
 * Reads a snapshot saved by etcd 3.4.23 (`testdata/`) after these commands: user root; put a 1; put b 2; del
 * a; put a 3; put c 4 with a 1000 s lease; compact 4; role r with readwrite on [a, z); user joe with r; auth
 * enable.
 */
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { createNodeCrypto } from '../../lib/platform/node/crypto.ts'
import { complete } from '../../lib/platform/async/slices.ts'
import { decodeKeyValue } from '../mvcc/record.ts'
import { utf8Text } from '../cluster.fixture.ts'
import { BoltReader, type RandomAccessFile } from './bolt-reader.ts'
import { bucketNames, readFacts } from './etcd-schema.ts'
import { SnapshotRecords } from './snapshot-records.ts'
import { readSnapshotStatus, withoutDigest } from './snapshot-status.ts'

const file = 'store/snapshot-file/testdata/etcd-3.4.snap.gz.base64'
const bytes = gunzipSync(Buffer.from(readFileSync(file, 'utf8'), 'base64'))
const source: RandomAccessFile = {
  path: file,
  sizeBytes: bytes.length,
  read: (position, length) => new Uint8Array(bytes.subarray(position, position + length)),
}

void t.test("the status of etcd's snapshot matches etcdctl's output", (t) => {
  const status = complete(readSnapshotStatus(createNodeCrypto(), source))
  t.match(status, { revision: 6, totalKeys: 15, totalBytes: 20_480, hasDigest: true })
  t.equal(status.hash.toString(16), 'a09fdb26')
  t.end()
})

void t.test("etcd's snapshot has the expected buckets and keys", (t) => {
  const reader = new BoltReader(withoutDigest(source))
  t.strictSame(reader.buckets(), bucketNames)
  const records = new SnapshotRecords(reader, file)
  const found: unknown[] = []
  for (let next = records.next(); next !== undefined; next = records.next()) {
    const { key, value, createRevision, modRevision, version, lease } = decodeKeyValue(next.record)
    found.push([utf8Text(key), utf8Text(value), createRevision, modRevision, version, lease !== undefined])
  }
  t.strictSame(found, [
    ['b', '2', 3, 3, 1, false],
    ['a', '3', 5, 5, 1, false],
    ['c', '4', 6, 6, 1, true],
  ])
  t.equal(records.revision, 6)
  t.end()
})

void t.test('users, roles, leases and the compact revision are read, and the password hash verifies', (t) => {
  const reader = new BoltReader(withoutDigest(source))
  const { auth, leases, compactRevision } = readFacts(reader, file)
  t.equal(compactRevision, 4)
  t.match(leases, [{ id: /^[0-9a-f]{16}$/, ttlSeconds: 1000 }])
  t.equal(auth.isEnabled, true)
  t.match(auth.roles, [
    { name: 'r', permissions: [{ type: 'readwrite', key: 'a', rangeEnd: 'z' }] },
    { name: 'root' },
  ])
  t.match(auth.users, [
    { name: 'joe', roles: ['r'] },
    { name: 'root', roles: ['root'] },
  ])
  const hash = defined(auth.users[1]?.passwordHash, 'hash of root')
  createNodeCrypto().verifyPassword({ password: 'rootpw', hash }, (result) => {
    t.equal(result, true)
    t.end()
  })
})
