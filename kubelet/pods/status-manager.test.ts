import t from 'tap'
import { pods } from '../../lib/api/core/pod.ts'
import { defaultFeatures } from '../../lib/api/features.ts'
import { valueAt } from '../../lib/api/meta/json.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import type { PodStatus } from '../../lib/api/types.ts'
import { TestApi } from '../../lib/client/testing/test-api.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import type { KubeletPod } from './pod.ts'
import { StatusManager, withStatus } from './status-manager.ts'
import { podWithSpec } from '../testing/pod-fixtures.ts'

async function setUp(pendingDelayMs = 0) {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'n1', machine: world.machine('n1') })
  const api = new TestApi(platform.clock)
  const manager = new StatusManager({
    client: api.client,
    clock: platform.clock,
    log: platform.log,
    pendingDelayMs,
  })
  const client = api.client.resource(pods, 'default')
  const pod = api.set(pods, podWithSpec())
  return { world, clock: platform.clock, api, manager, client, pod }
}

const running: PodStatus = { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] }

t.test('an unchanged status is written only once', async (t) => {
  const { world, manager, client, pod } = await setUp()
  manager.set(pod, running, false)
  await world.run(100)
  const written = await client.get('web')
  t.match(written.status, running)
  manager.set(written, { ...running }, false)
  await world.run(100)
  t.equal((await client.get('web')).metadata.resourceVersion, written.metadata.resourceVersion)
})

t.test("another writer's concurrent changes are preserved", async (t) => {
  const { world, manager, client, pod } = await setUp()
  const conditions = [{ type: 'PodScheduled', status: 'True' }]
  await client.updateStatus({ ...pod, status: { conditions } })
  manager.set(pod, running, false)
  await world.run(100)
  const { status } = await client.get('web')
  t.same(
    status.conditions?.map(({ type }) => type),
    ['Ready', 'PodScheduled'],
  )
  t.equal(status.phase, 'Running')
})

t.test('writes are retried until the apiserver is reachable, with the newest status', async (t) => {
  const { world, api, manager, client, pod } = await setUp()
  api.isDown = true
  manager.set(pod, running, false)
  await world.run(20_000)
  manager.set(pod, { phase: 'Failed' }, false)
  api.isDown = false
  await world.run(6000)
  t.equal((await client.get('web')).status.phase, 'Failed')
})

t.test('a denied write is retried soon, because the authorizer may be behind', async (t) => {
  const { world, api, manager, client, pod } = await setUp()
  const resource = api.client.resource.bind(api)
  api.client.resource = (kind, namespace) => {
    api.client.resource = resource
    const denied = () => Promise.reject(forbidden(pods, 'web', 'no relationship found'))
    return { ...resource(kind, namespace), updateStatus: denied }
  }
  manager.set(pod, running, false)
  await world.run(1000)
  t.equal((await client.get('web')).status.phase, 'Running')
})

t.test('a pod that the apiserver no longer has gets no further request', async (t) => {
  for (const isFinished of [false, true]) {
    const { world, api, manager, client } = await setUp()
    await client.delete('web', { gracePeriodSeconds: 30 })
    const stale = await client.get('web')
    if (isFinished) manager.set(stale, running, false)
    await world.run(100)
    api.remove(pods, 'default', 'web')
    const requests = t.capture(api.client, 'resource', api.client.resource)
    for (let sync = 0; sync < 5; sync += 1) {
      manager.set(stale, running, isFinished)
      await world.run(100)
    }
    t.equal(requests().length, 1, isFinished ? 'one deletion' : 'one status')
  }
})

t.test('deletion completes only after the pod has terminated', async (t) => {
  const { world, manager, client } = await setUp()
  await client.delete('web', { gracePeriodSeconds: 30 })
  const deleted = await client.get('web')
  manager.set(deleted, running, false)
  await world.run(1000)
  t.equal((await client.list()).items.length, 1)
  manager.set(deleted, { phase: 'Succeeded' }, true)
  await world.run(1000)
  t.equal((await client.list()).items.length, 0)
})

t.test('a new pod of the same name is left alone', async (t) => {
  const { world, api, manager, client, pod } = await setUp()
  await client.delete('web', { gracePeriodSeconds: 0 })
  const sameName: KubeletPod = {
    ...podWithSpec(),
    metadata: { name: 'web', namespace: 'default', uid: 'another' },
  }
  api.set(pods, sameName)
  manager.set(pod, { phase: 'Failed' }, true)
  await world.run(2000)
  const found = await client.get('web')
  t.equal(found.metadata.uid, 'another')
  t.equal(found.status.phase, undefined)
})

t.test("the kubelet's conditions are replaced, and others are preserved", async (t) => {
  const pod = {
    ...podWithSpec(),
    status: {
      conditions: [
        { type: 'Ready', status: 'False' },
        { type: 'example.com/gate', status: 'True' },
      ],
    },
  }
  t.same(withStatus(pod, running).status?.conditions, [
    { type: 'Ready', status: 'True' },
    { type: 'example.com/gate', status: 'True' },
    { type: 'PodScheduled', status: 'True', lastTransitionTime: running.startTime },
  ])
})

t.test('pendingDelayMs delays only a Pending status', async (t) => {
  for (const [phase, writtenAtOnce] of [
    ['Pending', false],
    ['Running', true],
  ] as const) {
    const { world, manager, client, pod } = await setUp(3_000)
    const isWritten = async () => (await client.get('web')).status.message === 'new'
    manager.set(pod, { phase, message: 'new' }, false)
    await world.run(100)
    t.equal(await isWritten(), writtenAtOnce)
    await world.run(3_000)
    t.ok(await isWritten())
  }
})

t.test('a finished pod keeps an address that a restarted kubelet no longer knows', async (t) => {
  const addresses = { podIP: '10.244.0.2', podIPs: [{ ip: '10.244.0.2' }] }
  const pod = { ...podWithSpec(), status: { phase: 'Succeeded', ...addresses } }
  t.match(withStatus(pod, { phase: 'Succeeded' }).status, addresses)
})

t.test('a status that waits behind a slow write is replaced by a newer one', async (t) => {
  const { world, clock, api, manager, pod } = await setUp()
  const other = api.set(pods, podWithSpec({}, 'other'))
  const sent: string[] = []
  const resource = api.client.resource.bind(api)
  api.client.resource = (kind, namespace) => ({
    ...resource(kind, namespace),
    updateStatus: async (object) => {
      sent.push(`${object.metadata.name} ${String(valueAt(object, ['status', 'phase']))}`)
      await sleep(clock, 1_000)
      return resource(kind, namespace).updateStatus(object)
    },
  })
  manager.set(other, running, false)
  manager.set(pod, { phase: 'Pending' }, false)
  await world.run(500)
  manager.set(pod, running, false)
  await world.run(5_000)
  t.same(sent, ['other Running', 'web Running'])
})

t.test('a failed pod keeps a reason that a restarted kubelet no longer knows', async (t) => {
  const status = { phase: 'Failed', reason: 'Evicted', message: 'The node was low on memory.' }
  t.match(withStatus({ ...podWithSpec(), status }, { phase: 'Failed' }).status, status)
})

t.test('a pod that another component has failed stays failed', async (t) => {
  for (const phase of ['Running', 'Succeeded'])
    t.equal(withStatus({ ...podWithSpec(), status: { phase: 'Failed' } }, { phase }).status?.phase, 'Failed')
})

t.test('a finished pod keeps its last address when a restarted kubelet knows an earlier one', async (t) => {
  const status = { phase: 'Failed', podIP: '10.0.0.2', podIPs: [{ ip: '10.0.0.2' }] }
  const earlier = { phase: 'Failed', podIP: '10.0.0.1', podIPs: [{ ip: '10.0.0.1' }] }
  t.match(withStatus({ ...podWithSpec(), status }, earlier).status, status)
})

t.test('a change that overtakes the response to a write is corrected', async (t) => {
  const { world, api, manager, client, pod } = await setUp()
  const resource = api.client.resource.bind(api)
  api.client.resource = (kind, namespace) => {
    api.client.resource = resource
    return {
      ...resource(kind, namespace),
      updateStatus: async (object) => {
        const response = await resource(kind, namespace).updateStatus(object)
        const status = { phase: 'Running', conditions: [{ type: 'Ready', status: 'False' }] }
        manager.set(await client.updateStatus({ ...(await client.get('web')), status }), running, false)
        return response
      },
    }
  }
  manager.set(pod, running, false)
  await world.run(1_000)
  t.match((await client.get('web')).status, running)
})

t.test('a container that runs again against its restartPolicy keeps its final status', async (t) => {
  const done = {
    name: 'init',
    image: '',
    imageID: '',
    ready: true,
    restartCount: 0,
    state: { terminated: { exitCode: 0 } },
  }
  const pod = { ...podWithSpec({ restartPolicy: 'Never' }), status: { initContainerStatuses: [done] } }
  const next = withStatus(pod, {
    podIP: '10.0.0.9',
    initContainerStatuses: [{ ...done, state: { running: {} } }],
  })
  t.match(next.status, { podIP: '10.0.0.9', initContainerStatuses: [done] })
  t.same(pods.validateStatusUpdate?.(next, pod, defaultFeatures), [])
})

t.test('a pod stays unready when a container runs again that is shown as terminated', async (t) => {
  const readiness = (status: string) => [
    ...['Ready', 'ContainersReady'].map((type) => ({ type, status })),
    { type: 'PodScheduled', status: 'True' },
  ]
  const container = { name: 'web', image: 'web', imageID: '', restartCount: 0 }
  const status = {
    conditions: readiness('False'),
    containerStatuses: [{ ...container, ready: false, state: { terminated: { exitCode: 1 } } }],
  }
  const next = withStatus(
    { ...podWithSpec({ restartPolicy: 'Never' }), status },
    {
      conditions: readiness('True'),
      containerStatuses: [{ ...container, ready: true, state: { running: {} } }],
    },
  )
  t.same(next.status, status)
})
