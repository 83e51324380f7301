/**
 * What the apiserver's storage must do on every store: Skedia's own by the native protocol, an etcd, and the
 * store in memory of this room's tests.
 */
import t, { type Test } from 'tap'
import type { Clock } from '../../platform/clock.ts'
import { prefixEnd, type StoreClient, StoreError } from '../../store/client/store-client.ts'
import { compactOnce, compactRevKey } from './compactor.ts'
import { EventLeases } from './event-leases.ts'
import { keyBytes } from './keys.ts'
import { LossyStore } from './lossy-store.fixture.ts'
import { ObjectStorage, OutcomeUnknown } from './object-storage.ts'
import { RevisionReader } from './revision-reader.ts'

/** One store; it may hold other keys, and others may write to it, but not below `prefix`. */
export interface StorageUnderTest {
  readonly client: StoreClient
  readonly clock: Clock
  /** Ends with a slash. */
  readonly prefix: string
  /** Lets the world go on until the promise settles. */
  readonly settle: <T>(promise: Promise<T>) => Promise<T>
  readonly close: () => Promise<void>
}

export type CreateStorage = (claim: string) => Promise<StorageUnderTest>

interface World {
  readonly store: LossyStore
  readonly storage: ObjectStorage
  readonly key: string
  readonly under: StorageUnderTest
}

const bytes = keyBytes
const decoder = new TextDecoder()

/** Declares the tests; `create` is called once for each. */
export function storageConformance(name: string, create: CreateStorage): void {
  const test = (claim: string, run: (t: Test, world: World) => Promise<void>) =>
    t.test(`${name}: ${claim}`, async (t) => {
      const under = await create(claim)
      const store = new LossyStore(under.client)
      const storage = new ObjectStorage(under.clock, store, under.prefix)
      await under.settle(run(t, { store, storage, key: `${under.prefix}a`, under }))
      await under.close()
    })
  objects(test)
  lostAnswers(test)
  fencedCreates(test)
  upkeep(test)
}

type Declare = (claim: string, run: (t: Test, world: World) => Promise<void>) => unknown

function objects(test: Declare): void {
  test('an object is created once, updated from the revision that was read, and deleted from it', async (t, world) => {
    const { storage, key } = world
    const created = await storage.put(key, bytes('1'), 0)
    if (created.outcome !== 'written') throw new Error('it was there')
    const again = await storage.put(key, bytes('2'), 0)
    t.equal(again.outcome === 'stale' && again.found?.revision, created.object.revision)
    const updated = await storage.put(key, bytes('2'), created.object.revision)
    if (updated.outcome !== 'written') throw new Error('it was changed')
    const late = await storage.put(key, bytes('3'), created.object.revision)
    t.equal(late.outcome === 'stale' && decoder.decode(late.found?.value), '2')
    t.equal((await storage.get(key))?.revision, updated.object.revision)
    t.equal((await storage.delete(key, created.object.revision)).outcome, 'stale')
    t.equal((await storage.delete(key, updated.object.revision)).outcome, 'deleted')
    t.equal(await storage.get(key), undefined)
  })

  test('a list is read in pages of one revision, whatever is written meanwhile', async (t, {
    store,
    storage,
    under,
  }) => {
    const { prefix } = under
    const names = Array.from({ length: 25 }, (_, i) => `o${String(i).padStart(2, '0')}`)
    for (const each of names) await store.put(`${prefix}${each}`, 'old')
    const seen: string[] = []
    let start = ''
    let revision: number | undefined
    for (;;) {
      const page = await storage.list({ prefix, start, limit: 10, revision })
      revision ??= page.revision
      seen.push(...page.objects.map((each) => each.key.slice(prefix.length)))
      if (!page.more) break
      start = `${seen.at(-1)}\0`
      await store.put(`${prefix}o24a`, 'new')
      await store.remove(`${prefix}o20`)
    }
    t.same(seen, names)
    t.equal((await storage.list({ prefix, limit: 1 })).count, 25)
  })

  test('two who write the same object: one wins, the other is told what is there', async (t, {
    storage,
    key,
  }) => {
    const both = await Promise.all([storage.put(key, bytes('x'), 0), storage.put(key, bytes('y'), 0)])
    t.same(both.map(({ outcome }) => outcome).toSorted(), ['stale', 'written'])
  })
}

function fencedCreates(test: Declare): void {
  test('a create that is sent again does not bring back what was deleted meanwhile', async (t, world) => {
    const { store, storage, key } = world
    store.faults.push('lose-after')
    beforeSecondTxn(store, () => store.remove(key))
    await t.rejects(storage.put(key, bytes('x'), 0), OutcomeUnknown)
    t.equal(await storage.get(key), undefined)
  })

  test('the fences of an earlier process keep nobody from creating', async (t, world) => {
    const { store, storage, key, under } = world
    await new ObjectStorage(under.clock, store, under.prefix).put(`${key}-earlier`, bytes('x'), 0)
    t.equal((await storage.put(key, bytes('x'), 0)).outcome, 'written')
  })
}

function lostAnswers(test: Declare): void {
  test('a create whose answer was lost after it happened is reported as written, once', async (t, world) => {
    const { store, storage, key } = world
    store.faults.push('lose-after')
    const result = await storage.put(key, bytes('{"uid":1}'), 0)
    t.equal(result.outcome, 'written')
    t.equal(store.txnCount, 2)
    const found = await storage.get(key)
    t.equal(result.outcome === 'written' && result.object.revision, found?.revision)
  })

  test('a write whose answer was lost before it happened is sent again', async (t, {
    store,
    storage,
    key,
  }) => {
    store.faults.push('lose-before', 'lose-before')
    const result = await storage.put(key, bytes('x'), 0)
    t.equal(result.outcome, 'written')
    t.equal(store.txnCount, 3)
  })

  test('an update that happened and was overwritten since is still reported as written', async (t, world) => {
    const { store, storage, key } = world
    const first = await store.put(key, 'v1')
    store.faults.push('lose-after')
    beforeSecondTxn(store, () => store.put(key, 'v3 by another'))
    const result = await storage.put(key, bytes('v2'), first)
    t.equal(result.outcome, 'written')
    t.equal(result.outcome === 'written' && decoder.decode(result.object.value), 'v2')
  })

  test('an update that did not happen and lost against another is stale', async (t, {
    store,
    storage,
    key,
  }) => {
    const first = await store.put(key, 'v1')
    store.faults.push('lose-before')
    beforeSecondTxn(store, () => store.put(key, 'by another'))
    const result = await storage.put(key, bytes('v2'), first)
    t.equal(result.outcome, 'stale')
  })

  test('when the key was deleted and made anew meanwhile nobody can tell', async (t, {
    store,
    storage,
    key,
  }) => {
    store.faults.push('lose-before')
    beforeSecondTxn(store, () => store.put(key, 'by another'))
    await t.rejects(storage.put(key, bytes('mine'), 0), OutcomeUnknown)
  })

  test('when history is compacted nobody can tell', async (t, { store, storage, key }) => {
    const first = await store.put(key, 'v1')
    store.faults.push('lose-before')
    beforeSecondTxn(store, async () => {
      await store.put(key, 'v2')
      await store.compact(await store.put(key, 'v3'))
    })
    await t.rejects(storage.put(key, bytes('mine'), first), OutcomeUnknown)
  })

  test('a deletion whose answer was lost is done when the key is gone', async (t, {
    store,
    storage,
    key,
  }) => {
    const first = await store.put(key, 'v1')
    store.faults.push('lose-after')
    t.equal((await storage.delete(key, first)).outcome, 'deleted')
  })

  test('an error that is certain is passed on, and after an unknown one it is unknown', async (t, world) => {
    const { store, storage, key } = world
    store.faults.push('no-leader')
    await t.rejects(storage.put(key, bytes('x'), 0), StoreError)
    store.faults.push('lose-before', 'no-leader')
    await t.rejects(storage.put(key, bytes('x'), 0), OutcomeUnknown)
  })
}

/** While the first try of a write is lost, `run` happens before its second. */
function beforeSecondTxn(store: LossyStore, run: () => Promise<unknown>): void {
  let calls = 0
  store.beforeTxn = async () => {
    calls += 1
    if (calls === 2) await run()
  }
}

function upkeep(test: Declare): void {
  test('of two compactors that run at once one compacts, to the revision of the round before', async (t, world) => {
    const { store, key } = world
    await store.remove(compactRevKey)
    await store.put(key, '1')
    let first = await compactOnce(store, { version: 0, revision: 0 })
    let second = await compactOnce(store, { version: 0, revision: 0 })
    t.same([first.version, second.version], [1, 1])
    const before = first.revision
    for (let i = 0; i < 5; i += 1) await store.put(key, `${i}`)
    first = await compactOnce(store, first)
    second = await compactOnce(store, second)
    t.equal(second.version, first.version)
    const all = { key: keyBytes('/'), rangeEnd: prefixEnd(keyBytes('/')), limit: 1 }
    await t.rejects(store.range({ ...all, revision: before - 1 }), { code: 'compacted' })
    await t.resolves(store.range({ ...all, revision: before }))
  })

  test('one lease is shared for a minute or a thousand objects, and holds them', async (t, {
    store,
    storage,
    key,
  }) => {
    let now = 0
    const leases = new EventLeases({ monotonicMs: () => now }, store)
    const first = await leases.leaseFor(3600)
    t.equal((await storage.put(key, bytes('event'), 0, first)).outcome, 'written')
    t.equal(await leases.leaseFor(3600), first)
    t.not(await leases.leaseFor(60), first)
    now = 181_000
    const second = await leases.leaseFor(3600)
    t.not(second, first)
    for (let i = 0; i < 999; i += 1) await leases.leaseFor(3600)
    t.not(await leases.leaseFor(3600), second)
  })

  test('a shared revision read starts after every caller that it answers', async (t, { store, key }) => {
    const reader = new RevisionReader(store)
    const before = reader.current()
    const revision = await store.put(key, '1')
    const after = await reader.current()
    t.ok(after >= revision)
    t.ok((await before) <= after)
  })
}
