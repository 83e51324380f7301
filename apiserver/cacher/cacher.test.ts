import * as fc from 'fast-check'
import t from 'tap'
import { encode, jsonMediaType, protobufMediaType } from '../../lib/api/meta/codec.ts'
import { silentLog } from '../../lib/platform/log.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import type { KeyValue } from '../../store/client/store-client.ts'
import { MemoryStore } from '../memory-store.fixture.ts'
import { fromStore, StoredObject } from '../storage/stored-object.ts'
import { Cacher, decodedObjectsMax, objectsPerIteration, RevisionTooOld, type WatchStart } from './cacher.ts'
import type { RingLimits } from './event-ring.ts'
import { storedPodNodeName } from './node-index.ts'
import { SortedMap } from './sorted-map.ts'
import { defaultCacheLimits } from './cache-limits.ts'
import { queuedEventsMax, type WatchItem } from './watcher.ts'

const prefix = '/registry/pods/'
const everything = () => true

function startOf(options: Partial<WatchStart> = {}): WatchStart {
  return {
    prefix,
    matches: everything,
    withInitial: false,
    withInitialEnd: false,
    afterRevision: undefined,
    wantsBookmarks: false,
    ...options,
  }
}

function pod(name: string, color: string): string {
  return `{"apiVersion":"v1","kind":"Pod","metadata":{"name":"${name}","labels":{"color":"${color}"}}}`
}

function isRed(object: StoredObject): boolean {
  return object.object().metadata.labels?.['color'] === 'red'
}

async function running(store: MemoryStore, ringLimits?: Partial<RingLimits>) {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'a1', machine: world.machine('a1') })
  const cacher = new Cacher({
    clock: platform.clock,
    log: silentLog,
    store,
    prefix,
    limits: { ...defaultCacheLimits, ring: { ...defaultCacheLimits.ring, ...ringLimits } },
  })
  const tasks = new TaskGroup((error) => {
    throw error
  })
  tasks.run('cacher', (signal) => cacher.run(signal))
  const settle = async () => {
    for (let i = 0; i < 20; i += 1) await Promise.resolve()
    await world.run(1)
  }
  const waited = cacher.waitFor(0, 1000)
  await settle()
  await waited
  const stop = async () => {
    const closed = tasks.close()
    await world.run(1000)
    await closed
  }
  return { cacher, settle, world, stop }
}

async function drain(read: () => Promise<readonly WatchItem[] | undefined>, count: number) {
  const items: WatchItem[] = []
  while (items.length < count) {
    const batch = await read()
    if (!batch) break
    items.push(...batch)
  }
  return items
}

const textOf = (item: WatchItem): string =>
  item.kind === 'bookmark'
    ? `bookmark ${item.revision}`
    : `${item.type} ${item.object.key.slice(prefix.length)} ${item.object.revision}`

void t.test(
  'a watch from any revision in the window receives every later change once, in order',
  async () => {
    const op = fc.record({ name: fc.constantFrom('a', 'b', 'c', 'd'), remove: fc.boolean() })
    await fc.assert(
      fc.property(fc.array(op, { maxLength: 40 }), fc.nat(40), fc.nat(40), async (ops, at, resume) => {
        const store = new MemoryStore()
        for (const { name } of ops.slice(0, at)) store.put(`${prefix}default/${name}`, pod(name, 'red'))
        const { cacher, settle, stop } = await running(store)
        const start = cacher.revision
        const expected: string[] = []
        for (const { name, remove } of ops.slice(at)) {
          const key = `${prefix}default/${name}`
          const existed = cacher.get(key) !== undefined
          const before = store.revision
          const revision = remove ? store.remove(key) : store.put(key, pod(name, 'red'))
          await settle()
          const type = remove ? 'DELETED' : existed ? 'MODIFIED' : 'ADDED'
          if (revision > before) expected.push(`${type} default/${name} ${revision}`)
        }
        const after = Math.min(start + resume, store.revision)
        const wanted = expected.filter((line) => Number(line.split(' ')[2]) > after)
        const watcher = cacher.watch(startOf({ afterRevision: after }))
        const got = await drain(() => watcher.read(3), wanted.length)
        t.same(got.map(textOf), wanted)
        await stop()
      }),
      { numRuns: runs(40) },
    )
  },
)

void t.test('lists match the model at the cache revision, in key order', async () => {
  const op = fc.record({
    ns: fc.constantFrom('x', 'y', 'x-1'),
    name: fc.constantFrom('a', 'b', 'aa'),
    remove: fc.boolean(),
  })
  await fc.assert(
    fc.property(fc.array(op, { maxLength: 30 }), async (ops) => {
      const store = new MemoryStore()
      const { cacher, settle, stop } = await running(store)
      const model = new Map<string, number>()
      for (const { ns, name, remove } of ops) {
        const key = `${prefix}${ns}/${name}`
        if (remove) {
          store.remove(key)
          model.delete(key)
        } else {
          model.set(key, store.put(key, pod(name, 'red')))
        }
        await settle()
      }
      for (const scope of ['', 'x/', 'y/', 'x-1/']) {
        const expected = [...model]
          .filter(([key]) => key.startsWith(prefix + scope))
          .sort(([a], [b]) => (a < b ? -1 : 1))
        t.same(
          cacher.list(prefix + scope).map((object) => [object.key, object.revision]),
          expected,
        )
      }
      await stop()
    }),
    { numRuns: runs(30) },
  )
})

void t.test(
  'an object that leaves the selection is DELETED with its last selected state and the new revision',
  async (t) => {
    const store = new MemoryStore()
    store.put(`${prefix}default/a`, pod('a', 'red'))
    const { cacher, settle, stop } = await running(store)
    const watcher = cacher.watch(startOf({ matches: isRed, withInitial: true }))
    const blue = store.put(`${prefix}default/a`, pod('a', 'blue'))
    store.put(`${prefix}default/a`, pod('a', 'green'))
    const red = store.put(`${prefix}default/a`, pod('a', 'red'))
    const gone = store.remove(`${prefix}default/a`)
    await settle()
    const items = await drain(() => watcher.read(10), 4)
    t.same(items.map(textOf), [
      'ADDED default/a 2',
      `DELETED default/a ${blue}`,
      `ADDED default/a ${red}`,
      `DELETED default/a ${gone}`,
    ])
    const left = items[1]
    t.equal(left?.kind === 'event' && left.object.object().metadata.labels?.['color'], 'red')
    t.equal(left?.kind === 'event' && left.object.object().metadata.resourceVersion, String(blue))
    await stop()
  },
)

void t.test('initial events end with a bookmark at the revision of the list', async (t) => {
  const store = new MemoryStore()
  const last = store.put(`${prefix}default/a`, pod('a', 'red'))
  const { cacher, stop } = await running(store)
  const watcher = cacher.watch(startOf({ withInitial: true, withInitialEnd: true, wantsBookmarks: true }))
  const items = await drain(() => watcher.read(10), 2)
  t.same(items, [items[0], { kind: 'bookmark', revision: last, isInitialEnd: true }])
  await stop()
})

void t.test('a revision that fell out of the window is too old', async (t) => {
  const store = new MemoryStore()
  const { cacher, settle, stop } = await running(store, { eventsMin: 2, eventsMax: 3, freshMs: 1 })
  const start = cacher.revision
  for (let i = 0; i < 6; i += 1) store.put(`${prefix}default/a${i}`, pod('a', 'red'))
  await settle()
  t.throws(() => cacher.watch(startOf({ afterRevision: start })), RevisionTooOld)
  const watcher = cacher.watch(startOf({ afterRevision: store.revision - 3 }))
  t.equal((await drain(() => watcher.read(10), 3)).length, 3)
  await stop()
})

void t.test('large objects that a selector has decoded do not stay decoded', async (t) => {
  const store = new MemoryStore()
  const large = pod('a', 'x'.repeat(1 << 20))
  for (let i = 0; i < 8; i += 1) store.put(`${prefix}default/a${i}`, large)
  const { cacher, settle, stop } = await running(store)
  const decoded = new Map<StoredObject, unknown>()
  cacher.watch(startOf({ matches: (stored) => decoded.set(stored, stored.object()) === undefined }))
  for (let i = 0; i < 8; i += 1) store.remove(`${prefix}default/a${i}`)
  await settle()
  t.same([decoded.size, [...decoded].filter(([stored, object]) => stored.object() === object).length], [8, 3])
  await stop()
})

void t.test('the window keeps a limited size of deleted objects', async (t) => {
  const store = new MemoryStore()
  for (let i = 0; i < 6; i += 1) store.put(`${prefix}default/a${i}`, pod('a', 'red'))
  const { cacher, settle, stop } = await running(store, { bytesMax: 2 * pod('a', 'red').length })
  for (let i = 0; i < 6; i += 1) store.remove(`${prefix}default/a${i}`)
  await settle()
  t.throws(() => cacher.watch(startOf({ afterRevision: store.revision - 3 })), RevisionTooOld)
  t.doesNotThrow(() => cacher.watch(startOf({ afterRevision: store.revision - 2 })))
  await stop()
})

void t.test(
  'a young cache resumes watches from before its load, while the store has the history',
  async (t) => {
    const resume = async (prepare: (store: MemoryStore) => unknown, ageMs = 0, limits = {}) => {
      const store = new MemoryStore()
      const first = store.put(`${prefix}default/a`, pod('a', 'red'))
      const second = store.put(`${prefix}default/a`, pod('a', 'blue'))
      store.put(`${prefix}default/b`, pod('b', 'red'))
      store.remove(`${prefix}default/b`)
      store.put('/other', '')
      await prepare(store)
      const { cacher, world, stop } = await running(store, limits)
      store.put(`${prefix}default/c`, pod('c', 'red'))
      await world.run(ageMs)
      const extended = Promise.all([second, first, second].map((revision) => cacher.extendWindow(revision)))
      await world.run(100)
      await extended
      try {
        const watcher = cacher.watch(startOf({ afterRevision: first, matches: isRed }))
        return (await drain(() => watcher.read(10), 4)).map(textOf).join(', ')
      } catch (error) {
        return error instanceof RevisionTooOld && 'too old'
      } finally {
        await stop()
      }
    }
    const asIs = () => {}
    t.equal(
      await resume(asIs),
      'DELETED default/a 3, ADDED default/b 4, DELETED default/b 5, ADDED default/c 7',
    )
    t.equal(await resume((store) => store.compact(4)), 'too old', 'after a compaction')
    t.equal(await resume((store) => store.compact(3)), 'too old', 'without the previous state')
    t.equal(await resume(asIs, 76_000), 'too old', 'in a cache that is no longer young')
    t.equal(await resume(asIs, 0, { eventsMax: 3 }), 'too old', 'beyond the limit of the window')
  },
)

void t.test('a watch lost to compaction reloads the cache and ends every watcher', async (t) => {
  const store = new MemoryStore()
  store.put(`${prefix}default/a`, pod('a', 'red'))
  const { cacher, settle, world, stop } = await running(store)
  const watcher = cacher.watch(startOf())
  store.failWatches()
  store.remove(`${prefix}default/a`)
  const revision = store.put(`${prefix}default/b`, pod('b', 'red'))
  await settle()
  t.equal(await watcher.read(10), undefined)
  t.equal(watcher.end, 'reset')
  await world.run(500)
  await settle()
  t.equal(cacher.isReady, true)
  t.equal(cacher.revision, revision)
  t.same(
    cacher.list(prefix).map((object) => object.key),
    [`${prefix}default/b`],
  )
  t.throws(() => cacher.watch(startOf({ afterRevision: revision - 1 })), RevisionTooOld)
  await stop()
})

void t.test('a first watch from an old revision finds its history in the store', async (t) => {
  const store = new MemoryStore()
  const first = store.put(`${prefix}default/a`, pod('a', 'red'))
  store.put(`${prefix}default/a`, pod('a', 'blue'))
  store.remove(`${prefix}default/a`)
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'a1', machine: world.machine('a1') })
  const cacher = new Cacher({
    clock: platform.clock,
    log: silentLog,
    store,
    prefix,
    limits: defaultCacheLimits,
  })
  cacher.hintStart(first)
  const tasks = new TaskGroup(() => {})
  tasks.run('cacher', (signal) => cacher.run(signal))
  await world.run(10)
  const watcher = cacher.watch(startOf({ afterRevision: first }))
  const items = await drain(() => watcher.read(10), 2)
  t.same(items.map(textOf), ['MODIFIED default/a 3', 'DELETED default/a 4'])
  const closed = tasks.close()
  await world.run(1000)
  await closed
})

void t.test('a watcher that does not read is closed at its queue limit, and others continue', async (t) => {
  const store = new MemoryStore()
  const { cacher, settle, stop } = await running(store)
  const slow = cacher.watch(startOf())
  const other = cacher.watch(startOf({ prefix: `${prefix}other/` }))
  for (let i = 0; i <= queuedEventsMax; i += 1) store.put(`${prefix}default/a`, pod('a', `${i}`))
  for (let i = 0; i < 50 && slow.end === 'open'; i += 1) await settle()
  await settle()
  t.equal(slow.end, 'slow')
  t.equal(other.end, 'open')
  t.equal(cacher.watcherCount, 1)
  await stop()
})

void t.test(
  'waiting for a revision requests progress from the store, and times out at its deadline',
  async (t) => {
    const store = new MemoryStore()
    const { cacher, world, stop } = await running(store)
    const revision = store.put('/registry/other/x', '{}')
    const reached = cacher.waitFor(revision, 3000)
    await world.run(200)
    await reached
    t.ok(cacher.revision >= revision)
    const never = cacher.waitFor(revision + 100, 500)
    const rejected = t.rejects(never, { code: 'E_DEADLINE_EXCEEDED' })
    await world.run(1000)
    await rejected
    await stop()
  },
)

void t.test('a sorted map lists the keys with a prefix in order', (t) => {
  const map = new SortedMap<number>()
  for (const [at, key] of ['b/1', 'a/2', 'a/1', 'ab/1', 'a/3'].entries()) map.set(key, at)
  map.delete('a/3')
  t.same(map.withPrefix('a/'), [2, 1])
  t.same(map.withPrefix(''), [2, 1, 3, 0])
  t.same(map.withPrefix('c'), [])
  t.end()
})

void t.test("a pod's node is found in either stored format, and only in its spec", async (t) => {
  const metadata = { name: 'a', labels: { nodeName: 'label' } }
  for (const mediaType of [jsonMediaType, protobufMediaType]) {
    const names = [{ spec: { nodeName: 'n1' } }, { metadata }, {}].map((fields) => {
      const pod = { apiVersion: 'v1', kind: 'Pod', metadata: {}, ...fields }
      return storedPodNodeName(new StoredObject('a', 1, encode(pod, mediaType)))
    })
    t.same(names, ['n1', '', ''])
  }
})

void t.test('lists and watches of one node see its pods, and examine no others', async (t) => {
  const store = new MemoryStore()
  const put = (name: string, nodeName: string) =>
    store.put(
      prefix + name,
      JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec: { nodeName } }),
    )
  const start = put('b', 'n1')
  const { cacher, settle, stop } = await running(store)
  const examined = new Set<string>()
  const matches = (object: StoredObject) => examined.add(object.key) && storedPodNodeName(object) === 'n1'
  const watch = () => cacher.watch(startOf({ nodeName: 'n1', matches, afterRevision: start }))
  const live = watch()
  put('other', 'n2')
  put('a', '')
  const expected = [
    `ADDED a ${put('a', 'n1')}`,
    `DELETED b ${put('b', 'n2')}`,
    `DELETED a ${store.remove(`${prefix}a`)}`,
  ]
  await settle()
  for (const watcher of [live, watch()]) t.same((await watcher.read(10))?.map(textOf), expected)
  t.notOk(examined.has(`${prefix}other`))
  t.same(cacher.list(prefix, 'n1'), [])
  t.same(
    cacher.list(prefix, 'n2').map(({ key }) => key),
    [`${prefix}b`, `${prefix}other`],
  )
  await stop()
})

void t.test('a watch of one object sees its changes, and examines no other object', async (t) => {
  const store = new MemoryStore()
  const put = (name: string) =>
    store.put(prefix + name, JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name } }))
  const start = put('other')
  const { cacher, settle, stop } = await running(store)
  const key = `${prefix}a`
  const examined = new Set<string>()
  const matches = (object: StoredObject) => examined.add(object.key) && object.key === key
  const watcher = cacher.watch(startOf({ prefix: key, key, matches, afterRevision: start }))
  put('ab')
  const expected = [`ADDED a ${put('a')}`, `MODIFIED a ${put('a')}`, `DELETED a ${store.remove(key)}`]
  await settle()
  t.same((await watcher.read(10))?.map(textOf), expected)
  t.same([...examined], [key])
  await stop()
})

void t.test('pods are indexed while they load, so the first kubelet decodes none of them', async (t) => {
  const store = new MemoryStore()
  for (const name of ['a', 'b'])
    store.put(
      prefix + name,
      JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec: { nodeName: name } }),
    )
  const { cacher, stop } = await running(store)
  const decodes = cacher.list(prefix).map((object) => t.capture(object, 'object', object.object))
  cacher.watch(startOf({ nodeName: 'a' }))
  t.match(cacher.list(prefix, 'a'), [{ key: `${prefix}a` }])
  t.same(
    decodes.flatMap((calls) => calls()),
    [],
  )
  await stop()
})

void t.test('a cache that is far behind catches up over several iterations of the event loop', async (t) => {
  const store = new MemoryStore()
  const { cacher, settle, stop } = await running(store)
  const count = 3 * objectsPerIteration
  for (let i = 0; i < count; i += 1) store.put(`${prefix}${i}`, pod(`${i}`, 'red'))
  for (let i = 0; i < 20 * count; i += 1) await Promise.resolve()
  t.equal(cacher.objectCount, objectsPerIteration)
  while (cacher.objectCount < count) await settle()
  await stop()
})

void t.test('a watch whose initial objects the cache has overtaken receives the changes since', async (t) => {
  const store = new MemoryStore()
  const { cacher, settle, stop } = await running(store)
  const present = { objects: [], revision: cacher.revision }
  const revision = store.put(`${prefix}default/a`, pod('a', 'red'))
  await settle()
  const watcher = cacher.watch(startOf({ withInitial: true, present }))
  watcher.close('expired')
  t.same((await drain(() => watcher.read(10), 1)).map(textOf), [`ADDED default/a ${revision}`])
  await stop()
})

void t.test('a cached value does not keep the frame that it arrived in', async (t) => {
  const frame = Buffer.from(`${pod('old', 'red')}${pod('new', 'red')}`)
  const value = frame.subarray(frame.length / 2)
  const kv = { key: Buffer.from(`${prefix}default/new`), value, modRevision: 2 } as unknown as KeyValue
  const [stored] = await fromStore([kv], undefined)
  t.equal(stored?.object().metadata.name, 'new')
  t.equal(stored?.value.buffer.byteLength, value.length)
})

void t.test('only a large cache drops the decoded forms of its objects', async (t) => {
  for (const count of [10, decodedObjectsMax + 1]) {
    const store = new MemoryStore()
    for (let index = 0; index < count; index += 1)
      store.put(`${prefix}default/p${index}`, pod(`p${index}`, 'red'))
    const world = new SimWorld(1n)
    const { clock } = world.startProcess({ name: 'a1' }).platform
    const cacher = new Cacher({ clock, log: silentLog, store, prefix, limits: defaultCacheLimits })
    const running = new AbortController()
    const ended = cacher.run(running.signal)
    await world.settle(cacher.waitFor(0, 10_000))
    const decoded = () => cacher.get(`${prefix}default/p1`)?.object()
    const before = decoded()
    cacher.forgetDecoded()
    t.equal(decoded() === before, count <= decodedObjectsMax, `with ${count} objects`)
    running.abort()
    await world.settle(ended)
  }
})
