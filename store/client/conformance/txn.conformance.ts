/** `StoreClient` conformance for transactions. */
import { defined } from '../../../lib/platform/assert.ts'
import type { Compare, TxnOperation, OperationResult } from '../store-client.ts'
import { encodeUtf8, conformanceTest, type CreateStore, decodeUtf8 } from './store-under-test.fixture.ts'

export function txnConformance(name: string, create: CreateStore): void {
  const test = conformanceTest(name, create)

  void test('only one write guarded by a revision succeeds, and the loser sees the current value', async (t, subject) => {
    const { client, settle } = subject.store
    const key = subject.key('a')
    const guarded = (expected: number, value: string) =>
      client.txn({
        compare: [{ key, target: 'mod', operator: '=', value: expected }],
        success: [{ type: 'put', key, value: encodeUtf8(value) }],
        failure: [{ type: 'range', key, limit: 1 }],
      })
    const outcomes = await settle(Promise.all(Array.from({ length: 20 }, (_, i) => guarded(0, `${i}`))))
    const winners = outcomes.filter((outcome) => outcome.succeeded)
    t.equal(winners.length, 1)
    const created = defined(winners[0], 'winner').revision
    for (const outcome of outcomes.filter((each) => !each.succeeded)) {
      const found = outcome.results[0]
      t.equal(found?.type === 'range' && found.kvs[0]?.modRevision, created)
    }
    const updated = await settle(guarded(created, 'next'))
    t.same([updated.succeeded, updated.revision > created], [true, true])
    t.equal((await settle(guarded(created, 'late'))).succeeded, false)
    t.equal(decodeUtf8(defined(await subject.get('a'), 'a').value), 'next')
  })

  void test('a transaction applies at one revision and returns results in request order', async (t, subject) => {
    const { client, settle } = subject.store
    await subject.put('a', 'old')
    await subject.put('b1', '1')
    const before = await subject.put('b2', '2')
    const success: TxnOperation[] = [
      { type: 'put', key: subject.key('a'), value: encodeUtf8('new'), prevKv: true },
      { type: 'delete', key: subject.key('b'), rangeEnd: subject.key('c'), prevKv: true },
      { type: 'put', key: subject.key('d'), value: encodeUtf8('d') },
      { type: 'range', key: subject.key('a'), rangeEnd: subject.key('e') },
    ]
    const done = await settle(client.txn({ compare: [], success, failure: [] }))
    t.ok(done.succeeded && done.revision > before)
    const [put, removed, fresh, seen] = done.results
    t.equal(put?.type === 'put' && put.prevKv && decodeUtf8(put.prevKv.value), 'old')
    t.match(removed, { type: 'delete', deleted: 2 })
    t.same(removed?.type === 'delete' && removed.prevKvs.map((kv) => decodeUtf8(kv.value)), ['1', '2'])
    t.equal(fresh?.type, 'put')
    t.same(seen?.type === 'range' && seen.kvs.map((kv) => [subject.nameOf(kv), kv.modRevision]), [
      ['a', done.revision],
      ['d', done.revision],
    ])
  })

  void test('a transaction that changes nothing does not increment the revision', async (t, subject) => {
    const { client, settle } = subject.store
    const key = subject.key('a')
    const revision = await subject.put('a', '1')
    const read = await settle(client.txn({ compare: [], success: [{ type: 'range', key }], failure: [] }))
    t.equal(read.results.length, 1)
    await settle(client.txn(subject.deleteOf('nothing')))
    const never: Compare = { key, target: 'version', operator: '=', value: 99 }
    const failed = await settle(
      client.txn({ compare: [never], success: [{ type: 'delete', key }], failure: [{ type: 'range', key }] }),
    )
    t.equal(failed.succeeded, false)
    t.equal(await subject.put('a', '2'), revision + 1)
  })

  void test('every compare target works with every operator', async (t, subject) => {
    const { client, settle } = subject.store
    const created = await subject.put('a', 'm')
    const changed = await subject.put('a', 'n')
    const key = subject.key('a')
    const numbers = { create: created, mod: changed, version: 2 }
    const holds = async (compare: Compare) =>
      (await settle(client.txn({ compare: [compare], success: [], failure: [] }))).succeeded
    for (const target of ['create', 'mod', 'version'] as const) {
      const value = numbers[target]
      for (const [operator, offset] of [
        ['=', 0],
        ['!=', 1],
        ['<', 1],
        ['>', -1],
      ] as const) {
        t.equal(await holds({ key, target, operator, value: value + offset }), true, `${target} ${operator}`)
        const wrong = operator === '=' ? 1 : 0
        t.equal(
          await holds({ key, target, operator, value: value + wrong }),
          false,
          `not ${target} ${operator}`,
        )
      }
    }
    for (const [operator, value, expected] of [
      ['=', 'n', true],
      ['=', 'm', false],
      ['!=', 'm', true],
      ['<', 'o', true],
      ['<', 'n', false],
      ['>', 'm', true],
    ] as const)
      t.equal(
        await holds({ key, target: 'value', operator, value: encodeUtf8(value) }),
        expected,
        `${operator} ${value}`,
      )
    t.equal(await holds({ key: subject.key('none'), target: 'mod', operator: '=', value: 0 }), true)
  })

  void test('a range compare succeeds only if it holds for every key', async (t, subject) => {
    const { client, settle } = subject.store
    await subject.put('a1', '1')
    await subject.put('a2', '1')
    await subject.put('a2', '2')
    const range = { key: subject.key('a'), rangeEnd: subject.key('b') }
    const holds = async (compare: Compare) =>
      (await settle(client.txn({ compare: [compare], success: [], failure: [] }))).succeeded
    t.equal(await holds({ ...range, target: 'version', operator: '>', value: 0 }), true)
    t.equal(await holds({ ...range, target: 'version', operator: '=', value: 1 }), false)
  })

  void test('a lease compare checks the lease attached to the key', async (t, subject) => {
    const { client, settle } = subject.store
    const lease = await settle(client.leaseGrant(60))
    await settle(client.txn(subject.putOf('a', '1', { lease })))
    await subject.put('b', '1')
    const holds = async (name: string, value: string) => {
      const compare: Compare = { key: subject.key(name), target: 'lease', operator: '=', value }
      return (await settle(client.txn({ compare: [compare], success: [], failure: [] }))).succeeded
    }
    t.same([await holds('a', lease), await holds('a', '0000000000000000')], [true, false])
    t.same([await holds('b', lease), await holds('b', '0000000000000000')], [false, true])
    await settle(client.leaseRevoke(lease))
  })

  void test('a nested transaction shares the revision and returns nested results', async (t, subject) => {
    const { client, settle } = subject.store
    await subject.put('a', '1')
    const put = (each: string): TxnOperation => ({
      type: 'put',
      key: subject.key(each),
      value: encodeUtf8('x'),
    })
    const inner = (version: number): TxnOperation => ({
      type: 'txn',
      request: {
        compare: [{ key: subject.key('a'), target: 'version', operator: '=', value: version }],
        success: [put(`yes${version}`)],
        failure: [put(`no${version}`), { type: 'range', key: subject.key('a') }],
      },
    })
    const done = await settle(
      client.txn({ compare: [], success: [inner(1), inner(2), put('last')], failure: [] }),
    )
    const [first, second, third] = done.results
    t.match(first, { type: 'txn', succeeded: true, results: [{ type: 'put' }] })
    t.match(second, {
      type: 'txn',
      succeeded: false,
      results: [{ type: 'put' }, { type: 'range', count: 1 }],
    })
    t.match(third, { type: 'put' })
    for (const name of ['yes1', 'no2', 'last']) t.equal((await subject.get(name))?.modRevision, done.revision)
    t.equal(await subject.get('yes2'), undefined)
    const twice = client.txn({ compare: [], success: [inner(1), put('yes1')], failure: [] })
    t.match(await subject.refusal(twice), { code: 'duplicate-key' })
  })

  void test('a put may keep the value or the lease of its key', async (t, subject) => {
    const { client, settle } = subject.store
    const lease = await settle(client.leaseGrant(60))
    await settle(client.txn(subject.putOf('a', 'kept', { lease })))
    const put = (name: string, more: Partial<TxnOperation & { type: 'put' }>) =>
      client.txn({
        compare: [],
        success: [{ type: 'put', key: subject.key(name), value: new Uint8Array(), ...more }],
        failure: [],
      })
    await settle(put('a', { value: encodeUtf8('new'), ignoreLease: true }))
    t.same(
      [decodeUtf8(defined(await subject.get('a'), 'a').value), (await subject.get('a'))?.lease],
      ['new', lease],
    )
    await settle(put('a', { ignoreValue: true }))
    t.same(
      [decodeUtf8(defined(await subject.get('a'), 'a').value), (await subject.get('a'))?.lease],
      ['new', undefined],
    )
    t.match(await subject.refusal(put('none', { ignoreValue: true })), { code: 'key-not-found' })
    t.match(await subject.refusal(put('none', { ignoreLease: true, value: encodeUtf8('x') })), {
      code: 'key-not-found',
    })
    t.match(await subject.refusal(put('a', { ignoreValue: true, value: encodeUtf8('x') })), {
      code: 'value-provided',
    })
    t.match(await subject.refusal(put('a', { ignoreLease: true, lease })), { code: 'lease-provided' })
    await settle(client.leaseRevoke(lease))
  })

  void test('every compare must hold', async (t, subject) => {
    const { client, settle } = subject.store
    await subject.put('a', '1')
    const version = (value: number): Compare => ({
      key: subject.key('a'),
      target: 'version',
      operator: '=',
      value,
    })
    const both = await settle(client.txn({ ...subject.putOf('b', '1'), compare: [version(1), version(2)] }))
    t.equal(both.succeeded, false)
    t.equal(await subject.get('b'), undefined)
  })

  void test('malformed and oversized requests fail with specific codes and write nothing', async (t, subject) => {
    const { client } = subject.store
    const put = (each: string): TxnOperation => ({
      type: 'put',
      key: subject.key(each),
      value: encodeUtf8('x'),
    })
    const many = Array.from({ length: 129 }, (_, i) => put(`k${i}`))
    const refused = async (success: readonly TxnOperation[], code: string | RegExp) =>
      t.match(await subject.refusal(client.txn({ compare: [], success, failure: [] })), {
        code,
      })
    await refused(many, 'too-many-operations')
    await refused([put('k1'), put('k1')], 'duplicate-key')
    await refused(
      [put('k1'), { type: 'delete', key: subject.key('k'), rangeEnd: subject.key('l') }],
      'duplicate-key',
    )
    const large: TxnOperation = { type: 'put', key: subject.key('k1'), value: new Uint8Array(1_700_000) }
    await refused([large], 'request-too-large')
    await refused([{ ...large, value: new Uint8Array(5_000_000) }], 'request-too-large')
    await refused([{ type: 'put', key: encodeUtf8(''), value: encodeUtf8('x') }], 'key-not-provided')
    await refused(
      [{ type: 'put', key: subject.key('k1'), value: encodeUtf8('x'), lease: '00000000000000ff' }],
      'lease-not-found',
    )
    t.same(await subject.list('k', 'l'), [])
    const most = many.slice(1)
    const done = await subject.store.settle(client.txn({ compare: [], success: most, failure: [] }))
    t.equal(done.results.filter((result: OperationResult) => result.type === 'put').length, 128)
  })

  void test('an aborted call rejects with the abort reason', async (t, subject) => {
    const { client } = subject.store
    const signal = AbortSignal.abort(new Error('given up'))
    t.match(await subject.failure(client.txn(subject.putOf('a', 'x'), { signal })), { message: 'given up' })
    t.match(await subject.failure(client.range({ key: subject.key('a') }, { signal })), {
      message: 'given up',
    })
    t.equal(await subject.get('a'), undefined)
  })
}
