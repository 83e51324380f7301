/** Tests LimitRange defaulting and enforcement through the API. */
import t from 'tap'
import { type TestResponse, ServerWorld } from '../server.fixture.ts'

const core = '/api/v1/namespaces/default'

async function limited(...limits: readonly object[]): Promise<ServerWorld> {
  const world = await new ServerWorld(12n).start('a1')
  const account = { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } }
  await world.call('POST', `${core}/serviceaccounts`, account)
  const range = { apiVersion: 'v1', kind: 'LimitRange', metadata: { name: 'r' }, spec: { limits } }
  t.equal((await world.call('POST', `${core}/limitranges`, range)).status, 201)
  return world
}

function create(world: ServerWorld, spec: object): Promise<TestResponse> {
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p' }, spec }
  return world.call('POST', `${core}/pods?dryRun=All`, pod)
}

const container = (name: string, requests: object, limits: object = {}) => ({
  name,
  image: 'x',
  resources: { requests, limits },
})

void t.test('missing requests and limits are defaulted and recorded in an annotation', async (t) => {
  const defaults = { default: { cpu: '1', memory: '1Gi' }, defaultRequest: { cpu: '500m' } }
  const world = await limited({ type: 'Container', ...defaults })
  const made = await create(world, {
    containers: [
      { name: 'a', image: 'x' },
      container('b', { cpu: '1', memory: '1Gi' }, { cpu: '2', memory: '1Gi' }),
    ],
    initContainers: [container('i', { cpu: '1', memory: '1' })],
  })
  t.same(made.json['metadata']?.['annotations'], {
    'kubernetes.io/limit-ranger':
      'LimitRanger plugin set: cpu, memory request for container a; cpu, memory limit for container a; cpu, memory limit for init container i',
  })
  t.same(made.json['spec']?.['containers']?.['0']?.['resources'], {
    limits: { cpu: '1', memory: '1Gi' },
    requests: { cpu: '500m', memory: '1Gi' },
  })
  await world.close()
})

void t.test('pod constraints apply to the sum over all containers', async (t) => {
  const world = await limited({
    type: 'Pod',
    min: { cpu: '200m' },
    max: { cpu: '1', memory: '1Gi' },
    maxLimitRequestRatio: { cpu: '2' },
  })
  const messageOf = async (...containers: readonly object[]) =>
    (await create(world, { containers })).json['message']
  t.equal(
    await messageOf(container('a', { cpu: '100m' }), container('b', { cpu: '50m' }, { cpu: '900m' })),
    'pods "p" is forbidden: [minimum cpu usage per Pod is 200m, but request is 150m, maximum memory usage per Pod is 1Gi.  No limit is specified, cpu max limit to request ratio per Pod is 2, but provided ratio is 6.000000]',
  )
  const small = container('a', { cpu: '600m' }, { cpu: '600m', memory: '1Gi' })
  t.equal(await messageOf(small), undefined)
  t.equal(
    await messageOf(small, container('b', { cpu: '500m' }, { cpu: '500m' })),
    'pods "p" is forbidden: maximum cpu usage per Pod is 1, but limit is 1100m',
  )
  await world.close()
})

void t.test('claim constraints apply to the request only', async (t) => {
  const world = await limited({
    type: 'PersistentVolumeClaim',
    min: { storage: '1Gi' },
    max: { storage: '2Gi' },
  })
  const claim = async (storage: string) => {
    const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage } } }
    const object = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'c' }, spec }
    const response = await world.call('POST', `${core}/persistentvolumeclaims`, object)
    return response.json['message']
  }
  t.match(await claim('1Mi'), /minimum storage usage per PersistentVolumeClaim is 1Gi, but request is 1Mi$/)
  t.match(await claim('3Gi'), /maximum storage usage per PersistentVolumeClaim is 2Gi, but request is 3Gi$/)
  t.equal(await claim('2Gi'), undefined)
  await world.close()
})
