import t from 'tap'
import { ServerWorld } from '../server.fixture.ts'

const pods = '/api/v1/namespaces/default/pods'
const strategic = { headers: { 'content-type': 'application/strategic-merge-patch+json' } }

async function withPod(metadata: object = {}, nodeName?: string): Promise<ServerWorld> {
  const world = await new ServerWorld(32n).start()
  const account = { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } }
  await world.call('POST', '/api/v1/namespaces/default/serviceaccounts', account)
  const resources = { requests: { cpu: '100m', memory: '64Mi' }, limits: { cpu: '200m', memory: '128Mi' } }
  const containers = [
    { name: 'a', image: 'x', resources },
    { name: 'b', image: 'x', resources: { requests: { cpu: '1' } } },
  ]
  const body = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', ...metadata },
    spec: { containers, nodeName },
  }
  t.equal((await world.call('POST', pods, body)).status, 201)
  return world
}

void t.test('a resize validates CPU and memory like a create', async (t) => {
  const world = await withPod()
  const resize = async (resources: object, name = 'a') => {
    const spec = { containers: [{ name, resources }] }
    return await world.call('PATCH', `${pods}/p/resize`, { spec }, strategic)
  }
  const good = await resize({ requests: { cpu: '150m' } })
  t.match(
    [good.status, good.json['spec']?.['containers']?.['0']?.['resources']?.['requests']],
    [200, { cpu: '150m' }],
  )
  const rows: readonly (readonly [string, object, RegExp])[] = [
    ['negative', { requests: { cpu: '-50' } }, /must be greater than or equal to 0/],
    ['beyond its limit', { requests: { cpu: '300m' } }, /must be less than or equal to cpu limit/],
    [
      'another resource',
      { requests: { 'example.com/x': '1' }, limits: { 'example.com/x': '1' } },
      /only cpu and/,
    ],
    ['removed', { limits: { cpu: null } }, /cannot be removed/],
  ]
  for (const [name, resources, message] of rows) {
    const response = await resize(resources)
    t.match([response.status, response.json['message']], [422, message], name)
  }
  t.equal((await resize({ limits: { memory: '100Mi' } })).status, 200, 'a memory limit can be lowered')
  t.equal((await resize({}, 'new')).status, 422, 'a resize cannot add a container')
  const limits = { limits: [{ type: 'Container', max: { cpu: '160m' } }] }
  const range = { apiVersion: 'v1', kind: 'LimitRange', metadata: { name: 'r' }, spec: limits }
  await world.call('POST', '/api/v1/namespaces/default/limitranges', range)
  t.match(
    (await resize({ requests: { cpu: '170m' } })).json['message'],
    /maximum cpu usage per Container is 160m/,
  )
  const running = {
    status: { phase: 'Running', containerStatuses: [{ name: 'a', image: 'x', imageID: '' }] },
  }
  await world.call('PATCH', `${pods}/p/status`, running, strategic)
  t.match((await resize({ requests: { cpu: '120m' } })).json['message'], /without support for resize/)
  await world.close()
})

void t.test('ephemeral containers can be added but not changed or removed', async (t) => {
  const world = await withPod()
  const add = async (container: object) => {
    const spec = { ephemeralContainers: [container] }
    return await world.call('PATCH', `${pods}/p/ephemeralcontainers`, { spec }, strategic)
  }
  const debug = { name: 'debug', image: 'busybox', targetContainerName: 'a' }
  for (const wrong of [
    { ...debug, name: 'a' },
    { name: 'debug' },
    { ...debug, ports: [{ containerPort: 80 }] },
    { ...debug, resources: { requests: { cpu: '1' } } },
    { ...debug, targetContainerName: 'nobody' },
    { ...debug, livenessProbe: { exec: { command: ['true'] } } },
  ])
    t.equal((await add(wrong)).status, 422, JSON.stringify(wrong))
  t.equal((await add(debug)).status, 200)
  t.equal((await add({ ...debug, image: 'other' })).status, 422)
  const none = { spec: { ephemeralContainers: null } }
  t.equal((await world.call('PATCH', `${pods}/p/ephemeralcontainers`, none, strategic)).status, 422)
  await world.close()
})

void t.test('static pods cannot be changed through these subresources', async (t) => {
  const world = await withPod({ annotations: { 'kubernetes.io/config.mirror': 'x' } }, 'n1')
  const spec = { containers: [{ name: 'a', resources: { requests: { cpu: '150m' } } }] }
  t.equal((await world.call('PATCH', `${pods}/p/resize`, { spec }, strategic)).status, 422)
  await world.close()
})
