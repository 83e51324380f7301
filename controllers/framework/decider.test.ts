import t from 'tap'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { secrets } from '../../lib/api/core/secret.ts'
import { jobs } from '../../lib/api/batch/job.ts'
import { serviceUnavailable } from '../../lib/api/meta/status.ts'
import type { ConfigMap, Job, Node, Pod } from '../../lib/api/persisted.ts'
import { type ApiObject, NextTerm } from '../../lib/client/index.ts'
import { type ApiBackend, clientOf } from '../../lib/client/model/api-backend.ts'
import { emptyClient } from '../../lib/client/model/discovery.ts'
import { TestWorld } from '../../lib/client/testing/world.ts'
import { createContext } from './context.ts'
import type { ControllerContext, ControllerSetup } from './controller.ts'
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
  const client = clientOf({ ...backend, watch }, () => ({ author: 'user', process: 'c1' }), emptyClient)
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
      if (!context.read(secrets).get('default', map.metadata.name))
        await context.confirm()?.delete(configMaps, map)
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
  const seen: string[] = []
  const { world, api } = await setUp((setup) => {
    setup.watch(secrets)
    setup.watch(configMaps).addIndex('names', ({ data }) => Object.keys(data ?? {}))
    setup.reconcileEach(nodes, {
      name: 'nodes',
      reconcile: async (context) => {
        const maps = context.read(configMaps)
        const stored = context.read(secrets).list()
        if (!context.confirm()) return
        const found = [
          maps.get('default', 'a') ?? [],
          maps.list('default'),
          maps.byIndex('names', 'x'),
          stored,
        ]
        seen.push(
          found
            .map((some) =>
              [some]
                .flat()
                .map(({ metadata }) => metadata.name)
                .join(''),
            )
            .join(),
        )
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
      const before = 'a,a,,'
      const after = ',b,b,x'
      t.same([...new Set(seen)], isListed ? [after] : [before, after])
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
      reconcile: async ({ confirm }, node) => confirm()?.delete(nodes, node),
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

t.test('a deletion fails if the object has changed since it was judged', async (t) => {
  const { world, api } = await setUp((setup) =>
    setup.reconcileEach(configMaps, {
      name: 'maps',
      when: ({ data }) => data === undefined,
      reconcile: async (context, map) => {
        const confirmed = context.confirm()
        if (confirmed) api.set(configMaps, { ...mapOf('a'), data: { keep: 'me' } })
        await confirmed?.delete(configMaps, map)
      },
    }),
  )
  api.set(configMaps, mapOf('a'))
  await world.run(1000)
  t.same(api.get(configMaps, 'default', 'a')?.data, { keep: 'me' })
})

t.test('a write after the read of a further cache, and a read of an undeclared one, are fatal', async (t) => {
  for (const [resource, message] of [
    [secrets, /a read of secrets, which must precede confirm/],
    [pods, /reads pods, so its start must call setup.watch/],
  ] as const) {
    const { world, api, fatalErrors } = await setUp((setup) => {
      setup.watch(secrets)
      const reconcile = async (context: ControllerContext, map: ConfigMap) => {
        const confirmed = context.confirm()
        confirmed?.read<ApiObject>(resource)
        await confirmed?.delete(configMaps, map)
      }
      setup.reconcileEach(configMaps, { name: 'maps', reconcile })
    })
    api.set(configMaps, mapOf('a'))
    await world.run(1)
    t.match(fatalErrors[0], message)
    t.equal(api.all(configMaps).length, 1)
  }
})

t.test('the memory of an object passes neither to its successor nor beyond its deletion', async (t) => {
  const newCounter = () => ({ count: 0 })
  const counts: number[] = []
  const { world, api } = await setUp((setup) => {
    setup.watch(secrets)
    const reconcile = async (context: ControllerContext) => {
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
export function needsConfirmation(context: ControllerContext, pod: Pod, node: Node, job: Job): unknown {
  return [
    // @ts-expect-error
    context.delete(pods, pod),
    // @ts-expect-error
    context.client.resource(pods).create(pod),
    // @ts-expect-error
    context.client.resource(pods).patch('a', {}, { type: 'merge' }),
    // @ts-expect-error
    context.publish(pods, pod),
    // @ts-expect-error
    context.publish(jobs, job),
    // @ts-expect-error
    context.reportStatus(pods, pod),
    // @ts-expect-error
    context.reportStatus(nodes, node),
    // @ts-expect-error
    context.reportStatus(jobs, job),
    // @ts-expect-error A deletion without the judged version does not exist at all.
    context.confirm()?.client.resource(pods).delete('a'),
  ]
}
