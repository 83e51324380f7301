import t from 'tap'
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { apiServices } from '../../lib/api/apiregistration/api-service.ts'
import { kindCatalog } from '../../lib/api/catalog.ts'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { namespaces } from '../../lib/api/core/namespace.ts'
import { pods } from '../../lib/api/core/pod.ts'
import type { Kind } from '../../lib/api/kind.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'
import { internalError, pageNotFound } from '../../lib/api/meta/status.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import { widgetDefinition, widgets } from '../../lib/client/model/widgets.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { untilEvent } from '../testing/events.ts'

const maps = anyKind(configMaps)

async function started(managers = 1, controller = 'garbage-collector-controller'): Promise<ClusterWorld> {
  const world = await ClusterWorld.start(1n, { controllers: [controller], nodes: 0, managers })
  await world.run(5000)
  return world
}

function define({ api }: ClusterWorld): void {
  api.kinds = [...kindCatalog, widgets]
  const status = { conditions: [{ type: 'Established', status: 'True' }] }
  api.set(customResourceDefinitions, { ...widgetDefinition, status })
}

function put({ api }: ClusterWorld, kind: Kind, name: string, ...owners: ApiObject[]): ApiObject {
  const ownerReferences = owners.map(({ apiVersion, kind, metadata: { name = '', uid = '' } }) => {
    return { apiVersion, kind, name, uid, blockOwnerDeletion: true }
  })
  return api.set(kind, {
    apiVersion: apiVersionOf(kind),
    kind: kind.kind,
    metadata: { name, ownerReferences },
  })
}

const failing =
  (pattern: RegExp, error: Error = internalError('broken')) =>
  (path: string): undefined => {
    if (pattern.test(path)) throw error
  }
const discovering =
  (...staleGroups: string[]) =>
  (path: string): unknown => {
    const versions = [{ version: 'v1', freshness: 'Stale' }]
    return path === '/apis'
      ? { items: staleGroups.map((name) => ({ metadata: { name }, versions })) }
      : undefined
  }

const faults: Readonly<Record<string, (path: string) => unknown>> = {
  'nothing else fails': () => undefined,
  'its list fails': failing(/\/widgets\?/),
  'its list is not found': failing(/\/widgets\?/, pageNotFound()),
  'discovery fails': failing(/^\/apis$/),
  'its API is unavailable': discovering('example.com'),
  'discovery is out of date': discovering(),
}

for (const [fault, serve] of Object.entries(faults))
  for (const propagationPolicy of ['Orphan', 'Foreground'] as const)
    for (const occasion of ['of a new kind', 'at a takeover'])
      t.test(`${propagationPolicy} deletion finds a dependent ${occasion} when ${fault}`, async (t) => {
        const world = await started(occasion === 'at a takeover' ? 2 : 1)
        const { api } = world
        define(world)
        const owner = put(world, maps, 'owner')
        put(world, widgets, 'child', owner)
        put(world, widgets, 'grandchild', put(world, maps, 'middle', owner))
        if (occasion === 'at a takeover') {
          await world.run(3000)
          for (const each of world.managers.filter(({ manager }) => manager.isLeading()))
            world.killManager(each)
        }
        api.serve = serve
        api.delete(maps, 'default', 'owner', { propagationPolicy })
        await world.run(10_000)
        api.serve = () => undefined
        await world.until(() => !api.get(maps, 'default', 'owner'), 'the deletion', 60_000)
        await world.run(35_000)
        const deleted = api.objects.changes
          .filter(({ key, after }) => !after && key.startsWith('default/'))
          .map(({ before }) => before?.metadata.name)
        if (propagationPolicy === 'Orphan') {
          t.same(deleted, ['owner'])
        } else {
          t.equal(deleted.indexOf('owner'), 3)
          t.same(
            deleted.filter((name) => name !== 'child'),
            ['grandchild', 'middle', 'owner'],
          )
        }
      })

t.test('orphaning finds a dependent that a broken watch has not delivered', async (t) => {
  const world = await started()
  world.api.serve = failing(/\/widgets\?watch/)
  define(world)
  await world.run(3000)
  put(world, widgets, 'child', put(world, maps, 'owner'))
  world.api.delete(maps, 'default', 'owner', { propagationPolicy: 'Orphan' })
  await world.until(() => world.api.all(maps).length === 0, 'the deletion')
  t.same(
    world.api.all(widgets).map(({ metadata }) => metadata.ownerReferences),
    [undefined],
  )
})

const waitsOf = ({ managers }: ClusterWorld) => managers.flatMap(({ manager }) => manager.waits())

t.test('a kind that stays unreadable holds up only foreground deletions, for 30 s', async (t) => {
  const world = await started()
  const names = () =>
    world.api.objects
      .list(maps, 'default')
      .map(({ metadata }) => metadata.name)
      .toSorted()
  world.api.serve = failing(/\/widgets\?/)
  define(world)
  for (const propagationPolicy of ['Orphan', 'Foreground', 'Background'] as const) {
    const name = propagationPolicy.toLowerCase()
    put(world, maps, `${name}-child`, put(world, maps, name))
    world.api.delete(maps, 'default', name, { propagationPolicy })
  }
  await world.run(5000)
  t.same(names(), ['foreground', 'foreground-child', 'orphan-child'])
  t.match(waitsOf(world), ['a foreground deletion waits up to 30 s for widgets.example.com'])
  await world.run(27_000)
  t.same(names(), ['orphan-child'])
  t.same(waitsOf(world), [])
})

t.test('a foreground deletion does not wait for a kind that has been unreadable for long', async (t) => {
  const world = await started()
  const { api } = world
  api.serve = failing(/\/widgets\?/)
  define(world)
  await world.run(300_000)
  put(world, maps, 'child', put(world, maps, 'owner'))
  api.delete(maps, 'default', 'owner', { propagationPolicy: 'Foreground' })
  await world.run(1000)
  t.same(api.all(maps), [])
})

for (const depth of ['a dependent', "a dependent's dependent"])
  t.test(`a failed list does not prove that ${depth} is absent, also after an earlier outage`, async (t) => {
    const world = await started()
    const { api } = world
    const brokenWatch = failing(/\/widgets\?watch/)
    api.serve = brokenWatch
    define(world)
    await world.run(3000)

    api.serve = failing(/\/widgets\?/)
    put(world, maps, 'alone')
    api.delete(maps, 'default', 'alone', { propagationPolicy: 'Foreground' })
    await world.run(25_000)
    t.match(waitsOf(world), [/waits up to 30 s for widgets.example.com/])
    await world.until(() => api.all(maps).length === 0, 'the end of the wait', 11_000)
    api.serve = brokenWatch
    await world.run(60_000)
    api.serve = failing(/\/widgets\?/)

    const owner = put(world, maps, 'owner')
    put(world, widgets, 'child', depth === 'a dependent' ? owner : put(world, maps, 'middle', owner))
    const count = api.all(maps).length
    api.delete(maps, 'default', 'owner', { propagationPolicy: 'Foreground' })
    await world.run(10_000)
    t.equal(api.all(maps).length, count)
    api.serve = () => undefined
    await world.until(() => api.all(maps).length === 0, 'the deletion', 60_000)
    t.same(api.all(widgets), [])
    t.same(waitsOf(world), [])
  })

for (const isKnown of [false, true])
  t.test(
    `orphaning ${isKnown ? 'waits for a known' : 'does not wait for an unseen'} dependent in an unavailable API, and a later leader keeps it`,
    async (t) => {
      const world = await started(2)
      const { api } = world
      define(world)
      put(world, widgets, 'kept', put(world, maps, 'orphaning'))
      put(world, widgets, 'garbage', put(world, maps, 'cascading'))
      if (isKnown) await world.run(3000)
      api.serve = (path) => failing(/\/widgets[/?]/)(path) ?? discovering('example.com')(path)
      api.delete(maps, 'default', 'orphaning', { propagationPolicy: 'Orphan' })
      api.delete(maps, 'default', 'cascading')
      await world.run(3000)
      t.same(
        api.objects.list(maps, 'default').map(({ metadata }) => metadata.name),
        isKnown ? ['orphaning'] : [],
      )
      for (const each of world.managers.filter(({ manager }) => manager.isLeading())) world.killManager(each)
      await world.run(120_000)
      api.serve = () => undefined
      await world.run(100_000)
      t.same(
        api.all(widgets).map(({ metadata }) => [metadata.name, metadata.ownerReferences]),
        [['kept', undefined]],
      )
      t.same(api.all(maps), [], 'the record is removed')
    },
  )

t.test('an owner that cannot be recorded waits, and an Event and the status say why', async (t) => {
  const world = await started()
  const { api } = world
  api.serve = discovering('example.com')
  api.intercept = ({ method, target }) =>
    method === 'POST' && target.kind.kind === 'ConfigMap'
      ? { type: 'refuse', error: internalError('broken') }
      : undefined
  put(world, maps, 'owner')
  api.delete(maps, 'default', 'owner', { propagationPolicy: 'Orphan' })
  await world.run(8000)
  t.match(waitsOf(world), [/the deletion of ConfigMap default\/owner waits .*broken/])
  await untilEvent(
    world,
    'Warning DependentsUnknown: the deletion waits until its dependents can be orphaned',
  )
  api.intercept = () => undefined
  await world.run(20_000)
  t.notOk(api.get(maps, 'default', 'owner'))
  t.same(waitsOf(world), [])
})

t.test(
  'an owner waits while a controller-manager that would ignore its record could take over',
  async (t) => {
    const world = await started()
    const { api } = world
    api.serve = discovering('example.com')
    api.set(pods, {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { namespace: 'kube-system', name: 'c3' },
      spec: { containers: [{ name: 'main', image: 'skedia.local/controller-manager:0.7.0' }] },
    })
    put(world, maps, 'owner')
    api.delete(maps, 'default', 'owner', { propagationPolicy: 'Orphan' })
    await world.run(8000)
    t.match(waitsOf(world), [/owner waits .*cannot list example.com\/v1, and c3 has not been upgraded/])
    api.remove(pods, 'kube-system', 'c3')
    await world.until(() => !api.get(maps, 'default', 'owner'), 'the deletion')
  },
)

t.test('an unavailable metrics API holds up nothing', async (t) => {
  const world = await started()
  world.api.serve = discovering('metrics.k8s.io', 'external.metrics.k8s.io')
  put(world, maps, 'owner')
  world.api.delete(maps, 'default', 'owner', { propagationPolicy: 'Orphan' })
  await world.run(1000)
  t.same(world.api.all(maps), [])
})

t.test('an owner whose version is not served counts as deleted only once its CRD is', async (t) => {
  const world = await started()
  define(world)
  const owner = put(world, widgets, 'owner')
  put(world, maps, 'child', owner, put(world, maps, 'other'))
  await world.run(3000)
  world.api.kinds = kindCatalog
  world.api.remove(maps, 'default', 'other')
  await world.run(40_000)
  t.equal(world.api.all(maps).length, 1)
  world.api.remove(customResourceDefinitions, undefined, 'widgets.example.com')
  await world.until(() => world.api.all(maps).length === 0, 'the collection', 70_000)
})

t.test('a namespace is not finalized while discovery omits an extension server', async (t) => {
  const world = await started(1, 'namespace-controller')
  world.api.set(apiServices, {
    apiVersion: 'apiregistration.k8s.io/v1',
    kind: 'APIService',
    metadata: { name: 'v1.example.com' },
    spec: {
      group: 'example.com',
      version: 'v1',
      service: { name: 'down' },
      groupPriorityMinimum: 1,
      versionPriority: 1,
    },
  })
  put(world, widgets, 'content')
  world.api.delete(namespaces, undefined, 'default')
  await world.run(5000)
  t.match(world.api.get(namespaces, undefined, 'default')?.status.conditions, [{ reason: 'DiscoveryFailed' }])
  t.same(waitsOf(world), ['the deletion of namespace default waits for the API example.com/v1'])
  world.api.kinds = [...kindCatalog, widgets]
  await world.until(() => !world.api.get(namespaces, undefined, 'default'), 'the deletion')
  t.same(world.api.all(widgets), [])
})

t.test('a namespace is emptied of a kind that discovery does not list yet', async (t) => {
  const world = await started(1, 'namespace-controller')
  define(world)
  put(world, widgets, 'content')
  world.api.serve = discovering()
  world.api.delete(namespaces, undefined, 'default')
  await world.run(5000)
  world.api.serve = () => undefined
  await world.until(() => !world.api.get(namespaces, undefined, 'default'), 'the deletion')
  t.same(world.api.all(widgets), [])
})
