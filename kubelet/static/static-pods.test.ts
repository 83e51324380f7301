import t from 'tap'
import { pods } from '../../lib/api/core/pod.ts'
import { defaultFeatures } from '../../lib/api/features.ts'
import { createNodeCrypto } from '../../lib/platform/node/crypto.ts'
import { SimulatedNode } from '../testing/simulated-node.ts'
import type { HostProcessEntry } from './host-processes.ts'
import { isStaticPod } from './local-pod.ts'
import { parseStaticPod } from './manifest.ts'

const config = { podManifestPath: '/manifests', hostProcessesFile: '/processes.json' }
const path = '/manifests/web.yaml'
const manifest = (container: string) => `
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers: [{name: ${container}, image: "web:1", ports: [{containerPort: 80, hostPort: 80}]}]
`

async function nodeWithManifest({ isApiDown = false } = {}): Promise<SimulatedNode> {
  const node = new SimulatedNode()
  node.api.isDown = isApiDown
  node.files.makeDirectory('/manifests')
  node.files.write(path, manifest('a'))
  await node.start(config)
  await node.run(5000)
  return node
}

t.test('a static pod runs without an apiserver, and gets its mirror once one is reachable', async (t) => {
  const node = await nodeWithManifest({ isApiDown: true })
  t.same(await node.running(), ['web-n1/a/0'])
  node.api.isDown = false
  await node.run(60_000)
  const mirror = await node.pod('web-n1')
  t.match(mirror, {
    metadata: { ownerReferences: [{ kind: 'Node', name: 'n1' }] },
    status: { phase: 'Running' },
  })
  t.equal(mirror && isStaticPod(mirror), false)
  t.same(await node.running(), ['web-n1/a/0'])
})

t.test('a deleted mirror is recreated without affecting the static pod', async (t) => {
  const node = await nodeWithManifest()
  const before = await node.pod('web-n1')
  const records = await node.host.runtime.list()
  await node.api.client.resource(pods, 'default').delete('web-n1')
  await node.run(3000)
  const after = await node.pod('web-n1')
  t.not(after?.metadata.uid, before?.metadata.uid)
  t.equal(after?.status?.phase, 'Running')
  t.same(await node.host.runtime.list(), records)
})

t.test('a changed file replaces the pod, host port included; a removed file ends it', async (t) => {
  const node = await nodeWithManifest()
  node.files.write(path, manifest('b'))
  await node.run(5000)
  t.same(await node.running(), ['web-n1/b/0'])
  t.match((await node.pod('web-n1'))?.status?.containerStatuses, [{ name: 'b', ready: true }])
  node.files.remove(path)
  await node.run(5000)
  t.same([await node.host.runtime.list(), await node.pod('web-n1')], [[], undefined])
})

t.test('an invalid file, a duplicate manifest and a kubelet restart do not affect the pod', async (t) => {
  const node = await nodeWithManifest()
  const records = await node.host.runtime.list()
  node.files.write(path, 'spec: [')
  node.files.write(`${path}.bak`, manifest('b'))
  await node.stop()
  await node.start(config)
  await node.run(5000)
  t.same(await node.host.runtime.list(), records)
})

t.test('restarting without a manifest path terminates the static pods', async (t) => {
  const node = await nodeWithManifest()
  await node.stop()
  await node.start()
  await node.run(65_000)
  t.same([await node.running(), await node.pod('web-n1')], [[], undefined])
})

t.test('manifests are validated like API objects', async (t) => {
  const parse = (text: string) => () =>
    parseStaticPod(createNodeCrypto(), text, { nodeName: 'n1', path }, defaultFeatures)
  t.throws(parse(manifest('Not_A_Name')), /spec.containers\[0\].name/)
  t.throws(parse(manifest('a').replace('name: web', 'name: ../web')), /metadata.name/)
  t.throws(parse(manifest('a').replace('metadata: {name: web}', '')), /metadata.name/)
  t.throws(parse(manifest('a').replace('Pod', 'Service')), /Service/)
})

t.test('host processes are mirrored with their state, and never started as containers', async (t) => {
  const node = new SimulatedNode()
  const entry: HostProcessEntry = {
    name: 'm1',
    component: 'store',
    tier: 'control-plane',
    nodeName: 'n1',
    image: 'store:1',
    logFile: '/m1.log',
    restarts: 2,
    isReady: true,
    state: { running: {} },
  }
  await node.start(config)
  for (const isReady of [true, false]) {
    const entries = [
      { ...entry, isReady },
      { ...entry, name: 'm2', nodeName: 'n2' },
    ]
    node.files.write(config.hostProcessesFile, JSON.stringify(entries))
    await node.run(3000)
    const { items } = await node.api.client.resource(pods).list()
    t.same(
      items.map(({ metadata }) => metadata.name),
      ['store-m1'],
    )
    t.match(items[0]?.status.containerStatuses, [{ ready: isReady, restartCount: 2 }])
  }
  t.same(await node.running(), [])
})

t.test('static and critical pods are not evicted for exceeding a storage limit', async (t) => {
  const node = await nodeWithManifest()
  const volumes = [{ name: 'v', emptyDir: { sizeLimit: '1Mi' } }]
  node.host.volumes.measure = async (paths) => paths.map(() => 2 ** 30)
  node.host.volumes.find = async () => '/v'
  node.files.write(path, `${manifest('a')}  volumes: ${JSON.stringify(volumes)}`)
  await node.create('critical', { volumes, priority: 2_000_000_000 })
  await node.create('ordinary', { volumes })
  await node.run(60_000)
  const phaseOf = async (name: string) => (await node.pod(name))?.status?.phase
  t.same(await Promise.all(['web-n1', 'critical', 'ordinary'].map(phaseOf)), ['Running', 'Running', 'Failed'])
})

t.test('a static pod that 0.6.0 evicted runs again, and its mirror shows that', async (t) => {
  const node = await nodeWithManifest()
  await node.stop()
  const { runtime, network, checkpoints } = node.host
  for (const { id, podUid, sandboxId } of await runtime.list()) {
    const eviction = [
      checkpoints.markEvicted(podUid),
      runtime.kill(id, 'SIGKILL'),
      network.tearDown(sandboxId),
    ]
    await Promise.all([...eviction, node.run(1000)])
  }
  const mirror = await node.api.client.resource(pods, 'default').get('web-n1')
  node.api.set(pods, { ...mirror, status: { phase: 'Failed', reason: 'Evicted' } })
  await node.start(config)
  await node.run(60_000)
  t.same([await node.running(), (await node.pod('web-n1'))?.status?.phase], [['web-n1/a/1'], 'Running'])
})
