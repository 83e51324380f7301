/** `StoreClient` conformance for leases, compaction, status and close. */
import { encodeUtf8, conformanceTest, type CreateStore } from './store-under-test.fixture.ts'

export function maintenanceConformance(name: string, create: CreateStore): void {
  const test = conformanceTest(name, create)

  void test('revoking a lease deletes its keys at one revision', async (t, subject) => {
    const { client, settle } = subject.store
    const lease = await settle(client.leaseGrant(60))
    t.match(lease, /^[0-9a-f]{16}$/)
    await settle(client.txn(subject.putOf('a', '1', { lease })))
    await settle(client.txn(subject.putOf('b', '1', { lease })))
    const kept = await subject.put('c', '1')
    t.equal((await subject.get('a'))?.lease, lease)
    const watch = client.watch({
      key: subject.key('a'),
      rangeEnd: subject.key('z'),
      startRevision: kept + 1,
    })
    await settle(client.leaseRevoke(lease))
    t.same(await subject.list('a', 'z'), ['c=1'])
    const { batches } = await subject.events(watch, 2)
    t.same(
      batches.filter((batch) => batch.events.length > 0).map((batch) => batch.events.length),
      [2],
    )
    watch.cancel()
    t.match(await subject.refusal(client.leaseRevoke(lease)), { code: 'lease-not-found' })
  })

  void test('a key put again without its lease outlives it', async (t, subject) => {
    const { client, settle } = subject.store
    const lease = await settle(client.leaseGrant(60))
    await settle(client.txn(subject.putOf('a', '1', { lease })))
    await subject.put('a', '2')
    t.equal((await subject.get('a'))?.lease, undefined)
    await settle(client.leaseRevoke(lease))
    t.same(await subject.list('a', 'b'), ['a=2'])
  })

  void test('leased keys are deleted when the lease expires, and not before', async (t, subject) => {
    const { client, settle, clock } = subject.store
    const ttlSeconds = 3
    const grantedAtMs = clock.monotonicMs()
    const lease = await settle(client.leaseGrant(ttlSeconds))
    await settle(client.txn(subject.putOf('a', '1', { lease })))
    const ageMs = () => clock.monotonicMs() - grantedAtMs
    while ((await subject.get('a')) !== undefined && ageMs() < 30_000) await subject.pass(250)
    t.ok(ageMs() >= ttlSeconds * 1000, `after ${ageMs()} ms`)
    t.ok(ageMs() < 15_000, `after ${ageMs()} ms`)
  })

  void test('history before a compaction is refused, the rest stays readable', async (t, subject) => {
    const { client, settle } = subject.store
    const first = await subject.put('a', '1')
    const second = await subject.put('a', '2')
    await subject.put('a', '3')
    await settle(client.compact(second))
    const old = client.range({ key: subject.key('a'), revision: first })
    t.match(await subject.refusal(old), { code: 'compacted' })
    t.same(await subject.list('a', 'b', second), ['a=2'])
    t.same(await subject.list('a', 'b'), ['a=3'])
    t.match(await subject.refusal(client.compact(second)), { code: 'compacted' })
    t.match(await subject.refusal(client.compact(second + 1_000_000)), { code: 'future-revision' })
  })

  void test('a watch on a compacted revision fails and reports the compact revision', async (t, subject) => {
    const { client, settle } = subject.store
    const first = await subject.put('a', '1')
    const second = await subject.put('a', '2')
    await settle(client.compact(second))
    const late = client.watch({ key: subject.key('a'), startRevision: first })
    t.match(await subject.refusal(late.read()), { code: 'compacted', revision: second })
    t.match(await subject.refusal(late.read()), { code: 'compacted' })
    const inTime = client.watch({ key: subject.key('a'), startRevision: second })
    t.same((await subject.events(inTime, 1)).lines, [`put a ${second}`])
    inTime.cancel()
  })

  void test('status has an entry per endpoint, and all agree on the leader', async (t, subject) => {
    const { client, settle, members } = subject.store
    const revision = await subject.put('a', '1')
    const all = await settle(client.status())
    t.equal(all.length, members)
    t.equal(new Set(all.map(({ endpoint }) => endpoint)).size, members)
    t.same(
      all.filter(({ error }) => error !== undefined),
      [],
    )
    const leaders = all.filter(({ status }) => status?.role === 'leader')
    t.equal(leaders.length, 1)
    t.same([...new Set(all.map(({ status }) => status?.leaderId))], [leaders[0]?.status?.id])
    t.ok((leaders[0]?.status?.revision ?? 0) >= revision)
    t.ok(all.every(({ status }) => (status?.dbSizeBytes ?? 0) > 0))
    t.ok(all.every(({ status }) => /^\d+\.\d+/.test(status?.version ?? '')))
  })

  void test('a closed client refuses every call, ends its watches, and may be closed again', async (t, subject) => {
    const client = subject.store.connect()
    const { settle } = subject.store
    const watch = client.watch({ key: subject.key('a'), rangeEnd: subject.key('b') })
    const reading = watch.read()
    await settle(client.txn(subject.putOf('z', '1')))
    await settle(client.close())
    t.equal(await settle(reading), undefined)
    for (const call of [
      () => client.range({ key: encodeUtf8('a') }),
      () => client.txn(subject.putOf('a', 'x')),
      () => client.leaseGrant(10),
      () => client.compact(1),
      () => client.watch({ key: encodeUtf8('a') }).read(),
    ])
      t.match(await subject.refusal(call()), { code: 'closed' })
    await settle(client.close())
  })
}
