import assert from 'node:assert/strict'
import {
  type ApiClient, ApiError, type ApiObject, type Cluster, type ClusterOptions, type Faults, type Kubernetes, type Manifest,
  type ProcessState, type Resource, type ResourceClient, resources, startCluster, version, type WaitOptions,
  type WatchEvent, type WatchStream,
} from 'skedia'
import { faults, keep, linearizable, type Run, type Schedule, simulate, StoreError } from 'skedia/testing'
import { assertFields, skedia } from './command.mjs'

const map: Kubernetes.ConfigMap = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' }, data: { n: '1' } }
const manifests: Manifest[] = [map]
const options: ClusterOptions = { isolation: 'sim', members: 3, apiservers: 1, nodes: 1, runtime: 'fake', seed: 2, manifests }
const cluster: Cluster = await startCluster(options)
const client: ApiClient = cluster.client
const maps: ResourceClient<Kubernetes.ConfigMap> = client.resource(resources.configMaps, 'default')
const wait: WaitOptions = { timeoutMs: 30_000 }

const { resourceVersion } = await maps.list()
const watch: WatchStream<Kubernetes.ConfigMap> = await maps.watch({ resourceVersion, fieldSelector: 'metadata.name=a' })
await maps.update({ ...(await maps.get('a')), data: { n: '2' } })
const event: WatchEvent<Kubernetes.ConfigMap> | undefined = await watch.read()
assert.equal(event?.type === 'MODIFIED' && event.object.data?.n, '2')
watch.cancel()
assert.equal((await maps.patch('a', { data: { n: '3' } }, { type: 'merge' })).data?.n, '3')
await maps.delete('a')
await assert.rejects(maps.get('a'), (error) => error instanceof ApiError && error.code === 404 && error.reason === 'NotFound')
const untyped: Resource<ApiObject> = { group: '', version: 'v1', kind: 'Namespace', resource: 'namespaces', namespaced: false }
assert.equal((await client.resource(untyped).get('default')).metadata.name, 'default')

// Since 0.3.0, a Job's simulated pod succeeds by itself. Any other pod stays Running.
await cluster.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'a' }, spec: { containers: [{ name: 'a', image: 'a' }] } })
const phase = async () => (await client.resource(resources.pods, 'default').get('a')).status?.phase
await cluster.waitFor('the pod', async () => (await phase()) === 'Running', wait)
await cluster.sleep(3000)
assert.equal(await phase(), 'Running')

const injected: Faults = cluster.faults
const killed = await injected.kill('leader')
assert.notEqual(await cluster.leader({ not: killed }), killed)
const states: readonly ProcessState[] = await cluster.status()
assert.equal(states.find(({ name }) => name === killed)?.state, 'down')
await injected.start(killed)
await injected.resume(await injected.pause('a1'))
await injected.partition([['m1'], 'rest'])
await injected.heal()
assert.throws(() => cluster.kubeconfigPath)
await cluster.close()
await assert.rejects(startCluster({ nodes: -1 }), TypeError)

const schedule: Schedule = []
const run: Run = await simulate(schedule, { members: 3, seed: 1 })
assert.equal(linearizable(run), true)
assert.deepEqual([typeof faults({ countMax: 1 }).map, typeof keep, typeof StoreError], ['function', 'function', 'function'])

assert.match(version, /^\d+\.\d+\.\d+/)
const failure = JSON.parse(skedia(64, 'up', '--json', '--no-such-flag'))
assertFields(failure, { string: 'message docs', object: 'fix' })
assert.deepEqual([failure.v, failure.type, failure.code, failure.exitCode], [1, 'error', 'E_USAGE', 64])
