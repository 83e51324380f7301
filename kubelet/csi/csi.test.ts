import { mkdtempSync } from 'node:fs'
import t from 'tap'
import { nodes } from '../../lib/api/core/node.ts'
import { csiDrivers } from '../../lib/api/storage/csi-driver.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { attachmentNameOf } from '../../lib/api/storage/csi-volumes.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import { TestApi } from '../../lib/client/testing/test-api.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { enumField, flag, int, repeated, text } from '../../lib/platform/encoding/protobuf/field.ts'
import {
  decodeSparseMessage,
  encodeSparseMessage,
  many,
  map,
  type MessageTable,
  one,
} from '../../lib/platform/encoding/protobuf/sparse.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { DraPlugins } from '../devices/dra-plugins.ts'
import { CsiTestDriver, type TestDriverOptions } from '../testing/csi-test-driver.ts'
import { podWithSpec } from '../testing/pod-fixtures.ts'
import { CsiRegistry } from './csi-registry.ts'
import { type CsiMount, CsiVolumes } from './csi-volumes.ts'
import { LinuxCsiHost } from './linux-csi-host.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'error' })
const { signal } = new AbortController()
const name = 'folders.example.com'
const csi = { driver: name, volumeHandle: 'vol-1', fsType: 'ext4' }
const attachment = attachmentNameOf(csi, 'n1', (text) => toHex(platform.crypto.digest(text)))

t.test('messages round-trip, omitting zero values and unknown fields', (t) => {
  const inner: MessageTable = { size: int(1), on: flag(2) }
  const table: MessageTable = {
    text: text(1),
    many: repeated(text(2)),
    labels: map(3),
    kind: enumField(4, { ONE: 1 }),
    parts: many(20, inner),
  }
  const message = {
    text: 'ä',
    many: ['a', 'b'],
    labels: { k: 'v', empty: '' },
    kind: 'ONE',
    parts: [{ size: 5 * 1024 ** 4, on: true }, {}],
  }
  t.same(decodeSparseMessage(table, encodeSparseMessage(table, message)), message)
  t.same(decodeSparseMessage({ parts: one(20, {}) }, encodeSparseMessage(table, message)), {
    parts: {},
  })
  t.equal(encodeSparseMessage(table, { text: '', many: [], unknown: 1 }).length, 0)
  t.end()
})

/** A node with a driver that has registered. */
async function nodeWithDriver(
  t: { teardown(end: () => Promise<void>): void },
  options: Partial<TestDriverOptions> = {},
) {
  // Use /tmp instead of the test's own directory, because a socket's path can have at most 107 bytes.
  const rootDir = mkdtempSync('/tmp/csi-')
  const api = new TestApi(platform.clock)
  const { client } = api
  api.set(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } })
  const host = new LinuxCsiHost({ ...platform, rootDir })
  const tasks = new TaskGroup((error) => {
    throw error
  })
  const common = { platform, client, nodeName: 'n1', host, tasks }
  const registry = new CsiRegistry({
    ...common,
    deviceDrivers: new DraPlugins({ ...common, onHealthChange: () => {} }),
  })
  const driver = new CsiTestDriver({
    platform,
    name,
    rootDir,
    dataDir: `${rootDir}/data`,
    nodeId: 'id-1',
    ...options,
  })
  t.teardown(async () => {
    await driver.stop()
    await tasks.close()
    platform.files.removeTree(rootDir)
  })
  registry.start()
  await driver.start()
  const until = async (condition: () => boolean) => {
    while (!condition()) await new Promise((resolve) => setImmediate(resolve))
  }
  await until(() => driver.methodsCalled().includes('NotifyRegistrationStatus'))
  const volumes = new CsiVolumes({ ...common, registry })
  return { rootDir, api, client, host, registry, driver, volumes, until }
}

const withoutAttaching = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'CSIDriver',
  metadata: { name },
  spec: { attachRequired: false },
}

const mountOf = (podName: string): CsiMount => ({
  pod: podWithSpec({}, podName),
  volume: 'v',
  specName: 'pv-1',
  spec: { accessModes: ['ReadWriteOnce'], mountOptions: ['noatime'] },
  csi,
  isEphemeral: false,
  isReadOnly: false,
})

t.test(
  'a registered driver is published with its limit and topology until its socket is removed',
  async (t) => {
    const { client, driver, registry, until } = await nodeWithDriver(t)
    t.match((await client.resource(csiNodes).get('n1')).spec.drivers, [
      { name, nodeID: 'id-1', allocatable: { count: 5 }, topologyKeys: [`topology.${name}/node`] },
    ])
    t.equal((await client.resource(nodes).get('n1')).metadata.labels?.[`topology.${name}/node`], 'id-1')
    t.ok(registry.get(name)?.capabilities.has('STAGE_UNSTAGE_VOLUME'))
    await driver.stop()
    await until(() => registry.get(name) === undefined)
  },
)

t.test('a volume is staged once, published for each pod, and torn down in reverse', async (t) => {
  const { api, driver, volumes, host } = await nodeWithDriver(t)
  await t.rejects(volumes.mount(mountOf('a'), signal), /is not attached to this node yet/)
  api.set(volumeAttachments, {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'VolumeAttachment',
    metadata: { name: attachment },
    spec: { attacher: name, nodeName: 'n1', source: { persistentVolumeName: 'pv-1' } },
    status: { attached: true, attachmentMetadata: { device: '/dev/x' } },
  })
  driver.calls.length = 0
  const target = await volumes.mount(mountOf('a'), signal)
  t.match(target, /\/pods\/uid-a\/volumes\/kubernetes.io~csi\/pv-1\/mount$/)
  t.match(driver.calls, [
    { method: 'NodeStageVolume', request: { volumeId: 'vol-1', publishContext: { device: '/dev/x' } } },
    {
      method: 'NodePublishVolume',
      request: {
        targetPath: target,
        volumeCapability: {
          mount: { fsType: 'ext4', mountFlags: ['noatime'] },
          accessMode: { mode: 'SINGLE_NODE_WRITER' },
        },
      },
    },
  ])
  t.equal(await volumes.mount(mountOf('a'), signal), target)
  t.equal(driver.calls.length, 2, 'a mounted volume is not mounted again')
  await volumes.mount(mountOf('b'), signal)
  t.same(volumes.inUse(), [`kubernetes.io/csi/${name}^vol-1`])
  driver.calls.length = 0
  await volumes.release('uid-a')
  t.same(driver.methodsCalled(), ['NodeUnpublishVolume'], 'another pod still uses it')
  await volumes.release('uid-b')
  t.same(driver.methodsCalled().slice(1), ['NodeUnpublishVolume', 'NodeUnstageVolume'])
  t.same(host.publications(), [])
})

t.test('a failed mount is still torn down, and a failed teardown keeps its record', async (t) => {
  const { api, driver, volumes, host } = await nodeWithDriver(t)
  api.set(csiDrivers, withoutAttaching)
  driver.failing = { NodePublishVolume: 'no such disk', NodeUnpublishVolume: 'busy' }
  await t.rejects(
    volumes.mount(mountOf('a'), signal),
    /NodePublishVolume: rpc error: code = Internal desc = no such disk/,
  )
  t.same(volumes.inUse(), [], 'it was never attached')
  await t.rejects(volumes.release('uid-a'), /busy/)
  t.equal(host.publications().length, 1)
  driver.failing = {}
  await volumes.release('uid-a')
  t.same(host.publications(), [])
})

t.test('a pod does not wait for its volume to be unstaged, which is retried', async (t) => {
  const { api, driver, volumes, host, until } = await nodeWithDriver(t)
  api.set(csiDrivers, withoutAttaching)
  await volumes.mount(mountOf('a'), signal)
  driver.failing = { NodeUnstageVolume: 'busy' }
  await volumes.release('uid-a')
  t.equal(host.publications().length, 1)
  driver.failing = {}
  await until(() => host.publications().length === 0)
  t.equal(driver.methodsCalled().at(-1), 'NodeUnstageVolume')
})

t.test('paths are translated for a driver in a pod', async (t) => {
  const { api, driver, volumes, rootDir } = await nodeWithDriver(t, { isInPod: true })
  api.set(csiDrivers, withoutAttaching)
  const target = await volumes.mount(mountOf('a'), signal)
  t.ok(target.startsWith(`${rootDir}/pods/`))
  t.equal(driver.calls.at(-1)?.request['targetPath'], target.replace(rootDir, '/var/lib/kubelet'))
  t.ok(platform.files.exists(target))
})

t.test('a driver receives its requested tokens and the block access type', async (t) => {
  const { api, driver, volumes } = await nodeWithDriver(t)
  api.set(csiDrivers, {
    ...withoutAttaching,
    spec: { attachRequired: false, tokenRequests: [{ audience: 'vault' }] },
  })
  await volumes.mount({ ...mountOf('a'), spec: { volumeMode: 'Block' } }, signal)
  t.match(driver.calls.at(-1)?.request, {
    volumeCapability: { block: {} },
    volumeContext: { 'csi.storage.k8s.io/serviceAccount.tokens': /^{"vault":{"token":"token-/ },
  })
})

t.test('an inline volume requires the Ephemeral lifecycle mode', async (t) => {
  const { api, volumes } = await nodeWithDriver(t)
  const inline = { ...mountOf('a'), isEphemeral: true }
  await t.rejects(volumes.mount(inline, signal), /"Ephemeral" not supported/)
  api.set(csiDrivers, { ...withoutAttaching, spec: { volumeLifecycleModes: ['Ephemeral'] } })
  t.match(await volumes.mount(inline, signal), /mount$/)
  await t.rejects(volumes.mount(mountOf('b'), signal), /"Persistent" not supported/)
})
