import t from 'tap'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { secrets } from '../../lib/api/core/secret.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { serviceUnavailable } from '../../lib/api/meta/status.ts'
import type { ConfigMap, Pod } from '../../lib/api/persisted.ts'
import { type ApiObject, NextTerm } from '../../lib/client/index.ts'
import { type ApiBackend, clientOfBackend } from '../../lib/client/model/api-backend.ts'
import { emptyClient } from '../../lib/client/model/discovery.ts'
import { TestWorld } from '../../lib/client/testing/world.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { confirmationMs } from './run.ts'
import { createContext } from './context.ts'
import type { ReconcileContext, ControllerSetup } from './controller.ts'
import { soleTerm } from '../../lib/client/leadership/term.ts'

const mapOf = (name: string) => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } })
const secretOf = (name: string) => ({ apiVersion: 'v1', kind: 'Secret', metadata: { name } })

/** Runs the given controllers, which are named after two real ones. */
async function setUp(...starts: ((setup: ControllerSetup) => unknown)[]) {
  const world = new TestWorld(1n)
  const { backend } = world.api
  const bookmarks: string[] = []
  const watch: ApiBackend['watch'] = async (collection, options) => {
    const stream = await backend.watch(collection, options)
    const requestBookmark = async () => {
      bookmarks.push(collection.kind.resource)
      return stream.requestBookmark?.()
    }
    return { ...stream, requestBookmark }
  }
  const client = clientOfBackend(
    { ...backend, watch },
    () => ({ author: 'user', process: 'c1' }),
    emptyClient,
  )
  const fatalErrors: string[] = []
  const platform = {
    ...world.store.platform,
    fatal: (error: Error) => {
      fatalErrors.push(error.message)
    },
  }
  const term = new NextTerm(platform, client)
  void term.lead(soleTerm(term.tasks.signal))
  const running = createContext(platform, { identity: 'c1', client, rootCa: 'ca' }, term)
  starts.forEach((start, index) =>
    start(running.setupOf({ name: ['ttl-controller', 'job-controller'][index] ?? '' })),
  )
  await Promise.all([running.start(), world.run(100)])
  return { world, api: world.api, running, bookmarks, fatalErrors }
}

/** Deletes each ConfigMap that has no Secret of its name. */
function collectMaps(setup: ControllerSetup): void {
  setup.watch(secrets)
  setup.watch(nodes)
  setup.reconcileEach(configMaps, {
    name: 'maps',
    reconcile: async (context, map) => {
      if (!context.read(secrets).get('default', map.metadata.name)) await context.delete(configMaps, map)
    },
  })
}

t.test('an object is not deleted for an absence that only a stale cache shows', async (t) => {
  const { world, api, bookmarks } = await setUp(collectMaps)
  api.silenceWatches(secrets)
  api.set(secrets, secretOf('a'))
  api.set(configMaps, mapOf('a'))
  await world.run(5000)
  t.ok(api.get(configMaps, 'default', 'a'))
  t.same(bookmarks.sort(), ['configmaps', 'secrets'], 'only the caches that were read catch up')
})

/** Runs `meanwhile` when the Secrets have caught up, and their watch has then fallen silent. */
async function changeDuringBarrier(meanwhile: (api: TestWorld['api']) => void) {
  const seen: object[] = []
  const { world, api } = await setUp((setup) => {
    setup.watch(secrets)
    setup.watch(configMaps).addIndex('names', ({ data }) => Object.keys(data ?? {}))
    setup.reconcileEach(nodes, {
      name: 'nodes',
      reconcile: async (context) => {
        const maps = context.read(configMaps)
        const stored = context.read(secrets).list()
        await context.irreversibly(() => {})
        const namesOf = (objects: readonly ApiObject[]) => objects.map(({ metadata }) => metadata.name)
        const views = {
          byName: maps.get('default', 'a')?.metadata.name,
          listed: namesOf(maps.list('default')),
          indexed: namesOf(maps.byIndex('names', 'x')),
          secrets: namesOf(stored),
        }
        if (!deepEqual(views, seen.at(-1))) seen.push(views)
      },
    })
  })
  api.set(configMaps, mapOf('a'))
  await world.run(10)
  api.silenceWatches(configMaps)
  api.set(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } })
  await world.run(100)
  api.silenceWatches(secrets)
  meanwhile(api)
  await world.run(20_000)
  return seen
}

for (const isListed of [false, true])
  t.test(
    `a confirmed reconcile sees all caches at one revision${isListed ? ', after a list too' : ''}`,
    async (t) => {
      const seen = await changeDuringBarrier((api) => {
        api.set(secrets, secretOf('x'))
        api.set(configMaps, { ...mapOf('b'), data: { x: '' } })
        api.remove(configMaps, 'default', 'a')
        if (isListed) api.compact()
      })
      const before = { byName: 'a', listed: ['a'], indexed: [], secrets: [] }
      const after = { byName: undefined, listed: ['b'], indexed: ['b'], secrets: ['x'] }
      t.same(seen, isListed ? [after] : [before, after])
    },
  )

t.test('a reconcile that changes nothing asks for nothing, and is woken by what it read', async (t) => {
  const { world, api, bookmarks } = await setUp(collectMaps)
  api.set(secrets, secretOf('a'))
  await world.run(10)
  api.set(configMaps, mapOf('a'))
  await world.run(600_000)
  t.same(bookmarks, [])
  api.remove(secrets, 'default', 'a')
  await world.run(10)
  t.notOk(api.get(configMaps, 'default', 'a'))
})

t.test('a cache that cannot catch up stops only the controllers that read it, which are named', async (t) => {
  const collectNodes = (setup: ControllerSetup) =>
    setup.reconcileEach(nodes, {
      name: 'nodes',
      reconcile: async (context, node) => {
        await context.delete(nodes, node)
      },
    })
  const { world, api, running } = await setUp(collectMaps, collectNodes)
  api.silenceWatches(secrets)
  api.readErrors.set('secrets', serviceUnavailable('no Secrets'))
  api.set(configMaps, mapOf('a'))
  api.set(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } })
  await world.run(20_000)
  t.same([api.all(configMaps).length, api.all(nodes).length], [1, 0])
  t.same([...running.stalls().keys()], ['ttl-controller'])
  api.readErrors.clear()
  await world.run(60_000)
  t.same([api.all(configMaps).length, running.stalls().size], [0, 0])
})

for (const outageMs of [30_000, 100_000, 200_000])
  t.test(`a key does not wait for its backoff when a cache recovers after ${outageMs} ms`, async (t) => {
    const { world, api, running } = await setUp(collectMaps)
    api.silenceWatches(secrets)
    api.readErrors.set('secrets', serviceUnavailable('no Secrets'))
    api.set(configMaps, mapOf('a'))
    await world.run(outageMs)
    t.same([api.all(configMaps).length, running.stalls().size], [1, 1])
    api.readErrors.clear()
    for (let waitedMs = 0; waitedMs < 60_000 && running.stalls().size > 0; waitedMs += 100)
      await world.run(100)
    await world.run(100)
    t.same([api.all(configMaps).length, running.stalls().size], [0, 0])
  })

type Reconcile = (context: ReconcileContext, map: ConfigMap, api: TestWorld['api']) => Promise<unknown>

/** Runs `reconcile` for the ConfigMap `a`, which has a finalizer if `isHeld`, until nothing is left to do. */
async function reconcileMap(reconcile: Reconcile, isHeld = false) {
  const started = await setUp((setup) => {
    setup.watch(secrets)
    setup.reconcileEach(configMaps, {
      name: 'maps',
      when: ({ metadata }) => metadata.name === 'a',
      reconcile: async (context, map) => {
        await reconcile(context, map, started.api)
      },
    })
  })
  started.api.set(configMaps, {
    ...mapOf('a'),
    metadata: { name: 'a', finalizers: isHeld ? ['held'] : undefined },
  })
  await started.world.run(20_000)
  return { ...started, map: started.api.get(configMaps, 'default', 'a') }
}

function touch(api: TestWorld['api'], fields: object = {}): void {
  api.change(configMaps, 'default', 'a', (map) => ({
    ...map,
    metadata: { ...map.metadata, labels: { seen: String(api.version) }, ...fields },
  }))
}

t.test('a deletion is planned again if the object has changed since it was judged', async (t) => {
  const { map } = await reconcileMap(async (context, map, api) => {
    if (map.metadata.labels) return
    await context.irreversibly(() => touch(api))
    await context.delete(configMaps, map)
  })
  t.ok(map?.metadata.labels)
})

t.test('an object that changes before every write is deleted all the same', async (t) => {
  let attempts = 0
  const { map } = await reconcileMap(async (context, map, api) => {
    await context.irreversibly(() => touch(api))
    attempts += 1
    await context.delete(configMaps, map)
  })
  t.same([map, attempts], [undefined, 4])
})

t.test('a successor is not deleted in place of an object that kept changing', async (t) => {
  let attempts = 0
  const { map } = await reconcileMap(async (context, map, api) => {
    if (map.data) return
    await context.irreversibly(() => touch(api))
    attempts += 1
    if (attempts === 4) {
      api.remove(configMaps, 'default', 'a')
      api.set(configMaps, { ...mapOf('a'), data: { new: '' } })
    }
    await context.delete(configMaps, map)
  })
  t.same(map?.data, { new: '' })
})

t.test('an object that keeps changing loses its finalizer, but not one that was just added', async (t) => {
  let attempts = 0
  const { map } = await reconcileMap(async (context, map, api) => {
    if (!map.metadata.finalizers?.includes('held')) return
    await context.irreversibly(() => touch(api, attempts === 3 ? { finalizers: ['held', 'added'] } : {}))
    attempts += 1
    await context.removeFinalizer(configMaps, map, 'held')
  }, true)
  t.same(map?.metadata.finalizers, ['added'])
})

t.test('a pod that keeps changing gets a condition, although Go gives the others null fields', async (t) => {
  const ready = { type: 'Ready', status: 'True' }
  const target = { type: 'DisruptionTarget', status: 'True' }
  let attempts = 0
  const { world, api } = await setUp((setup) =>
    setup.reconcileEach(pods, {
      name: 'pods',
      reconcile: async (context, pod) => {
        const { conditions = [] } = pod.status
        if (conditions.length !== 1) return
        await context.irreversibly(() => {
          const labels = { seen: String(api.version) }
          api.change(pods, 'default', 'a', (live) => ({ ...live, metadata: { ...live.metadata, labels } }))
        })
        attempts += 1
        await context.setFields(pods, pod, { status: { conditions: [...conditions, target] } })
      },
    }),
  )
  api.set(pods, {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'a' },
    spec: { containers: [{ name: 'web', image: 'web' }] },
    status: { conditions: [ready] },
  })
  await world.run(20_000)
  t.same([api.get(pods, 'default', 'a')?.status.conditions, attempts], [[ready, target], 4])
})

t.test('a write after the read of a further cache waits for that cache too', async (t) => {
  const { map, fatalErrors } = await reconcileMap(async (context, map, api) => {
    await context.irreversibly(() => {
      if (api.get(secrets, 'default', 'a')) return
      api.silenceWatches(secrets)
      api.set(secrets, secretOf('a'))
    })
    if (!context.read(secrets).get('default', 'a')) await context.delete(configMaps, map)
  })
  t.ok(map)
  t.same(fatalErrors, [])
})

t.test('the read of an undeclared cache is fatal', async (t) => {
  const { fatalErrors } = await reconcileMap(async (context) => context.read(pods))
  t.match(fatalErrors[0], /reads pods, so its start must call setup.watch/)
})

t.test('an update that removes a finalizer waits for the barrier, and one of data does not', async (t) => {
  const ofData = await reconcileMap(async (context, map) => {
    if (!map.data) await context.publish(configMaps, { ...map, data: { a: '' } })
  }, true)
  t.same([ofData.map?.data, ofData.bookmarks], [{ a: '' }, []])
  const ofFinalizers = await reconcileMap(async (context, map) => {
    const metadata = { ...map.metadata, finalizers: undefined }
    if (map.metadata.finalizers) await context.publish(configMaps, { ...map, metadata })
  }, true)
  t.same([ofFinalizers.map?.metadata.finalizers, ofFinalizers.bookmarks], [undefined, ['configmaps']])
})

t.test('an interrupted run leaves no memory, even if it catches the interruption', async (t) => {
  const newCounter = () => ({ count: 0 })
  const counts: number[] = []
  const { map } = await reconcileMap(async (context, map) => {
    const memory = context.memory(newCounter)
    memory.count += 1
    counts.push(memory.count)
    await context.delete(configMaps, map).catch(() => {})
  })
  t.same([map, counts], [undefined, [1, 1]])
})

t.test('a context that is kept after its reconcile can write nothing', async (t) => {
  let kept: ReconcileContext | undefined
  const { map, api } = await reconcileMap(async (context) => {
    await context.irreversibly(() => {})
    kept = context
  })
  await t.rejects(async () => map && kept?.delete(configMaps, map), /a reconcile that has ended/)
  t.equal(api.all(configMaps).length, 1)
})

t.test('a long series of writes stops when its reason has gone', async (t) => {
  const { api } = await reconcileMap(async (context, _, api) => {
    if (context.read(secrets).get('default', 'stop')) return
    for (let index = 0; index < 100; index += 1) {
      await context.create(secrets, {
        ...secretOf(`s${index}`),
        metadata: { namespace: 'default', name: `s${index}` },
      })
      api.silenceWatches(secrets)
      if (index === 0) api.set(secrets, secretOf('stop'))
      await sleep(context.platform.clock, confirmationMs / 10)
    }
  })
  t.equal(api.all(secrets).length, 12)
})

t.test('keys whose requests hang do not keep another key waiting', async (t) => {
  const { world, api } = await setUp((setup) =>
    setup.reconcileEach(configMaps, {
      name: 'maps',
      reconcile: async (context, map) => {
        if (map.metadata.name === 'quick') await context.delete(configMaps, map)
        else await sleep(context.platform.clock, 60_000, context.signal)
      },
    }),
  )
  for (let index = 0; index < 30; index += 1) api.set(configMaps, mapOf(`hung-${index}`))
  api.set(configMaps, mapOf('quick'))
  await world.run(3500)
  t.notOk(api.get(configMaps, 'default', 'quick'))
})

t.test('the memory of an object passes neither to its successor nor beyond its deletion', async (t) => {
  const newCounter = () => ({ count: 0 })
  const counts: number[] = []
  const { world, api } = await setUp((setup) => {
    setup.watch(secrets)
    const reconcile = async (context: ReconcileContext) => {
      context.read(secrets).list()
      counts.push((context.memory(newCounter).count += 1))
    }
    setup.reconcileEach(configMaps, { name: 'maps', reconcile })
  })
  for (const step of [
    () => api.set(configMaps, mapOf('a')),
    () => api.set(secrets, secretOf('s')),
    () => [api.remove(configMaps, 'default', 'a'), api.set(configMaps, mapOf('a'))],
    () => api.remove(configMaps, 'default', 'a'),
    () => api.remove(secrets, 'default', 's'),
  ]) {
    step()
    await world.run(10)
  }
  t.same(counts.slice(0, 3), [1, 2, 1])
  t.ok(counts.length <= 4, 'a deleted object is not reconciled')
})

/** Never called. The type checker fails if one of these lines compiles. */
export function hasNoOtherClient(context: ReconcileContext, pod: Pod): unknown {
  return [
    // @ts-expect-error
    context.config.client,
    // @ts-expect-error
    context.config.clientOf,
    // @ts-expect-error
    context.client.resource(pods).create(pod),
    // @ts-expect-error
    context.client.resource(pods).delete('a'),
  ]
}

t.test('long reconciles that make progress get no further workers', async (t) => {
  const started = new Set<string>()
  const { world, api } = await setUp((setup) =>
    setup.reconcileEach(configMaps, {
      name: 'maps',
      reconcile: async (context, { metadata }) => {
        started.add(metadata.name)
        for (;;) {
          await context.create(secrets, {
            ...secretOf(''),
            metadata: { namespace: 'default', generateName: 's' },
          })
          await sleep(context.platform.clock, 400, context.signal)
        }
      },
    }),
  )
  for (let index = 0; index < 30; index += 1) api.set(configMaps, mapOf(`long-${index}`))
  await world.run(5000)
  t.equal(started.size, 5)
})
