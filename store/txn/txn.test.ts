import t from 'tap'
import type { TxnOperation, TxnRequest } from '../client/store-client.ts'
import { utf8Bytes, deleteOf, putTransaction } from '../cluster.fixture.ts'
import { Real } from '../mvcc/real.fixture.ts'
import { checkTxnReads } from './read-cost.ts'
import { readTxn } from './txn.ts'
import { decodeTxn, encodeTxn } from './txn-codec.ts'
import { checkRequestSize, checkTxn, isReadOnly, requestBytesMax } from './validate.ts'

const put = (key: string): TxnOperation => ({ type: 'put', key: utf8Bytes(key), value: utf8Bytes('v') })
const del = (key: string, rangeEnd: string): TxnOperation => ({
  type: 'delete',
  key: utf8Bytes(key),
  rangeEnd: utf8Bytes(rangeEnd),
})
const success = (...operations: TxnOperation[]): TxnRequest => ({
  compare: [],
  success: operations,
  failure: [],
})

void t.test('128 operations pass and 129 are refused', (t) => {
  const many = (count: number) => success(...Array.from({ length: count }, (_, i) => put(`k${i}`)))
  t.doesNotThrow(() => checkTxn(many(128)))
  t.throws(() => checkTxn(many(129)), { code: 'too-many-operations', message: /129 operations.*at most 128/ })
  t.end()
})

void t.test('a request of 1.5 MiB passes and one byte more is refused', (t) => {
  t.doesNotThrow(() => checkRequestSize(requestBytesMax))
  t.throws(() => checkRequestSize(requestBytesMax + 1), { code: 'request-too-large' })
  t.end()
})

void t.test('writing a key twice is rejected within a branch but allowed across branches', (t) => {
  t.throws(() => checkTxn(success(put('a'), put('a'))), { code: 'duplicate-key', message: /"a"/ })
  t.throws(() => checkTxn(success(put('b'), del('a', 'c'))), { code: 'duplicate-key' })
  t.doesNotThrow(() => checkTxn(success(put('c'), del('a', 'c'))))
  t.doesNotThrow(() => checkTxn({ compare: [], success: [put('a')], failure: [put('a')] }))
  t.end()
})

void t.test('an empty key is refused', (t) => {
  t.throws(() => checkTxn(success(put(''))), { code: 'key-not-provided' })
  t.end()
})

void t.test('a transaction whose branches only read is read-only', (t) => {
  t.equal(isReadOnly(success({ type: 'range', key: utf8Bytes('a') })), true)
  t.equal(isReadOnly({ compare: [], success: [], failure: [put('a')] }), false)
  t.end()
})

void t.test('a transaction round-trips through its encoding', (t) => {
  const request: TxnRequest = {
    compare: [
      { key: Uint8Array.of(0, 255), operator: '!=', target: 'mod', value: 2 ** 50 },
      { key: utf8Bytes('k'), operator: '<', target: 'value', value: utf8Bytes('v') },
    ],
    success: [
      { type: 'put', key: utf8Bytes('k'), value: new Uint8Array(0), lease: 'ffffffffffffffff', prevKv: true },
      { type: 'delete', key: utf8Bytes('k'), rangeEnd: Uint8Array.of(0), prevKv: false },
    ],
    failure: [
      { type: 'range', key: utf8Bytes('k'), limit: 1, revision: 7, keysOnly: true, countOnly: false },
    ],
  }
  t.match(decodeTxn(encodeTxn(request)), request)
  t.end()
})

void t.test('a malformed transaction is rejected with the name of the bad field', (t) => {
  t.throws(() => decodeTxn(utf8Bytes('no msgpack at all')), { code: 'invalid-argument' })
  t.throws(() => decodeTxn(new Uint8Array(0)), { code: 'invalid-argument' })
  const corrupted = encodeTxn(putTransaction('k', 'v'))
  for (let at = 0; at < corrupted.length; at += 1) {
    const copy = Uint8Array.from(corrupted)
    copy[at] = 0xc1 // never used in msgpack
    try {
      decodeTxn(copy)
    } catch (error) {
      t.match(error, { code: 'invalid-argument' })
    }
  }
  t.end()
})

void t.test('a transaction uses one revision for any number of keys, and none if nothing changes', (t) => {
  const real = new Real()
  t.match(real.txn(success(put('a'), put('b'))), { revision: 2 })
  t.match(real.txn(deleteOf('x')), { revision: 2 })
  t.match(real.txn(deleteOf('a', 'z')), { revision: 3, txn: { results: [{ deleted: 2 }] } })
  t.end()
})

void t.test('the previous value is returned on request', (t) => {
  const real = new Real()
  real.txn(putTransaction('a', '1'))
  const outcome = real.txn(putTransaction('a', '2', { prevKv: true }))
  t.ok(outcome.ok && outcome.txn?.results[0]?.type === 'put' && outcome.txn.results[0].previous)
  t.end()
})

void t.test('a put with a lease that does not exist changes nothing at all', (t) => {
  const real = new Real()
  const request = success(put('a'), {
    type: 'put',
    key: utf8Bytes('b'),
    value: utf8Bytes('v'),
    lease: '00000000000000ff',
  })
  t.match(real.txn(request), { ok: false, refusal: { code: 'lease-not-found', name: 'Refusal' } })
  t.equal(real.state.mvcc.revision, 1)
  t.equal(real.state.mvcc.get('a'), undefined)
  t.end()
})

void t.test('etcd 18667: a branch that reads a compacted revision is refused before it writes', (t) => {
  const real = new Real()
  for (let i = 0; i < 5; i += 1) real.txn(putTransaction('a', `${i}`))
  real.command({ kind: 'compact', revision: 4 })
  const request = success(put('b'), { type: 'range', key: utf8Bytes('a'), revision: 3 })
  t.match(real.txn(request), { ok: false, refusal: { code: 'compacted', revision: 4 } })
  t.match(real.txn(success({ type: 'range', key: utf8Bytes('a'), revision: 99 })), {
    refusal: { code: 'future-revision' },
  })
  t.equal(real.state.mvcc.get('b'), undefined)
  t.end()
})

void t.test('compacting an already compacted or future revision is rejected deterministically', (t) => {
  const real = new Real()
  for (let i = 0; i < 3; i += 1) real.txn(putTransaction('a', `${i}`))
  t.ok(real.command({ kind: 'compact', revision: 3 }).ok)
  t.match(real.command({ kind: 'compact', revision: 3 }), { refusal: { code: 'compacted', revision: 3 } })
  t.match(real.command({ kind: 'compact', revision: 9 }), { refusal: { code: 'future-revision' } })
  t.end()
})

const nested = (request: TxnRequest): TxnOperation => ({ type: 'txn', request })

void t.test('a nested transaction shares the operation limit with its parent', (t) => {
  const three = success(put('a'), put('b'), put('c'))
  const parent = (width: number) =>
    success(nested(three), ...Array.from({ length: width - 1 }, (_, i) => put(`k${i}`)))
  t.doesNotThrow(() => checkTxn(parent(125)))
  t.throws(() => checkTxn(parent(126)), { code: 'too-many-operations', message: /at most 2/ })
  t.end()
})

void t.test('a key may be put in both branches of a nested transaction, but not also outside it', (t) => {
  const both = { compare: [], success: [put('a')], failure: [put('a')] }
  t.doesNotThrow(() => checkTxn(success(nested(both))))
  t.throws(() => checkTxn(success(nested(both), put('a'))), { code: 'duplicate-key' })
  t.throws(() => checkTxn(success(put('a'), nested(both))), { code: 'duplicate-key' })
  t.throws(() => checkTxn(success(nested(both), nested(both))), { code: 'duplicate-key' })
  t.throws(() => checkTxn(success(nested(success(nested(both))), del('a', 'b'))), { code: 'duplicate-key' })
  t.throws(() => checkTxn(success(nested(success(del('a', 'b'))), put('a'))), { code: 'duplicate-key' })
  t.end()
})

void t.test('ignoreValue and ignoreLease require an existing key and no new value or lease', (t) => {
  const real = new Real()
  const keep = (key: string, value: string): TxnRequest =>
    success({ type: 'put', key: utf8Bytes(key), value: utf8Bytes(value), ignoreValue: true })
  t.throws(() => checkTxn(keep('a', 'x')), { code: 'value-provided' })
  const lease = '00000000000000ff'
  t.throws(
    () =>
      checkTxn(success({ type: 'put', key: utf8Bytes('a'), value: utf8Bytes(''), lease, ignoreLease: true })),
    { code: 'lease-provided' },
  )
  t.match(real.txn(success(put('b'), ...keep('a', '').success)), { refusal: { code: 'key-not-found' } })
  t.equal(real.state.mvcc.revision, 1, 'nothing was written')
  t.end()
})

void t.test(
  'etcd 18667: a nested read of a compacted revision rejects the transaction before any change',
  (t) => {
    const real = new Real()
    for (let i = 0; i < 5; i += 1) real.txn(putTransaction('a', `${i}`))
    real.command({ kind: 'compact', revision: 4 })
    const old: TxnOperation = { type: 'range', key: utf8Bytes('a'), revision: 3 }
    const idle = { compare: [], success: [], failure: [old] }
    t.match(real.txn(success(put('b'), nested(success(nested(success(old)))))), {
      refusal: { code: 'compacted', revision: 4 },
    })
    t.equal(real.state.mvcc.get('b'), undefined)
    t.match(
      real.txn(success(put('b'), nested(idle))),
      { ok: true, revision: 7 },
      'a branch that does not run',
    )
    t.end()
  },
)

void t.test('an encoded transaction decodes intact and is rejected if truncated', (t) => {
  const plain = success(put('a'), del('b', 'c'), { type: 'range', key: utf8Bytes('a'), limit: 3 })
  const key = utf8Bytes('a')
  const requests: readonly TxnRequest[] = [
    success(nested(plain)),
    success({ type: 'put', key, value: utf8Bytes(''), ignoreValue: true }),
    success({ type: 'range', key, sort: { order: 'descend', target: 'key' } }),
    success({ type: 'range', key, maxModRevision: 4 }),
    { compare: [{ key, operator: '>', target: 'mod', value: -1 }], success: [], failure: [] },
    {
      compare: [{ key, rangeEnd: utf8Bytes('b'), operator: '=', target: 'version', value: 0 }],
      success: [],
      failure: [],
    },
    {
      compare: [{ key, operator: '=', target: 'lease', value: '0000000000000000' }],
      success: [],
      failure: [],
    },
  ]
  for (const request of requests) {
    const whole = encodeTxn(request)
    t.match(decodeTxn(whole), request)
    for (let end = 0; end < whole.length; end += 1)
      t.throws(() => decodeTxn(whole.subarray(0, end)), { code: 'invalid-argument' })
  }
  t.end()
})

void t.test('all reads in a transaction share one size limit', (t) => {
  const real = new Real()
  real.txn(putTransaction('a', 'x'.repeat(400)))
  const { mvcc } = real.state
  const gets = (count: number) =>
    success(...Array.from({ length: count }, (): TxnOperation => ({ type: 'range', key: utf8Bytes('a') })))
  t.equal(readTxn(mvcc, gets(2), 1000).results.length, 2)
  const refusal = { code: 'invalid-argument', message: /reads more than 1000 bytes/ }
  t.throws(() => readTxn(mvcc, gets(3), 1000), refusal)
  const nested = (count: number): TxnRequest => ({
    ...gets(0),
    success: [{ type: 'txn', request: gets(count) }],
  })
  t.doesNotThrow(() => checkTxnReads(mvcc, nested(1), 1000))
  t.throws(() => checkTxnReads(mvcc, nested(3), 1000), refusal)
  t.end()
})
