/** `StoreClient` conformance for ranges. */
import { defined } from '../../../lib/platform/assert.ts'
import type { RangeRequest, RangeSort } from '../store-client.ts'
import { encodeUtf8, conformanceTest, type CreateStore, decodeUtf8 } from './store-under-test.fixture.ts'

export function rangeConformance(name: string, create: CreateStore): void {
  const test = conformanceTest(name, create)

  void test('a key is read back with its value, revisions and version', async (t, subject) => {
    const created = await subject.put('a', '1')
    const changed = await subject.put('a', '2')
    t.equal(changed, created + 1, 'each write takes the next revision')
    const found = await subject.store.settle(subject.store.client.range({ key: subject.key('a') }))
    t.same([found.count, found.more, found.kvs.length], [1, false, 1])
    t.ok(found.revision >= changed)
    const kv = defined(found.kvs[0], 'the key')
    t.same(
      [decodeUtf8(kv.key), decodeUtf8(kv.value), kv.createRevision, kv.modRevision, kv.version, kv.lease],
      [`${subject.store.prefix}a`, '2', created, changed, 2, undefined],
    )
    t.equal(await subject.get('b'), undefined)
  })

  void test('values are arbitrary bytes and may be empty', async (t, subject) => {
    const all = Uint8Array.from({ length: 256 }, (_, byte) => byte)
    const key = Uint8Array.of(...subject.key('k'), 0, 0xff, 0x80)
    const put = (value: Uint8Array) => ({
      compare: [],
      success: [{ type: 'put' as const, key, value }],
      failure: [],
    })
    for (const value of [all, new Uint8Array()]) {
      await subject.store.settle(subject.store.client.txn(put(value)))
      const { kvs } = await subject.store.settle(subject.store.client.range({ key }))
      t.same([...defined(kvs[0], 'the key').value], [...value])
      t.same([...defined(kvs[0], 'the key').key], [...key])
    }
  })

  void test('a range is half-open and ordered by key, and its count ignores the limit', async (t, subject) => {
    for (const each of ['c', 'a', 'd', 'b']) await subject.put(each, each)
    t.same(await subject.list('a', 'd'), ['a=a', 'b=b', 'c=c'])
    const range = { key: subject.key('a'), rangeEnd: subject.key('e') }
    const page = await subject.store.settle(subject.store.client.range({ ...range, limit: 2 }))
    t.same([page.kvs.map((kv) => subject.nameOf(kv)), page.more, page.count], [['a', 'b'], true, 4])
    const exact = await subject.store.settle(subject.store.client.range({ ...range, limit: 4 }))
    t.same([exact.kvs.length, exact.more, exact.count], [4, false, 4])
    const empty = await subject.store.settle(
      subject.store.client.range({ key: subject.key('x'), rangeEnd: subject.key('y') }),
    )
    t.same([empty.kvs, empty.more, empty.count], [[], false, 0])
  })

  void test('keysOnly leaves values out, countOnly leaves keys out', async (t, subject) => {
    await subject.put('a', 'value')
    await subject.put('b', 'value')
    const range = { key: subject.key('a'), rangeEnd: subject.key('c') }
    const keys = await subject.store.settle(subject.store.client.range({ ...range, keysOnly: true }))
    t.same(
      keys.kvs.map((kv) => [subject.nameOf(kv), kv.value.length, kv.version]),
      [
        ['a', 0, 1],
        ['b', 0, 1],
      ],
    )
    const count = await subject.store.settle(subject.store.client.range({ ...range, countOnly: true }))
    t.same([count.kvs, count.count, count.more], [[], 2, false])
  })

  void test('an end of \\0 means all keys from there on', async (t, subject) => {
    await subject.put('a', '1')
    await subject.put('b', '2')
    const found = await subject.store.settle(
      subject.store.client.range({ key: subject.key('a'), rangeEnd: Uint8Array.of(0), limit: 2 }),
    )
    t.same(
      found.kvs.map((kv) => subject.nameOf(kv)),
      ['a', 'b'],
    )
  })

  void test('a historical read returns the old data and the current revision', async (t, subject) => {
    const first = await subject.put('a', '1')
    await subject.put('a', '2')
    const last = await subject.remove('a')
    t.same(await subject.list('a', 'b', first), ['a=1'])
    t.same(await subject.list('a', 'b', first + 1), ['a=2'])
    t.same(await subject.list('a', 'b', last), [])
    const old = await subject.store.settle(
      subject.store.client.range({ key: subject.key('a'), revision: first }),
    )
    t.ok(old.revision >= last)
  })

  void test('a revision that does not exist yet is refused', async (t, subject) => {
    const revision = await subject.put('a', '1')
    const pending = subject.store.client.range({ key: subject.key('a'), revision: revision + 1_000_000 })
    t.match(await subject.refusal(pending), { code: 'future-revision' })
  })

  void test('a completed write is visible to every client', async (t, subject) => {
    const other = subject.store.connect()
    for (let i = 0; i < 20; i += 1) {
      await subject.put('a', `${i}`)
      const { kvs } = await subject.store.settle(other.range({ key: subject.key('a') }))
      t.equal(decodeUtf8(defined(kvs[0], 'the key').value), `${i}`)
    }
    const serializable = { key: subject.key('a'), serializable: true }
    t.equal((await subject.store.settle(other.range(serializable))).kvs.length, 1)
    await subject.store.settle(other.close())
  })

  void test('a multi-megabyte list is complete and consistent despite concurrent writes', async (t, subject) => {
    const value = 'x'.repeat(60_000)
    const names = Array.from({ length: 100 }, (_, i) => `k${String(i).padStart(3, '0')}`)
    await subject.store.settle(
      Promise.all(names.map((each) => subject.store.client.txn(subject.putOf(each, value)))),
    )
    const range = { key: subject.key('k'), rangeEnd: subject.key('l') }
    const listing = subject.store.client.range(range)
    const changing = names.map((each) => subject.store.client.txn(subject.putOf(`${each}-new`, 'new')))
    const found = await subject.store.settle(listing)
    await subject.store.settle(Promise.all(changing))
    t.equal(found.kvs.length, found.count)
    t.equal(new Set(found.kvs.map((kv) => subject.nameOf(kv))).size, found.count)
    t.ok(found.kvs.every((kv) => kv.modRevision <= found.revision))
    const some = await subject.store.settle(subject.store.client.range({ ...range, limit: 150 }))
    t.same([some.kvs.length, some.more, some.count], [150, true, 200])
  })

  void test('a range is sorted before the limit is applied', async (t, subject) => {
    const { client, settle } = subject.store
    for (const [each, value] of [
      ['a', '3'],
      ['b', '1'],
      ['c', '2'],
      ['b', '4'],
      ['a', '0'],
      ['a', '5'],
    ] as const)
      await subject.put(each, value)
    const range = { key: subject.key('a'), rangeEnd: subject.key('d') }
    const sorted = async (target: RangeSort['target'], order: RangeSort['order'], limit = 0) => {
      const { kvs } = await settle(client.range({ ...range, sort: { target, order }, limit }))
      return kvs.map((kv) => subject.nameOf(kv)).join('')
    }
    t.equal(await sorted('key', 'descend'), 'cba')
    t.equal(await sorted('version', 'ascend'), 'cba')
    t.equal(await sorted('create', 'descend'), 'cba')
    t.equal(await sorted('mod', 'ascend'), 'cba')
    t.equal(await sorted('value', 'ascend'), 'cba')
    t.equal(await sorted('value', 'descend', 1), 'a')
    t.equal(await sorted('mod', 'descend', 2), 'ab')
  })

  void test('revision filters exclude keys but do not affect the count', async (t, subject) => {
    const { client, settle } = subject.store
    const first = await subject.put('a', '1')
    const second = await subject.put('b', '1')
    const third = await subject.put('a', '2')
    const range = { key: subject.key('a'), rangeEnd: subject.key('c') }
    const found = async (bounds: Partial<RangeRequest>) => {
      const { kvs, count } = await settle(client.range({ ...range, ...bounds }))
      return `${kvs.map((kv) => subject.nameOf(kv)).join('')} ${count}`
    }
    t.equal(await found({ minModRevision: third }), 'a 2')
    t.equal(await found({ maxModRevision: second }), 'b 2')
    t.equal(await found({ minCreateRevision: second }), 'b 2')
    t.equal(await found({ maxCreateRevision: first }), 'a 2')
    t.equal(await found({ minModRevision: third + 1 }), ' 2')
  })

  void test('a key must be given', async (t, subject) => {
    const error = await subject.refusal(subject.store.client.range({ key: encodeUtf8('') }))
    t.match(error, { code: 'key-not-provided' })
  })
}
