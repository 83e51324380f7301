import t from 'tap'
import type { FrameConnection } from '../../../lib/platform/network.ts'
import { createPackr } from '../../../lib/platform/encoding/msgpack.ts'
import { simIdentity } from '../../../lib/platform/sim/index.ts'
import { utf8Bytes, ClusterFixture, putTransaction } from '../../cluster.fixture.ts'
import {
  decodeNativeMessages,
  encodeNativeMessages,
  type NativeMessage,
  nativeProtocolVersion,
} from '../../native-protocol.ts'
import { encodeTxn } from '../../txn/txn-codec.ts'

/** A client that sends raw protocol frames. */
class RawClient {
  readonly #cluster: ClusterFixture
  readonly #connection: FrameConnection
  readonly received: NativeMessage[] = []
  closed: string | undefined

  private constructor(cluster: ClusterFixture, connection: FrameConnection) {
    this.#cluster = cluster
    this.#connection = connection
    connection.onFrame = (frame) => this.received.push(...decodeNativeMessages(frame))
    connection.onClose = (reason) => {
      this.closed = reason
    }
  }

  static async dial(cluster: ClusterFixture): Promise<RawClient> {
    const { platform } = cluster.world.startProcess({ name: 'raw', machine: cluster.world.machine('raw') })
    const dialling = platform.network.dialFrames({
      address: { host: 'm1', port: 2379 },
      tls: simIdentity('store ca', 'raw'),
      frameBytesMax: 1 << 30,
      timeoutMs: 1000,
    })
    return cluster.settle(dialling.then((connection) => new RawClient(cluster, connection)))
  }

  async send(...messages: NativeMessage[]): Promise<void> {
    await this.raw(encodeNativeMessages(messages))
  }

  async raw(frame: Uint8Array): Promise<void> {
    this.#connection.send(frame)
    await this.#cluster.world.run(100)
  }

  /** Returns the responses with the given type or request id. */
  responses(to: string | number): readonly NativeMessage[] {
    return this.received.filter((message) => message[typeof to === 'string' ? 0 : 1] === to)
  }
}

const hello: NativeMessage = ['hello', nativeProtocolVersion]

async function started(): Promise<{ readonly cluster: ClusterFixture; readonly raw: RawClient }> {
  const cluster = new ClusterFixture({ seed: 1n, members: 1 })
  await cluster.start()
  await cluster.waitForLeader()
  await cluster.world.run(100)
  return { cluster, raw: await RawClient.dial(cluster) }
}

void t.test('a member announces its cluster, its name and the leader', async (t) => {
  const { cluster, raw } = await started()
  await raw.send(hello)
  const id = cluster.members[0]?.member?.id
  t.match(raw.responses('hello'), [['hello', 1, /^[0-9a-f]{16}$/, id, 'm1']])
  t.match(raw.responses('leader'), [['leader', id, Number, 'm1', 2379]])
})

void t.test(
  'a wrong protocol version or invalid msgpack gets an error and closes the connection',
  async (t) => {
    for (const frame of [
      encodeNativeMessages([['hello', 99]]),
      encodeNativeMessages([['range', 1]]),
      utf8Bytes('GET / HTTP/1.1'),
      encodeNativeMessages([['hello', { toString: 1, valueOf: 1 }]]),
    ]) {
      const { cluster, raw } = await started()
      await raw.raw(frame)
      t.match(raw.responses('error'), [['error', 0, 'invalid-argument', String]])
      t.ok(raw.closed !== undefined)
      t.same(cluster.world.violations, [])
    }
  },
)

void t.test('an invalid request fails without closing the connection', async (t) => {
  const { cluster, raw } = await started()
  await raw.send(hello)
  await raw.send(
    ['fly', 1],
    ['range', 2, false, 'text', null, 0, 0],
    ['txn', 3, 'text'],
    ['txn', 4, utf8Bytes('x')],
  )
  await raw.send(
    ['txn', 5, encodeTxn(putTransaction('k', 'x'.repeat(3_000_000)))],
    ['lease-revoke', 6, 'short'],
  )
  await raw.send(['watch', 7, utf8Bytes('k'), null, -1, false, false], ['ping', 8])
  const codes = [1, 2, 3, 4, 5, 6, 7].map(
    (id) => raw.responses('error').find((message) => message[1] === id)?.[2],
  )
  t.same(codes, [
    ...Array.from({ length: 4 }, () => 'invalid-argument'),
    'request-too-large',
    'invalid-argument',
    'invalid-argument',
  ])
  t.same(raw.responses(8), [['done', 8, 1, 1]])
  t.same(cluster.world.violations, [])
})

void t.test('a frame beyond the limit ends the connection, not the member', async (t) => {
  const { cluster, raw } = await started()
  await raw.send(hello)
  await raw.raw(new Uint8Array(5 * 1024 * 1024))
  await cluster.world.run(1000)
  t.ok(raw.closed !== undefined)
  await cluster.settle(cluster.client().txn(putTransaction('a', '1')))
  t.same(cluster.world.violations, [])
})

void t.test('a watch can be canceled while starting, and duplicate ids are rejected', async (t) => {
  const { cluster, raw } = await started()
  await raw.send(hello)
  const watch: NativeMessage = ['watch', 1, utf8Bytes('k'), null, 0, false, false]
  await raw.send(watch, watch, ['unwatch', 1])
  t.match(raw.responses('error'), [['error', 1, 'invalid-argument', /already exists/]])
  await raw.send(['txn', 2, encodeTxn(putTransaction('k', '1'))])
  t.same([raw.responses('watched'), raw.responses('events')], [[], []])
  await raw.send(
    ['watch', 3, utf8Bytes('k'), null, 2, false, false],
    ['unwatch', 3],
    ['txn', 4, encodeTxn(putTransaction('k', '2'))],
  )
  t.same(
    raw.responses('events').filter((message) => message[2] === 3),
    [],
  )
  t.same(cluster.world.violations, [])
})

void t.test('responses to the requests of one frame share a frame', async (t) => {
  const { raw } = await started()
  await raw.send(hello)
  const puts = Array.from(
    { length: 50 },
    (_, i): NativeMessage => ['txn', i + 1, encodeTxn(putTransaction(`k${i}`, 'v'))],
  )
  await raw.send(...puts)
  t.same(
    raw.responses('txn').map((message) => message[2]),
    Array.from({ length: 50 }, (_, i) => i + 2),
  )
})

void t.test('a request with an unprintable value is rejected without halting the member', async (t) => {
  const { cluster, raw } = await started()
  const hostile = { toString: 1, valueOf: 1 }
  const pack = (value: unknown) => createPackr().pack(value)
  await raw.send(hello, ['txn', 11, pack([hostile])], ['txn', 12, pack([1, [], [[hostile]], []])])
  t.match(
    [...raw.responses(11), ...raw.responses(12)],
    [
      ['error', 11, 'invalid-argument', String],
      ['error', 12, 'invalid-argument', String],
    ],
  )
  t.same(cluster.world.violations, [])
})

void t.test('unknown fields of a transaction do not enter the log', async (t) => {
  const { cluster, raw } = await started()
  const put = [0, Buffer.from('k'), Buffer.from('v'), null, false]
  await raw.send(hello, [
    'txn',
    11,
    createPackr().pack([1, [], [put, put.with(1, Buffer.from('l'))], [], 'more']),
  ])
  t.match(raw.responses(11), [['txn', 11, Number, true]])
  const disk = cluster.members[0]?.process.platform.disk
  const names = disk?.list('/data/wal').filter((name) => name.endsWith('.wal')) ?? []
  const held = names
    .map((name) => Buffer.from(disk?.readFile(`/data/wal/${name}`) ?? []).toString('latin1'))
    .join('')
  t.ok(held.includes('v') && !held.includes('more'))
})
