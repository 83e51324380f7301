import t from 'tap'
import { configMaps } from '../lib/api/core/config-map.ts'
import { pods } from '../lib/api/core/pod.ts'
import type { PodSpec } from '../lib/api/types.ts'
import { AssertionFailed } from '../lib/platform/assert.ts'
import { SimWorld } from '../lib/platform/sim/index.ts'
import { createFileCheckpoints } from './host/linux-node-host.ts'
import { testContainer, podWithSpec } from './testing/pod-fixtures.ts'
import { SimulatedNode } from './testing/simulated-node.ts'

const hourMs = 3_600_000

/** A node whose pod `web` mounts the ConfigMaps `first` and `second`, and a one-hour token. */
async function nodeWithVolumes(spec: Partial<PodSpec> = {}) {
  const node = new SimulatedNode()
  const contents = new Map<string, string>()
  const { writeFiles } = node.host.volumes
  node.host.volumes.writeFiles = (request) => {
    contents.set(request.volume, Buffer.from(request.files[0]?.content ?? []).toString())
    return writeFiles(request)
  }
  const configure = (name: string, value: string) =>
    node.api.set(configMaps, {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name, namespace: 'default' },
      data: { value },
    })
  const volumes = [
    ...['first', 'second'].map((name) => ({ name, configMap: { name } })),
    { name: 'token', projected: { sources: [{ serviceAccountToken: { path: 'token' } }] } },
  ]
  for (const name of ['first', 'second']) configure(name, 'old')
  await node.start()
  const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }))
  await node.create('web', { containers: [testContainer('c', { volumeMounts })], volumes, ...spec })
  await node.run(1000)
  return { node, contents, configure }
}

async function restart(node: SimulatedNode, meanwhile: () => unknown = () => {}): Promise<void> {
  await node.stop()
  await meanwhile()
  await node.start()
  await node.run(2000)
}

function stepClock(node: SimulatedNode, byMs: number): void {
  node.machine('n1').clock.wallOffsetMs += byMs
}

t.test('an adopted pod gets new ConfigMap values and tokens', async (t) => {
  const { node, contents, configure } = await nodeWithVolumes()
  await restart(node)
  const token = contents.get('token')
  configure('first', 'new')
  await node.run(hourMs)
  t.equal(contents.get('first'), 'new')
  t.not(contents.get('token'), token)
  t.same(await node.running(), ['web/c/0'])
  await node.stop()
})

t.test('a volume whose ConfigMap is gone does not stop the updates of the others', async (t) => {
  const { node, contents, configure } = await nodeWithVolumes()
  await node.api.client.resource(configMaps, 'default').delete('first')
  const token = contents.get('token')
  configure('second', 'new')
  await node.run(hourMs)
  t.same([contents.get('first'), contents.get('second')], ['old', 'new'])
  t.not(contents.get('token'), token)
  await node.stop()
})

t.test('a pod with a long grace period gets new tokens while it terminates', async (t) => {
  const lifecycle = { preStop: { sleep: { seconds: 7000 } } }
  const volumeMounts = [{ name: 'token', mountPath: '/token' }]
  const containers = [testContainer('c', { lifecycle, volumeMounts })]
  const { node, contents } = await nodeWithVolumes({ containers, terminationGracePeriodSeconds: 7200 })
  const token = contents.get('token')
  await node.api.client.resource(pods, 'default').delete('web')
  await node.run(hourMs)
  t.same(await node.running(), ['web/c/0'])
  t.not(contents.get('token'), token)
  await node.stop()
})

for (const stepMs of [-2 * hourMs, 2 * hourMs])
  t.test(`a pod gets a new token within a minute after the clock steps by ${stepMs} ms`, async (t) => {
    const { node, contents, configure } = await nodeWithVolumes()
    const token = contents.get('token')
    stepClock(node, stepMs)
    configure('first', 'new')
    await node.run(61_000)
    t.not(contents.get('token'), token)
    t.equal(contents.get('first'), 'new')
    await node.stop()
  })

for (const stepMs of [-hourMs, hourMs])
  t.test(`a grace period keeps its length when the clock steps by ${stepMs} ms`, async (t) => {
    const lifecycle = { preStop: { sleep: { seconds: 100 } } }
    const { node } = await nodeWithVolumes({ containers: [testContainer('c', { lifecycle })] })
    await node.api.client.resource(pods, 'default').delete('web')
    await node.run(5000)
    stepClock(node, stepMs)
    await node.create('other')
    await node.run(20_000)
    t.same(await node.running(), ['web/c/0', 'other/c/0'])
    await node.run(10_000)
    t.same(await node.running(), ['other/c/0'])
    await node.stop()
  })

t.test('a crashed container restarts after its backoff, although the clock was set back', async (t) => {
  const node = new SimulatedNode()
  await node.start()
  await node.create('web', { containers: [testContainer('c', { command: ['false'] })] })
  await node.run(5000)
  stepClock(node, -hourMs)
  await node.run(10_000)
  t.equal((await node.pod('web'))?.status?.containerStatuses?.[0]?.restartCount, 2)
  await node.stop()
})

t.test('a container that ends with its node starts again at once, however often that happens', async (t) => {
  const { node } = await nodeWithVolumes()
  const { runtime } = node.host
  for (const attempt of [1, 2, 3]) {
    await restart(node, async () => {
      for (const { id } of await runtime.list()) await runtime.kill(id, 'SIGKILL')
    })
    t.same(await node.running(), [`web/c/${attempt}`])
  }
  await node.stop()
})

t.test('a pod whose checkpoint is lost keeps its container and its volumes', async (t) => {
  const { node } = await nodeWithVolumes()
  const before = await node.host.runtime.list()
  node.host.volumes.removePod = async () => {
    t.fail('the volumes are removed')
  }
  await restart(node, () => node.host.checkpoints.remove('uid-web'))
  t.same(await node.host.runtime.list(), before)
  t.equal((await node.host.network.list()).length, 1)
  await node.stop()
})

t.test('what is left of a deleted pod without a checkpoint is collected', async (t) => {
  const { node } = await nodeWithVolumes()
  await restart(node, async () => {
    await node.host.checkpoints.remove('uid-web')
    await node.api.client.resource(pods, 'default').delete('web', { gracePeriodSeconds: 0 })
  })
  const { runtime, network, volumes } = node.host
  t.same([await runtime.list(), await network.list(), await volumes.listPods()], [[], [], []])
  await node.stop()
})

t.test('a cleanup that fails is reported, and repeated until it succeeds', async (t) => {
  const { node } = await nodeWithVolumes()
  const { checkpoints } = node.host
  const { remove } = checkpoints
  checkpoints.remove = () => Promise.reject(new Error('read-only file system'))
  await node.api.client.resource(pods, 'default').delete('web')
  await node.run(300_000)
  const failures = () => node.kubelet?.problems().filter(({ code }) => code === 'cleanup-failed')
  t.match(failures(), [{ message: /read-only file system/ }])
  checkpoints.remove = remove
  await node.run(60_000)
  t.same([await checkpoints.load(), failures()], [[], []])
  await node.stop()
})

t.test('a pod stays evicted although the API could not record that before the restart', async (t) => {
  const { node } = await nodeWithVolumes()
  node.api.isDown = true
  node.usage = { filesAvailable: 100 }
  await node.run(20_000)
  t.same([await node.running(), node.api.get(pods, 'default', 'web')?.status.phase], [[], 'Running'])
  await restart(node, () => {
    node.usage = {}
    node.api.isDown = false
  })
  await node.run(30_000)
  t.same(await node.running(), [])
  t.match((await node.pod('web'))?.status, { phase: 'Failed', reason: 'Evicted' })
  await node.stop()
})

t.test('an eviction survives a power cut, with or without a checkpoint', async (t) => {
  for (let seed = 1n; seed <= 10n; seed += 1n) {
    const world = new SimWorld(seed)
    const machine = world.machine('n1')
    const open = () =>
      createFileCheckpoints(world.startProcess({ name: 'n1', machine }).platform, '/checkpoints')
    const checkpoints = open()
    if (seed % 2n === 0n) await checkpoints.save(podWithSpec({}, 'web'))
    await checkpoints.markEvicted('uid-web')
    world.cutPower(machine)
    t.ok(open().isEvicted('uid-web'))
  }
})

t.test('a failed assertion in a pod worker stops the kubelet', async (t) => {
  const { node } = await nodeWithVolumes()
  node.host.runtime.observePod = () => {
    throw new AssertionFailed('planted')
  }
  await node.run(61_000)
  t.match(node.violations, [{ message: /fatal: .*planted/ }])
})
