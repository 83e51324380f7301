import { createHash } from 'node:crypto'
import t from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import type { Disk } from '../../../lib/platform/disk.ts'
import { FilesError } from '../../../lib/platform/files.ts'
import { Empty } from '../../etcd-protocol/header.ts'
import { EtcdKeyValue } from '../../etcd-protocol/kv.ts'
import { SnapshotResponse } from '../../etcd-protocol/maintenance.ts'
import { BoltReader } from '../../snapshot-file/bolt-reader.ts'
import type { TestCall } from './etcd-calls.fixture.ts'
import { EtcdWorld, textOfBytes } from './etcd-world.fixture.ts'

const path = '/etcdserverpb.Maintenance/Snapshot'

function readerOf(data: Uint8Array): BoltReader {
  return new BoltReader({
    path: 'sent',
    sizeBytes: data.length,
    read: (position, length) => data.slice(position, position + length),
  })
}

function keysOf(call: TestCall): { readonly keys: readonly string[]; readonly data: Uint8Array } {
  const blobs = call.sent.map((message) => SnapshotResponse.decode(message).blob)
  const data = new Uint8Array(Buffer.concat(blobs.slice(0, -1)))
  const sent = Buffer.from(blobs.at(-1) ?? [])
  t.equal(sent.toString('hex'), createHash('sha256').update(data).digest('hex'))
  const keys = [...readerOf(data).bucket('key')].map(({ value }) =>
    textOfBytes(EtcdKeyValue.decode(value).key),
  )
  return { keys, data }
}

void t.test(
  'a snapshot is sent in 32 KiB chunks with a remaining byte count, followed by its digest',
  async (t) => {
    const world = new EtcdWorld({ seed: 1n, members: 1 })
    await world.start()
    for (let index = 0; index < 100; index += 1) await world.put(`k${index}`, 'v'.repeat(1000))
    const call = await world.at().raw(path, Empty.encode({}))
    t.match(call.status, { code: 0 })
    const { keys, data } = keysOf(call)
    t.equal(keys.length, 100)
    const [first, ...more] = call.sent.map((message) => SnapshotResponse.decode(message))
    t.equal(first?.header, undefined)
    const meta = [...readerOf(data).bucket('meta')]
    t.equal(textOfBytes(meta.find(({ key }) => textOfBytes(key) === 'storageVersion')?.value), '3.6.0')
    t.equal(first?.blob.length, 32 * 1024)
    t.equal(first?.remainingBytes, data.length - 32 * 1024)
    t.equal(more.at(-1)?.remainingBytes, 0)
  },
)

void t.test('a snapshot is unaffected by writes after it was requested', async (t) => {
  const world = new EtcdWorld({ seed: 2n, members: 1 })
  await world.start()
  for (let index = 0; index < 20; index += 1) await world.put(`k${index}`, 'v')
  const call = world.at().stream(path)
  call.onMessage(Empty.encode({}))
  await world.put('later', 'v')
  await world.at().until(() => call.status !== undefined)
  t.notOk(keysOf(call).keys.includes('later'))
})

void t.test('a snapshot pauses for a slow client, and at most two are sent at once', async (t) => {
  const world = new EtcdWorld({ seed: 3n, members: 1 })
  const leader = await world.start()
  await world.put('k', 'v'.repeat(1_000_000))
  const calls = [1, 2, 3].map(() => {
    const call = world.at().stream(path)
    call.unsentBytes = 2 * 1024 * 1024
    call.onMessage(Empty.encode({}))
    return call
  })
  await world.cluster.world.run(5_000)
  t.strictSame(
    calls.map(({ sent, status }) => [sent.length, status?.code]),
    [
      [0, undefined],
      [0, undefined],
      [0, 8],
    ],
  )
  const files = () => leader.process.platform.disk.list('/data/snapshot-files')
  t.equal(files().length, 2)
  calls[0]?.onCancel()
  const second = calls[1]
  if (second) second.unsentBytes = 0
  second?.onDrain()
  await world.at().until(() => second?.status !== undefined && files().length === 0)
  t.match(second?.status, { code: 0 })
})

void t.test('a full disk fails the snapshot but not the member', async (t) => {
  const world = new EtcdWorld({ seed: 4n, members: 1 })
  const leader = await world.start()
  await world.put('k', 'v'.repeat(500_000))
  const { faults } = leader.process.machine.disk
  faults.freeBytes = 100_000
  const refused = await world.at().raw(path, Empty.encode({}))
  t.match(refused.status, { code: 8, message: 'etcdserver: mvcc: database space exceeded' })
  await world.at().until(() => leader.process.platform.disk.list('/data/snapshot-files').length === 0)
  faults.freeBytes = undefined
  await world.put('k', 'again')
  t.match((await world.at().raw(path, Empty.encode({}))).status, { code: 0 })
})

void t.test('a client that drains synchronously receives messages one at a time', async (t) => {
  const world = new EtcdWorld({ seed: 5n, members: 1 })
  await world.start()
  await world.put('k', 'v'.repeat(1_000_000))
  const call = world.at().stream(path)
  const send = call.send.bind(call)
  let depth = 0
  let deepest = 0
  call.send = (message) => {
    depth += 1
    deepest = Math.max(deepest, depth)
    send(message)
    depth -= 1
  }
  call.onMessage(Empty.encode({}))
  await world.at().until(() => call.status !== undefined)
  t.equal(deepest, 1)
})

void t.test(
  'a snapshot is aborted if the client reads nothing for a minute, but not if it reads slowly',
  async (t) => {
    const world = new EtcdWorld({ seed: 6n, members: 1 })
    await world.start()
    await world.put('k', 'v'.repeat(1_000_000))
    const startBackedUpCall = () => {
      const call = world.at().stream(path)
      call.unsentBytes = 2 * 1024 * 1024
      call.onMessage(Empty.encode({}))
      return call
    }
    const still = startBackedUpCall()
    const slow = startBackedUpCall()
    await world.cluster.world.run(50_000)
    t.equal(still?.status, undefined)
    if (slow) slow.unsentBytes -= 1000
    await world.cluster.world.run(20_000)
    t.match(still?.status, { code: 10, message: /has not read any/ })
    t.equal(slow?.status, undefined)
    t.match((await world.at().raw(path, Empty.encode({}))).status, { code: 0 })
  },
)

void t.test('failing to delete snapshot files does not block later snapshots', async (t) => {
  let failures = 0
  const removeSoon: Disk['removeSoon'] = (file, done) => {
    failures += 1
    done(new FilesError({ code: 'EIO', path: file, attempted: 'remove' }))
  }
  const world = new EtcdWorld({
    seed: 7n,
    members: 1,
    platform: (platform) => ({
      ...platform,
      disk: { ...platform.disk, removeSoon },
    }),
  })
  await world.start()
  for (let count = 0; count < 2; count += 1) {
    const call = world.at().stream(path)
    call.onMessage(Empty.encode({}))
    call.onCancel()
  }
  t.equal(failures, 2)
  t.match((await world.at().raw(path, Empty.encode({}))).status, { code: 0 })
})

void t.test('a snapshot interrupted by shutdown ends with an error', async (t) => {
  const world = new EtcdWorld({ seed: 8n, members: 1 })
  const leader = await world.start()
  await world.put('k', 'v'.repeat(1_000_000))
  const call = world.at().stream(path)
  call.unsentBytes = 2 * 1024 * 1024
  call.onMessage(Empty.encode({}))
  await world.cluster.world.run(1000)
  await world.cluster.settle(defined(leader.member, 'member').close())
  call.unsentBytes = 0
  call.onDrain()
  t.match(call.status, { code: 14, message: 'etcdserver: server stopped' })
})
