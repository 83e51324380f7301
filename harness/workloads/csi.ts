/**
 * Provisions, attaches, expands and deletes volumes of the model API's CSI driver. Its pods are assigned to
 * nodes without a kubelet, because the simulated kubelet cannot mount such volumes.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { valueAt } from '../../lib/api/meta/json.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { uniqueVolumeName } from '../../lib/api/storage/csi-volumes.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import type { ApiWrite } from '../../lib/client/model/api-backend.ts'
import type { ObjectLog } from '../../lib/client/model/object-log.ts'
import { csiClass } from '../checkers/invariants/workload-names.ts'
import { indexes } from './applications.ts'
import { claimSpec, sampleTemplateOf } from './manifests.ts'
import type { SimUser } from './user.ts'
import { eitherBoolean, verb, type SimWorkload } from './workload.ts'

interface ClaimUse {
  readonly claimName: string
  readonly nodeName: string
  /** Whether all other pods are deleted first. */
  readonly replaces: boolean
}

const driver = 'csi.example.com'
/** The driver fails all calls for a PersistentVolume with this annotation. */
const driverDown = 'example.com/driver-down'
const names = ['csi-a', 'csi-a', 'csi-b']
const nodeNames = ['csi-1', 'csi-2']

export const csiWorkload: SimWorkload = {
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
    use: verb({ claimName: names, nodeName: nodeNames, replaces: eitherBoolean }, useClaim),
    // A second node wants the volume so soon that a cache may still lack the volume's first attachment.
    move: verb({ afterMs: [30, 300], replaces: eitherBoolean }, async (user, { afterMs, replaces }) => {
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
    // The deletion of a volume fails for a while, and an administrator uses that time to change its policy to
    // Retain.
    rescue: verb({}, async (user) => {
      const name = `csi-rescued-${user.serial}`
      const claim = await user.create(persistentVolumeClaims, name, { spec: claimSpec(csiClass) })
      const volume = `pvc-${claim.metadata.uid}`
      await user.sleep(300)
      await user.patch(persistentVolumes, volume, { metadata: { annotations: { [driverDown]: 'yes' } } })
      try {
        await user.delete(persistentVolumeClaims, name)
        await user.sleep(500)
      } finally {
        await user.patch(persistentVolumes, volume, {
          metadata: { annotations: { [driverDown]: null } },
          spec: { persistentVolumeReclaimPolicy: 'Retain' },
        })
      }
    }),
    // As a kubelet does, this reports a volume as mounted until some time after its pod is gone.
    mount: verb({}, async (user) => {
      const claimName = 'csi-mounted'
      const nodeName = 'csi-1'
      await user.create(nodes, nodeName, {
        spec: { taints: [{ key: 'example.com/reserved', effect: 'NoSchedule' }] },
      })
      await useClaim(user, { claimName, nodeName, replaces: false })
      await user.sleep(500)
      const volumeHandle = `pvc-${user.recall(persistentVolumeClaims, claimName)?.metadata.uid}`
      await user.patch(
        nodes,
        nodeName,
        { status: { volumesInUse: [uniqueVolumeName({ driver, volumeHandle })] } },
        'status',
      )
      await deleteAllPods(user)
      await user.sleep(2000)
      await user.delete(nodes, nodeName)
    }),
  },
  // Delete the nodes and the terminating pods, because no kubelet unmounts a volume or ends a graceful
  // deletion.
  finish: async (user) => {
    for (const { metadata } of user.all(nodes))
      if (nodeNames.includes(metadata.name)) await user.delete(nodes, metadata.name)
    for (const { metadata } of user.all(pods))
      if (metadata.deletionTimestamp) await user.delete(pods, metadata.name, { gracePeriodSeconds: 0 })
  },
}

/** Whether the model's driver fails this request. */
export function isDriverDown(objects: ObjectLog, { subresource, body }: ApiWrite): boolean {
  if (subresource !== 'storage') return false
  const volume = objects.get(persistentVolumes, String(valueAt(body, ['request', 'volumeId'])))
  return volume?.metadata.annotations?.[driverDown] !== undefined
}

async function deleteAllPods(user: SimUser): Promise<void> {
  for (const { metadata } of user.all(pods)) await user.delete(pods, metadata.name, { gracePeriodSeconds: 0 })
}

async function useClaim(user: SimUser, { claimName, nodeName, replaces }: ClaimUse): Promise<void> {
  await user.ensure(persistentVolumeClaims, claimName, { spec: claimSpec(csiClass) })
  if (replaces) await deleteAllPods(user)
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName } }]
  await user.create(pods, '', { ...sampleTemplateOf('user', 1, { nodeName, volumes }) })
}
