import { statSync } from 'node:fs'
import t from 'tap'
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { claimBoundTo, provisionedByAnnotation, volumeBoundTo } from '../../lib/api/core/volume-binding.ts'
import type { Named } from '../../lib/api/persisted.ts'
import type {
  PersistentVolume,
  PersistentVolumeClaim,
  PersistentVolumeSpec,
  PodSecurityContext,
  Volume,
} from '../../lib/api/types.ts'
import { TestApi } from '../../lib/client/testing/test-api.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { podWithSpec } from '../testing/pod-fixtures.ts'
import { LinuxStorageHost } from './linux-storage-host.ts'
import { LinuxVolumeHost } from './linux-volume-host.ts'
import { NodeStorage } from './node-storage.ts'
import { missingPrograms } from '../../lib/platform/host/programs.ts'
import { skip, skipFile } from '../../lib/platform/testing/skip.ts'

if (process.platform !== 'linux') skipFile(t, 'needs Linux')

const { files, processes, clock, crypto } = createNodePlatform({ component: 'test', logLevel: 'error' })
const { signal } = new AbortController()
const mounted: Volume = { name: 'v', persistentVolumeClaim: { claimName: 'data' } }
const localPath = { driver: 'skedia.dev/local-path' }
const claim: PersistentVolumeClaim = {
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name: 'data', namespace: 'default', uid: 'u1' },
}

interface Node {
  readonly root: string
  readonly storage: NodeStorage
  readonly volumes: LinuxVolumeHost
  /** Mounts a claim that is bound to a volume of this spec. */
  mount(spec: PersistentVolumeSpec, security?: PodSecurityContext): Promise<string>
}

async function nodeIn(t: { testdir(): string }, root = t.testdir()): Promise<Node> {
  const api = new TestApi(clock)
  const { client } = api
  const volumes = new LinuxVolumeHost({ clock, files, processes, rootDir: root })
  const host = new LinuxStorageHost({ files, processes, rootDir: root })
  const storage = new NodeStorage({
    client,
    nodeName: 'n1',
    rootDir: root,
    host,
    volumes,
    clock,
    crypto,
    csi: undefined,
  })
  const labels = { 'kubernetes.io/hostname': 'n1' }
  api.set(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1', labels } })
  return {
    root,
    storage,
    volumes,
    mount: async (spec, securityContext) => {
      const volume: Named<PersistentVolume> = {
        apiVersion: 'v1',
        kind: 'PersistentVolume',
        metadata: {
          name: 'pv',
          annotations: spec.local?.path.includes('/pvc-')
            ? { [provisionedByAnnotation]: localPath.driver }
            : {},
        },
        spec,
      }
      api.set(persistentVolumes, volumeBoundTo(volume, claim))
      api.set(persistentVolumeClaims, claimBoundTo(claim, volume))
      return await storage.mount(podWithSpec({ securityContext }), mounted, signal)
    },
  }
}

t.test(
  'a local-path volume is created, mounted, found without the API, and deleted with its data',
  async (t) => {
    const node = await nodeIn(t)
    const parameters = {
      'csi.storage.k8s.io/pvc/name': 'data',
      'csi.storage.k8s.io/pvc/namespace': 'default',
    }
    const request = { name: 'pvc-1', capacityRange: { requiredBytes: 1 }, volumeCapabilities: [], parameters }
    const create = { ...localPath, method: 'CreateVolume', request } as const
    const path = `${node.root}/volumes/pvc-1_default_data`
    t.same(await node.storage.call(create, signal), { volume: { volumeId: path } })
    t.equal(files.stat(path)?.mode, 0o777)
    files.write(`${path}/kept`, 'data')
    await node.storage.call(create, signal)
    t.equal(files.readText(`${path}/kept`), 'data', 'creation is idempotent')
    t.equal(await node.mount({ local: { path } }), path)
    const found = (await node.volumes.find('uid-web', 'v')) ?? ''
    t.equal(files.readText(`${found}/kept`), 'data')
    await node.volumes.removePod('uid-web')
    t.equal(files.readText(`${path}/kept`), 'data', 'the data outlives the pod')
    const remove = { ...localPath, method: 'DeleteVolume', request: { volumeId: path } } as const
    await node.storage.call(remove, signal)
    t.notOk(files.exists(path))
    await node.storage.call(remove, signal)
  },
)

/** A volume of the node `n1` in `old`, and a copy of that cluster directory in `moved`. */
async function copiedVolume(t: { testdir(): string }, isOfEarlierRelease = false) {
  const base = t.testdir()
  const old = `${base}/old/n1/volumes/pvc-1`
  const moved = `${base}/moved/n1/volumes/pvc-1`
  files.makeDirectory(old)
  files.write(`${old}/rows`, 'before')
  if (isOfEarlierRelease) files.makeDirectory(`${base}/old/n1/checkpoints`)
  await processes.run({ command: 'cp', args: ['-a', `${base}/old`, `${base}/moved`], timeoutMs: 60_000 })
  return { base, old, moved }
}

const lacksFind = missingPrograms(files, process.env, 'feature').some(({ name }) => name === 'find')

t.test('a volume is found, and deleted, in the present directory of its node', async (t) => {
  if (lacksFind) return skip(t, 'needs GNU find')
  const { base, old, moved } = await copiedVolume(t, true)
  const node = await nodeIn(t, `${base}/moved/n1`)
  const sibling = await nodeIn(t, `${base}/moved/n2`)
  t.equal(await node.mount({ local: { path: old } }), moved)
  t.equal(await sibling.mount({ local: { path: old } }), moved)
  await node.storage.call({ ...localPath, method: 'DeleteVolume', request: { volumeId: old } }, signal)
  t.same([files.exists(old), files.exists(moved)], [true, false])
  await t.rejects(node.mount({ local: { path: old } }), /does not exist; copy it from .*old/)
})

t.test('a copy is refused if an earlier release has kept writing to the old place', async (t) => {
  if (lacksFind) return skip(t, 'needs GNU find')
  const { base, old, moved } = await copiedVolume(t, true)
  const changedNs = (path: string) => statSync(path, { bigint: true }).ctimeNs
  while (changedNs(`${old}/rows`) <= changedNs(moved)) files.write(`${old}/rows`, 'after')
  const node = await nodeIn(t, `${base}/moved/n1`)
  await t.rejects(node.mount({ local: { path: old } }), /has changed since it was copied/)
  files.removeTree(moved)
  files.rename(old, moved)
  t.equal(files.readText(`${await node.mount({ local: { path: old } })}/rows`), 'after')
})

t.test('only volume directories can be deleted', async (t) => {
  const node = await nodeIn(t)
  for (const volumeId of ['/etc', node.root, `${node.root}/volumes`, `${node.root}/volumes/../pods`, '']) {
    const call = { ...localPath, method: 'DeleteVolume', request: { volumeId } } as const
    await t.rejects(node.storage.call(call, signal), /is not a volume directory/)
  }
})

t.test('an unmountable volume fails with the reason', async (t) => {
  const refused = async (spec: PersistentVolumeSpec, reason: RegExp) =>
    t.rejects((await nodeIn(t)).mount(spec), reason)
  await refused({ nfs: { server: 'a', path: '/' } }, /of type nfs, which this node cannot mount/)
  await refused({ local: { path: '/does/not/exist' } }, /local volume "pv": .*nothing/)
  await refused({ local: { path: '/tmp' }, volumeMode: 'Block' }, /not a blockdevice but directory/)
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['n2'] }]
  const nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } }
  await refused({ local: { path: '/tmp' }, nodeAffinity }, /its nodeAffinity does not match/)
})

t.test('fsGroup is applied recursively to a local volume', async (t) => {
  const node = await nodeIn(t)
  const path = `${node.root}/disk`
  files.makeDirectory(`${path}/below`)
  files.write(`${path}/below/file`, '', { mode: 0o600 })
  const fsGroup = files.stat(path)?.gid ?? 0
  await node.mount({ local: { path } }, { fsGroup })
  t.equal(files.stat(`${path}/below`)?.mode, 0o2775)
  t.equal(files.stat(`${path}/below/file`)?.mode, 0o660)
})

t.test('a claim that is not bound is not mounted', async (t) => {
  const api = new TestApi(clock)
  const { client } = api
  api.set(persistentVolumeClaims, claim)
  const root = t.testdir()
  const storage = new NodeStorage({
    client,
    nodeName: 'n1',
    rootDir: root,
    host: new LinuxStorageHost({ files, processes, rootDir: root }),
    volumes: new LinuxVolumeHost({ clock, files, processes, rootDir: root }),
    clock,
    crypto,
    csi: undefined,
  })
  await t.rejects(storage.mount(podWithSpec(), mounted, signal), /PVC "default\/data" is not bound/)
})
