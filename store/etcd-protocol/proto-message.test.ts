import protobuf from 'protobufjs'
import t from 'tap'
import { seededRandom } from '../../lib/platform/random.ts'
import * as kv from './kv.ts'
import { LeaseGrantResponse } from './lease.ts'
import { StatusResponse } from './maintenance.ts'
import { etcdMethods } from './methods.ts'
import { ProtoError } from '../../lib/platform/encoding/protobuf/reader.ts'
import { EtcdWatchRequest, WatchResponse } from './watch.ts'

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')
const bytes = (text: string) => new TextEncoder().encode(text)

/** The same messages in an independent protobuf implementation. */
const oracle = protobuf.parse(
  `syntax = "proto3";
   message Header { uint64 clusterId = 1; uint64 memberId = 2; int64 revision = 3; uint64 raftTerm = 4; }
   message KeyValue { bytes key = 1; int64 createRevision = 2; int64 modRevision = 3; int64 version = 4; bytes value = 5; int64 lease = 6; }
   message Event { int32 type = 1; KeyValue kv = 2; KeyValue prevKv = 3; }
   message WatchResponse { Header header = 1; int64 watchId = 2; bool created = 3; bool canceled = 4;
     int64 compactRevision = 5; string cancelReason = 6; bool fragment = 7; repeated Event events = 11; }
   message Filters { repeated int32 filters = 5; }`,
  { keepCase: true },
).root

void t.test('each field type has the standard wire encoding', (t) => {
  t.equal(hex(kv.CompactionRequest.encode({ revision: 300, physical: true })), '08ac021001')
  t.equal(hex(kv.PutRequest.encode({ key: bytes('k'), value: bytes('v') })), '0a016b120176')
  t.equal(hex(kv.PutRequest.encode({})), '')
  t.equal(
    hex(LeaseGrantResponse.encode({ ttl: -1 })),
    '18ffffffffffffffffff01',
    'a negative integer takes ten bytes',
  )
  t.equal(hex(WatchResponse.encode({ watchId: 'ffffffffffffffff' })), '10ffffffffffffffffff01')
  t.equal(hex(WatchResponse.encode({ watchId: '8000000000000000' })), '1080808080808080808001')
  t.equal(
    hex(EtcdWatchRequest.encode({ progressRequest: {} })),
    '1a00',
    'an empty nested message is still encoded',
  )
  t.end()
})

void t.test('integers round-trip at each varint length boundary', (t) => {
  const edges = [0, 1, 127, 128, 16383, 16384, 2 ** 21, 2 ** 28 - 1, 2 ** 28, 2 ** 31, 2 ** 32 - 1, 2 ** 32]
  for (const edge of [...edges, 2 ** 35, 2 ** 42 - 1, 2 ** 49, Number.MAX_SAFE_INTEGER]) {
    for (const value of [edge, -edge, edge - 1]) {
      const coded = kv.CompactionRequest.encode({ revision: value })
      t.equal(kv.CompactionRequest.decode(coded).revision, value === 0 ? 0 : value)
    }
  }
  for (const id of [
    '0000000000000001',
    '000000007fffffff',
    '0000000100000000',
    '7fffffffffffffff',
    'fffffffffffffffe',
  ]) {
    t.equal(LeaseGrantResponse.decode(LeaseGrantResponse.encode({ id })).id, id)
  }
  t.end()
})

void t.test('encoding and decoding agree with protobufjs', (t) => {
  const theirs = oracle.lookupType('WatchResponse')
  const random = seededRandom(7n)
  const int = (below: number) => random.int(below)
  for (let round = 0; round < 200; round += 1) {
    const record = () => ({
      key: random.bytes(int(40)),
      createRevision: int(2 ** 31),
      modRevision: int(2 ** 31),
      version: int(300),
      value: random.bytes(int(40_000)),
    })
    const value = {
      header: { revision: int(2 ** 31), raftTerm: int(9) },
      created: int(2) === 1,
      cancelReason: 'ü'.repeat(int(4)),
      events: Array.from({ length: int(5) }, () => ({
        type: int(2) === 1 ? ('DELETE' as const) : ('PUT' as const),
        kv: record(),
        prevKv: int(2) === 1 ? record() : undefined,
      })),
    }
    const ours = WatchResponse.encode(value)
    const seen = theirs.decode(ours)
    const back = WatchResponse.decode(theirs.encode(seen).finish())
    t.match(
      back,
      JSON.parse(
        JSON.stringify({ header: value.header, created: value.created, cancelReason: value.cancelReason }),
      ),
    )
    t.equal(back.events.length, value.events.length)
    back.events.forEach((event, at) => {
      const sent = value.events[at]
      t.equal(event.type, sent?.type)
      t.equal(hex(event.kv?.value ?? bytes('x')), hex(sent?.kv.value ?? bytes('y')))
      t.equal(event.prevKv === undefined, sent?.prevKv === undefined)
    })
    t.equal(hex(WatchResponse.encode(back)), hex(ours))
  }
  t.end()
})

void t.test('repeated numbers are decoded both packed and unpacked', (t) => {
  const packed = oracle
    .lookupType('Filters')
    .encode({ filters: [1, 0] })
    .finish()
  t.same(
    EtcdWatchRequest.decode(Buffer.concat([Buffer.from([0x0a, packed.length]), packed])).createRequest
      ?.filters,
    ['NODELETE', 'NOPUT'],
  )
  t.same(EtcdWatchRequest.decode(Buffer.from('0a0428012800', 'hex')).createRequest?.filters, [
    'NODELETE',
    'NOPUT',
  ])
  t.end()
})

void t.test('truncated, mistyped and too deeply nested messages are rejected', (t) => {
  const whole = kv.EtcdTxnRequest.encode({
    compare: [{ result: 'EQUAL', target: 'MOD', key: bytes('k'), modRevision: 7 }],
    success: [{ requestPut: { key: bytes('k'), value: bytes('v'), lease: '00000000000000ff' } }],
    failure: [{ requestRange: { key: bytes('k'), limit: 1 } }],
  })
  t.match(kv.EtcdTxnRequest.decode(whole).success[0]?.requestPut, { lease: '00000000000000ff' })
  const boundaries = new Set<number>()
  for (let at = 1; at < whole.length; at += 1) {
    try {
      kv.EtcdTxnRequest.decode(whole.subarray(0, at))
      boundaries.add(at)
    } catch (error) {
      t.ok(error instanceof ProtoError)
    }
  }
  t.equal(boundaries.size, 2, 'truncation is valid only at field boundaries')
  t.throws(() => kv.PutRequest.decode(Buffer.from('0801', 'hex')), { code: 'proto', message: /wireType = 0/ })
  t.throws(() => kv.PutRequest.decode(Buffer.from('00', 'hex')), { message: /illegal tag 0/ })
  t.throws(() => kv.PutRequest.decode(Buffer.from('3b', 'hex')), { message: /illegal wireType 3/ })
  t.throws(() => kv.CompactionRequest.decode(Buffer.from('08ffffffffffffffffffff01', 'hex')), ProtoError)
  let deep: kv.WrittenTxnRequest = {}
  for (let depth = 0; depth < 200; depth += 1) deep = { success: [{ requestTxn: deep }] }
  t.throws(() => kv.EtcdTxnRequest.decode(kv.EtcdTxnRequest.encode(deep)), { message: /nested too deeply/ })
  t.end()
})

void t.test('unknown fields of any wire type are skipped', (t) => {
  const known = kv.CompactionRequest.encode({ revision: 5 })
  const unknown = Buffer.from(
    'f80601' + 'f906' + '00'.repeat(8) + 'fa0602aabb' + 'fd06' + '00'.repeat(4),
    'hex',
  )
  t.equal(kv.CompactionRequest.decode(Buffer.concat([unknown, known, unknown])).revision, 5)
  t.end()
})

void t.test('an encoded message is not overwritten by later ones', (t) => {
  const first = kv.PutRequest.encode({ key: bytes('first'), value: new Uint8Array(9000).fill(1) })
  const before = hex(first)
  for (let round = 0; round < 50; round += 1) kv.PutRequest.encode({ value: new Uint8Array(3000).fill(2) })
  t.equal(hex(first), before)
  const large = kv.PutRequest.encode({ value: new Uint8Array(3_000_000).fill(3) })
  t.equal(kv.PutRequest.decode(large).value.length, 3_000_000)
  t.end()
})

void t.test(
  'JSON follows grpc-gateway: base64, 64-bit integers as strings, enum names, no zero values',
  (t) => {
    const range = etcdMethods.get('/etcdserverpb.KV/Range')
    const request = range?.request.bytesFromJson({
      key: 'Zm9v',
      range_end: 'Zm9w',
      limit: '5',
      sortOrder: 'DESCEND',
    })
    t.match(kv.EtcdRangeRequest.decode(request ?? bytes('')), {
      key: bytes('foo'),
      limit: 5,
      sortOrder: 'DESCEND',
    })
    const response = kv.EtcdRangeResponse.encode({
      header: { clusterId: 'ffffffffffffffff', revision: 3 },
      kvs: [{ key: bytes('foo'), value: bytes(''), lease: 'ffffffffffffffff', version: 1 }],
      count: 1,
    })
    t.same(range?.response.jsonFromBytes(response), {
      header: { cluster_id: '18446744073709551615', revision: '3' },
      kvs: [{ key: 'Zm9v', version: '1', lease: '-1' }],
      count: '1',
    })
    t.same(StatusResponse.toJson(StatusResponse.decode(StatusResponse.encode({ dbSize: 1, raftIndex: 2 }))), {
      dbSize: '1',
      raftIndex: '2',
    })
    t.same(range?.request.bytesFromJson({ nonsense: 1 }), new Uint8Array(0))
    t.throws(() => range?.request.bytesFromJson({ key: 5 }), ProtoError)
    t.throws(() => range?.request.bytesFromJson([]), ProtoError)
    t.throws(() => range?.request.bytesFromJson({ limit: 'many' }), ProtoError)
    t.end()
  },
)
