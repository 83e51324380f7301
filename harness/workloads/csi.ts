/**
 * Provisions, attaches, expands and deletes volumes of the model API's CSI driver. Its pods are assigned to
 * nodes without a kubelet, because the simulated kubelet cannot mount such volumes.
 */
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import { csiClass } from '../checkers/invariants/workload-names.ts'
import { indexes } from './applications.ts'
import { claimSpec, templateOf } from './manifests.ts'
import type { User } from './user.ts'
import { flag, verb, type Workload } from './workload.ts'

interface ClaimUse {
  readonly claimName: string
  readonly nodeName: string
  /** Whether all other pods are deleted first. */
  readonly replaces: boolean
}

const driver = 'csi.example.com'
const names = ['csi-a', 'csi-a', 'csi-b']
const nodeNames = ['csi-1', 'csi-2']

export const csiWorkload: Workload = {
  name: 'csi',
  controllers: [
    'persistentvolume-binder-controller',
    'persistentvolume-protection-controller',
    'persistentvolumeclaim-protection-controller',
    'persistentvolume-expander-controller',
    'persistentvolume-attach-detach-controller',
  ],
  setUp: async (user) => {
    for (const nodeID of nodeNames)
      await user.ensure(csiNodes, nodeID, { spec: { drivers: [{ name: driver, nodeID }] } })
    await user.ensure(storageClasses, csiClass, { provisioner: driver, allowVolumeExpansion: true })
  },
  verbs: {
    use: verb({ claimName: names, nodeName: nodeNames, replaces: flag }, useClaim),
    // The second node wants a new volume so soon that its first attachment may be missing from a cache.
    move: verb({ afterMs: [30, 300], replaces: flag }, async (user, { afterMs, replaces }) => {
      const claimName = `csi-moved-${user.serial}`
      await useClaim(user, { claimName, nodeName: 'csi-2', replaces: false })
      await user.sleep(afterMs)
      await useClaim(user, { claimName, nodeName: 'csi-1', replaces })
    }),
    'delete-pod': verb({ index: indexes }, (user, { index }) =>
      user.withOne(pods, index, ({ metadata }) =>
        user.delete(pods, metadata.name, { gracePeriodSeconds: 0 }),
      ),
    ),
    expand: verb({ name: names, storage: ['2Gi', '3Gi'] }, (user, { name, storage }) =>
      user.patch(persistentVolumeClaims, name, { spec: { resources: { requests: { storage } } } }),
    ),
    'delete-claim': verb({ name: names }, (user, { name }) => user.delete(persistentVolumeClaims, name)),
  },
  // No kubelet ends a graceful deletion.
  finish: async (user) => {
    for (const { metadata } of user.all(pods))
      if (metadata.deletionTimestamp) await user.delete(pods, metadata.name, { gracePeriodSeconds: 0 })
  },
}

async function useClaim(user: User, { claimName, nodeName, replaces }: ClaimUse): Promise<void> {
  await user.ensure(persistentVolumeClaims, claimName, { spec: claimSpec(csiClass) })
  for (const { metadata } of replaces ? user.all(pods) : [])
    await user.delete(pods, metadata.name, { gracePeriodSeconds: 0 })
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName } }]
  await user.create(pods, '', { ...templateOf('user', 1, { nodeName, volumes }) })
}
