/** `StoreClient` conformance for watches: each change once, in order, with revisions never split. */
import { defined } from '../../../lib/platform/assert.ts'
import type { TxnOperation } from '../store-client.ts'
import { encodeUtf8, conformanceTest, type CreateStore, decodeUtf8 } from './store-under-test.fixture.ts'

export function watchConformance(name: string, create: CreateStore): void {
  const test = conformanceTest(name, create)

  void test('a watch from an old revision receives history and then new events, with previous values', async (t, subject) => {
    const { client, settle } = subject.store
    const first = await subject.put('a', '1')
    await subject.put('a', '2')
    await subject.put('other', 'x')
    const range = { key: subject.key('a'), rangeEnd: subject.key('b') }
    const watch = client.watch({ ...range, startRevision: first, prevKv: true })
    const history = await subject.events(watch, 2)
    await subject.remove('a')
    await subject.put('aa', '3')
    const later = await subject.events(watch, 2)
    t.same(
      [...history.lines, ...later.lines],
      [`put a ${first}`, `put a ${first + 1}`, `delete a ${first + 3}`, `put aa ${first + 4}`],
    )
    const [created, changed] = history.batches.flatMap((batch) => batch.events)
    const [removed] = later.batches.flatMap((batch) => batch.events)
    t.same([created?.prevKv, created?.kv.version, created?.kv.createRevision], [undefined, 1, first])
    t.same([decodeUtf8(defined(changed?.prevKv, 'before').value), changed?.kv.version], ['1', 2])
    t.same([decodeUtf8(defined(removed?.prevKv, 'before').value), removed?.kv.value.length], ['2', 0])
    watch.cancel()
    t.equal(await settle(watch.read()), undefined)
    watch.cancel()
  })

  void test('a watch without prevKv omits previous values', async (t, subject) => {
    const first = await subject.put('a', '1')
    await subject.put('a', '2')
    const watch = subject.store.client.watch({ key: subject.key('a'), startRevision: first })
    const { batches } = await subject.events(watch, 2)
    for (const event of batches.flatMap((batch) => batch.events)) t.equal(event.prevKv, undefined)
    watch.cancel()
  })

  void test('a watch without a start revision receives later changes', async (t, subject) => {
    const { client, settle } = subject.store
    await subject.put('a', 'before')
    const watch = client.watch({ key: subject.key('a') })
    const reading = watch.read()
    let isReceived = false
    void reading.then(() => (isReceived = true))
    const revisions: number[] = []
    // The store decides where the watch starts. From that point on, it must deliver everything.
    while (!isReceived && revisions.length < 100) {
      revisions.push(await subject.put('a', `${revisions.length}`))
      await subject.pass(20)
    }
    const received = defined(await settle(reading), 'batch').events.map(({ kv }) => kv.modRevision)
    const start = revisions.indexOf(received[0] ?? 0)
    t.ok(start >= 0, 'it starts at a revision written by this test')
    const rest = revisions.length - start - received.length
    const { batches } = await subject.events(watch, rest)
    const all = [...received, ...batches.flatMap((batch) => batch.events.map(({ kv }) => kv.modRevision))]
    t.same(all, revisions.slice(start))
    watch.cancel()
  })

  void test('all events of one revision come in one batch, in the order of the transaction', async (t, subject) => {
    const { client, settle } = subject.store
    const watch = client.watch({
      key: subject.key(''),
      rangeEnd: subject.key('\x7f'),
      startRevision: await subject.put('first', '1'),
    })
    const names = Array.from({ length: 100 }, (_, i) => `k${String(99 - i).padStart(2, '0')}`)
    for (let round = 0; round < 5; round += 1) {
      const success = names.map(
        (each): TxnOperation => ({ type: 'put', key: subject.key(each), value: encodeUtf8(`${round}`) }),
      )
      await settle(client.txn({ compare: [], success, failure: [] }))
    }
    const { batches } = await subject.events(watch, 501)
    let last = 0
    for (const batch of batches) {
      const revisions = batch.events.map(({ kv }) => kv.modRevision)
      t.ok(
        revisions.every((revision) => revision > last),
        'no revision is split over batches',
      )
      last = revisions.at(-1) ?? last
      t.ok(batch.revision >= last)
    }
    const seen = batches.flatMap((batch) => batch.events.map(({ kv }) => subject.nameOf(kv)))
    t.same(seen.slice(1, 101), names)
    watch.cancel()
  })

  void test('a watch can filter out puts or deletes', async (t, subject) => {
    const { client } = subject.store
    const startRevision = await subject.put('a', '1')
    const watch = { key: subject.key('a'), rangeEnd: subject.key('c'), startRevision }
    const deletes = client.watch({ ...watch, noPut: true })
    const puts = client.watch({ ...watch, noDelete: true })
    await subject.remove('a')
    await subject.put('b', '1')
    await subject.remove('b')
    t.same((await subject.events(deletes, 2)).lines, [
      `delete a ${startRevision + 1}`,
      `delete b ${startRevision + 3}`,
    ])
    t.same((await subject.events(puts, 2)).lines, [`put a ${startRevision}`, `put b ${startRevision + 2}`])
    deletes.cancel()
    puts.cancel()
  })

  void test('a watch from a future revision delivers nothing before it', async (t, subject) => {
    const revision = await subject.put('a', '1')
    const watch = subject.store.client.watch({ key: subject.key('a'), startRevision: revision + 3 })
    for (let i = 2; i < 6; i += 1) await subject.put('a', `${i}`)
    t.same((await subject.events(watch, 2)).lines, [`put a ${revision + 3}`, `put a ${revision + 4}`])
    watch.cancel()
  })

  void test('a hundred watches on one client are independent', async (t, subject) => {
    const { client } = subject.store
    const startRevision = await subject.put('start', '1')
    const watches = Array.from({ length: 100 }, (_, i) => {
      const key = subject.key(`k${i}/`)
      return { i, watch: client.watch({ key, rangeEnd: subject.key(`k${i}0`), startRevision }) }
    })
    for (const { i, watch } of watches) if (i % 3 === 0) watch.cancel()
    const open = watches.filter(({ i }) => i % 3 !== 0)
    for (const { i } of watches) await subject.put(`k${i}/x`, `${i}`)
    for (const { i, watch } of open) {
      const { batches } = await subject.events(watch, 1)
      const values = batches.flatMap((batch) => batch.events.map(({ kv }) => decodeUtf8(kv.value)))
      t.same(values, [`${i}`])
    }
    for (const { watch } of open) watch.cancel()
  })

  void test('a multi-megabyte history is delivered completely', async (t, subject) => {
    const value = 'x'.repeat(1_000_000)
    const first = await subject.put('a0', value)
    for (let i = 1; i < 12; i += 1) await subject.put(`a${i}`, value)
    const watch = subject.store.client.watch({
      key: subject.key('a'),
      rangeEnd: subject.key('b'),
      startRevision: first,
      prevKv: true,
    })
    const { batches } = await subject.events(watch, 12)
    const lengths = batches.flatMap((batch) => batch.events.map(({ kv }) => kv.value.length))
    t.same(
      lengths,
      Array.from({ length: 12 }, () => 1_000_000),
    )
    watch.cancel()
  })

  void test('a slow reader misses no events', async (t, subject) => {
    const { client, settle } = subject.store
    const startRevision = await subject.put('a', '0')
    const watch = client.watch({ key: subject.key('a'), startRevision })
    for (let round = 0; round < 25; round += 1) {
      await settle(Promise.all(Array.from({ length: 100 }, () => client.txn(subject.putOf('a', 'x')))))
    }
    await subject.pass(500)
    const { batches } = await subject.events(watch, 2501)
    const versions = batches.flatMap((batch) => batch.events.map(({ kv }) => kv.version))
    t.same(
      versions,
      Array.from({ length: 2501 }, (_, i) => i + 1),
    )
    watch.cancel()
  })

  void test('progress never overtakes events, and is sent on request if the store supports it', async (t, subject) => {
    const { client, settle } = subject.store
    const startRevision = await subject.put('a', '0')
    const watch = client.watch({ key: subject.key('a'), startRevision, progressNotify: true })
    await subject.events(watch, 1)
    await subject.pass(500)
    let reached = 0
    let events = 0
    const writing = (async () => {
      for (let i = 0; i < 200; i += 1) {
        watch.requestProgress()
        await client.txn(subject.putOf('a', `${i}`))
      }
    })()
    const reading = (async () => {
      while (events < 200) {
        const batch = defined(await watch.read(), 'batch')
        for (const { kv } of batch.events)
          t.ok(kv.modRevision > reached, `event ${kv.modRevision} after ${reached}`)
        reached = Math.max(reached, batch.revision)
        events += batch.events.length
      }
    })()
    await settle(writing)
    await settle(reading)
    const elsewhere = await subject.put('elsewhere', '1')
    if (watch.requestProgress()) {
      while (reached < elsewhere) {
        const batch = defined(await settle(watch.read()), 'batch')
        t.same(batch.events, [])
        reached = batch.revision
      }
      t.ok(reached >= elsewhere)
    }
    watch.cancel()
  })
}
