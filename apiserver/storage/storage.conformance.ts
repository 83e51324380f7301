/** Storage conformance tests, run against Skedia's store (native protocol), etcd and the in-memory store. */
import t, { type Test } from 'tap'
import { withTermRecord } from '../../lib/api/coordination/leader-term.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { prefixEnd, type StoreClient, StoreError } from '../../store/client/store-client.ts'
import { compactOnce, compactRevKey } from './compactor.ts'
import { EventLeases } from './event-leases.ts'
import { keyBytes } from './keys.ts'
import { LossyStore } from './lossy-store.fixture.ts'
import { ObjectStorage, OutcomeUnknown } from './object-storage.ts'
import { RevisionReader } from './revision-reader.ts'
import type { StoredObject } from './stored-object.ts'

/** The store can be shared, but the test needs exclusive use of `prefix`. */
export interface StorageUnderTest {
  readonly client: StoreClient
  readonly clock: Clock
  /** Ends with a slash. */
  readonly prefix: string
  /** Waits for a promise, advancing the simulation if there is one. */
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

/** Registers the tests. `create` is called once per test. */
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
  lostResponses(test)
  fencedCreates(test)
  terms(test)
  parents(test)
  maintenance(test)
}

type Declare = (claim: string, run: (t: Test, world: World) => Promise<void>) => unknown

function objects(test: Declare): void {
  test('create, update and delete check the expected revision', async (t, world) => {
    const { storage, key } = world
    const created = await storage.put(key, bytes('1'), 0)
    if (created.outcome !== 'written') throw new Error('already exists')
    const again = await storage.put(key, bytes('2'), 0)
    t.equal(again.outcome === 'stale' && again.found?.revision, created.object.revision)
    const updated = await storage.put(key, bytes('2'), created.object.revision)
    if (updated.outcome !== 'written') throw new Error('stale revision')
    const late = await storage.put(key, bytes('3'), created.object.revision)
    t.equal(late.outcome === 'stale' && decoder.decode(late.found?.value), '2')
    t.equal((await storage.get(key))?.revision, updated.object.revision)
    t.equal((await storage.delete(key, created.object.revision)).outcome, 'stale')
    t.equal((await storage.delete(key, updated.object.revision)).outcome, 'deleted')
    t.equal(await storage.get(key), undefined)
  })

  test('all pages of a list have the same revision despite concurrent writes', async (t, {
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

  test('one of two concurrent writers wins, and the other gets the current object', async (t, {
    storage,
    key,
  }) => {
    const both = await Promise.all([storage.put(key, bytes('x'), 0), storage.put(key, bytes('y'), 0)])
    t.same(both.map(({ outcome }) => outcome).toSorted(), ['stale', 'written'])
  })
}

function fencedCreates(test: Declare): void {
  test('a create that was refused cannot take effect later', async (t, { store, storage, key }) => {
    await store.put(key, 'theirs')
    store.faults.push('lose-before')
    t.equal((await storage.put(key, bytes('mine'), 0)).outcome, 'stale')
    await store.remove(key)
    await store.deliverLate?.()
    t.equal(await storage.get(key), undefined)
  })

  test('a delayed create that arrives just before its refusal is reported as written', async (t, world) => {
    const { store, storage, key } = world
    await store.put(key, 'theirs')
    store.faults.push('lose-before')
    store.beforeTxn = async () => {
      if (store.txnCount !== 3) return
      await store.remove(key)
      await store.deliverLate?.()
    }
    const result = await storage.put(key, bytes('mine'), 0)
    t.match(result, { outcome: 'written', object: { revision: (await storage.get(key))?.revision } })
  })

  test('a retried create does not resurrect a deleted object', async (t, world) => {
    const { store, storage, key } = world
    store.faults.push('lose-after')
    beforeSecondTxn(store, () => store.remove(key))
    t.equal((await storage.put(key, bytes('x'), 0)).outcome, 'written')
    t.equal(await storage.get(key), undefined)
  })

  test('fences left by an earlier process do not block creates', async (t, world) => {
    const { store, storage, key, under } = world
    await new ObjectStorage(under.clock, store, under.prefix).put(`${key}-earlier`, bytes('x'), 0)
    t.equal((await storage.put(key, bytes('x'), 0)).outcome, 'written')
    t.equal((await storage.get(key))?.key, key)
  })
}

function lostResponses(test: Declare): void {
  test('a create whose response was lost succeeds and is applied once', async (t, world) => {
    const { store, storage, key } = world
    store.faults.push('lose-after')
    const result = await storage.put(key, bytes('{"uid":1}'), 0)
    t.equal(result.outcome, 'written')
    t.equal(store.txnCount, 2)
    const found = await storage.get(key)
    t.equal(result.outcome === 'written' && result.object.revision, found?.revision)
  })

  test('a write whose request was lost is resent', async (t, { store, storage, key }) => {
    store.faults.push('lose-before', 'lose-before')
    const result = await storage.put(key, bytes('x'), 0)
    t.equal(result.outcome, 'written')
    t.equal(store.txnCount, 3)
  })

  test('an update that was applied and then overwritten is reported as written', async (t, world) => {
    const { store, storage, key } = world
    const first = await store.put(key, 'v1')
    store.faults.push('lose-after')
    beforeSecondTxn(store, () => store.put(key, 'v3 by another'))
    const result = await storage.put(key, bytes('v2'), first)
    t.equal(result.outcome, 'written')
    t.equal(result.outcome === 'written' && decoder.decode(result.object.value), 'v2')
  })

  test('a lost update that conflicts on retry is reported as stale', async (t, { store, storage, key }) => {
    const first = await store.put(key, 'v1')
    store.faults.push('lose-before')
    beforeSecondTxn(store, () => store.put(key, 'by another'))
    const result = await storage.put(key, bytes('v2'), first)
    t.equal(result.outcome, 'stale')
  })

  test('a lost write is not mistaken for the identical write of another client', async (t, world) => {
    const { store, storage, key } = world
    const first = await store.put(key, 'count: 1')
    store.faults.push('lose-before')
    beforeSecondTxn(store, () => store.put(key, 'count: 2'))
    t.equal((await storage.put(key, bytes('count: 2'), first)).outcome, 'stale')
  })

  test('the outcome is known although the history was compacted', async (t, { store, storage, key }) => {
    const first = await store.put(key, 'v1')
    store.faults.push('lose-after')
    let second = 0
    beforeSecondTxn(store, async () => {
      second = (await storage.get(key))?.revision ?? 0
      await store.compact(await store.put(key, 'v3'))
    })
    t.match(await storage.put(key, bytes('v2'), first), { outcome: 'written', object: { revision: second } })
  })

  test('the outcome is unknown if a process with the same name has used the fence', async (t, world) => {
    const { store, storage, key, under } = world
    const twin = new ObjectStorage({ ...under.clock, wallMs: () => 1 }, store, under.prefix)
    store.faults.push('lose-after')
    beforeSecondTxn(store, () => twin.put(`${key}-twin`, bytes('x'), 0))
    await t.rejects(storage.put(key, bytes('mine'), 0), OutcomeUnknown)
  })

  test('a delete whose response was lost succeeds if the key was created again', async (t, world) => {
    const { store, storage, key } = world
    const first = await store.put(key, 'first')
    store.faults.push('lose-after')
    store.beforeTxn = async () => {
      if (store.faults.length === 0) await store.put(key, 'successor')
    }
    t.equal((await storage.delete(key, first)).outcome, 'deleted')
  })

  test('a delete whose response was lost succeeds if the key is gone', async (t, { store, storage, key }) => {
    const first = await store.put(key, 'v1')
    store.faults.push('lose-after')
    t.equal((await storage.delete(key, first)).outcome, 'deleted')
  })

  test('a definite error is propagated, unless an earlier attempt had an unknown outcome', async (t, world) => {
    const { store, storage, key } = world
    store.faults.push('no-leader')
    await t.rejects(storage.put(key, bytes('x'), 0), StoreError)
    store.faults.push('lose-before', 'no-leader')
    await t.rejects(storage.put(key, bytes('x'), 0), OutcomeUnknown)
  })
}

/** Calls `run` between a write's first and second attempts. */
function beforeSecondTxn(store: LossyStore, run: () => Promise<unknown>): void {
  let calls = 0
  store.beforeTxn = async () => {
    calls += 1
    if (calls === 2) await run()
  }
}

function terms(test: Declare): void {
  test("a leader's write survives renewals of its Lease, but not the end of its term", async (t, world) => {
    const { store, storage, key } = world
    const term = { namespace: 'test', leaseName: 'terms', id: 'first' }
    const hold = (id: string) => {
      const lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name: 'terms' } }
      return store.put('/registry/leases/test/terms', JSON.stringify(withTermRecord(lease, { id })))
    }
    const revision = async () => (await storage.get(key))?.revision ?? 0
    for (const value of ['1', '2']) {
      await hold('first')
      t.equal((await storage.put(key, bytes(value), await revision(), { term })).outcome, 'written')
    }
    t.equal((await storage.put(key, bytes('3'), 0, { term })).outcome, 'stale')
    await hold('second')
    await t.rejects(storage.put(key, bytes('4'), await revision(), { term }), { code: 'E_TERM_ENDED' })
    await t.rejects(storage.delete(key, await revision(), term), { code: 'E_TERM_ENDED' })
    t.equal(decoder.decode((await storage.get(key))?.value), '2')
  })
}

/** Creates a namespace, and returns the parents of a write that has seen it. */
async function inNamespace({ store, storage }: World, name: string) {
  const namespace = `/registry/namespaces/${name}`
  const parents = storage.parents()
  const refusalBy = (current: StoredObject | undefined) =>
    current && decoder.decode(current.value) !== 'terminating' ? undefined : new Error('refused')
  parents.add({
    key: namespace,
    revision: await store.put(namespace, 'active'),
    isConfirmed: true,
    refusalBy,
  })
  const terminate = async (other: ObjectStorage) => {
    const revision = (await other.get(namespace))?.revision ?? 0
    await other.put(namespace, bytes('terminating'), revision, { beginsDeletion: true })
  }
  return { namespace, parents, terminate }
}

function parents(test: Declare): void {
  const otherOf = ({ under }: World) => new ObjectStorage(under.clock, under.client, `${under.prefix}other`)
  test('a create succeeds although its parent changes before every transaction', async (t, world) => {
    const { store, storage, key } = world
    const { namespace, parents } = await inNamespace(world, 'busy')
    store.beforeTxn = async () => {
      await store.put(namespace, 'active')
    }
    t.equal((await storage.put(key, bytes('x'), 0, { parents })).outcome, 'written')
    t.equal(store.txnCount, 2)
  })
  for (const txn of [1, 2])
    for (const change of ['terminating', 'removed', 'replaced'])
      test(`a create is refused if its parent is ${change} just before transaction ${txn}`, async (t, world) => {
        const { store, storage, key } = world
        const { namespace, parents, terminate } = await inNamespace(world, `${change}-${txn}`)
        store.beforeTxn = async () => {
          if (store.txnCount < txn) await store.put(namespace, 'active')
          else if (change === 'terminating') await terminate(otherOf(world))
          else await store.remove(namespace)
          if (store.txnCount === txn && change === 'replaced') await store.put(namespace, 'active')
        }
        await t.rejects(storage.put(key, bytes('x'), 0, { parents }), { message: 'refused' })
        t.equal(await storage.get(key), undefined)
      })
  for (const fault of ['lose-before', 'lose-after'] as const)
    test(`a parent that terminates after a ${fault} refuses only a create that was not applied`, async (t, world) => {
      const { store, storage, key } = world
      const { parents, terminate } = await inNamespace(world, fault)
      store.faults.push(fault)
      store.beforeTxn = async () => (store.txnCount === 2 ? terminate(otherOf(world)) : undefined)
      const outcome = await storage.put(key, bytes('x'), 0, { parents }).then(
        (result) => result.outcome,
        (error: unknown) => messageOf(error),
      )
      await store.deliverLate?.()
      const expected = fault === 'lose-after' ? ['written', true] : ['refused', false]
      t.same([outcome, (await storage.get(key)) !== undefined], expected)
    })
}

function maintenance(test: Declare): void {
  test('only one of two concurrent compactors compacts, to the revision of the previous round', async (t, world) => {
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

  test('a lease is reused for one minute or a thousand objects', async (t, { store, storage, key }) => {
    let now = 0
    const leases = new EventLeases({ monotonicMs: () => now }, store)
    const first = await leases.leaseFor(3600)
    t.equal((await storage.put(key, bytes('event'), 0, { lease: first })).outcome, 'written')
    t.equal(await leases.leaseFor(3600), first)
    t.not(await leases.leaseFor(60), first)
    now = 181_000
    const second = await leases.leaseFor(3600)
    t.not(second, first)
    for (let i = 0; i < 999; i += 1) await leases.leaseFor(3600)
    t.not(await leases.leaseFor(3600), second)
  })

  test('a batched revision read starts after all of its callers arrived', async (t, { store, key }) => {
    const reader = new RevisionReader(store)
    const before = reader.current()
    const revision = await store.put(key, '1')
    const after = await reader.current()
    t.ok(after >= revision)
    t.ok((await before) <= after)
  })
}
