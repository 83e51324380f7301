/** The local-path driver, which is built into every kubelet (`kubelet/volumes/driver-calls.ts`). */
import { nodes } from '../../lib/api/core/node.ts'
import { requestedStorage } from '../../lib/api/core/volume-binding.ts'
import { toWhole } from '../../lib/api/meta/quantity.ts'
import { badRequest } from '../../lib/api/meta/status.ts'
import { localPathDriver, machineLabel } from '../../lib/api/storage/csi-calls.ts'
import type { PersistentVolumeSpec } from '../../lib/api/types.ts'
import type { ReconcileContext } from '../framework/controller.ts'
import { existence } from '../framework/reads.ts'
import { defined } from '../../lib/platform/assert.ts'
import { callDriver, type StorageDriver } from './drivers.ts'

const hostnameLabel = 'kubernetes.io/hostname'

/**
 * Like local-path-provisioner, it creates a directory on one node, with no size limit. The other nodes of
 * that machine can use it too, if its access mode allows that. A node may create a disk instead, and the
 * PersistentVolume then has an `fsType`.
 */
export function localPath(context: ReconcileContext): StorageDriver {
  return {
    refusal: ({ claim, storageClass, node }) => {
      const { selector, volumeMode, dataSource, dataSourceRef } = claim.spec
      if (node === undefined)
        return 'volumeBindingMode must be WaitForFirstConsumer: a local-path volume is created on the node of its pod'
      if (volumeMode === 'Block') return 'local-path volumes are directories: volumeMode must be Filesystem'
      if (claim.spec.volumeAttributesClassName) return 'claim.spec.volumeAttributesClassName is not supported'
      if (selector !== undefined) return 'claim.spec.selector is not supported'
      if ((dataSourceRef ?? dataSource) !== undefined) return 'claim.spec.dataSource is not supported'
      return (storageClass.mountOptions ?? []).length > 0 ? 'mountOptions are not supported' : undefined
    },
    create: async ({ name, claim, node }) => {
      const isShared = claim.spec.accessModes.some((mode) => mode.endsWith('Many'))
      const mode = isShared ? 'MULTI_NODE_MULTI_WRITER' : 'SINGLE_NODE_WRITER'
      const request = {
        name,
        capacityRange: { requiredBytes: toWhole(requestedStorage(claim)) },
        volumeCapabilities: [{ mount: {}, accessMode: { mode } }],
        parameters: {
          'csi.storage.k8s.io/pvc/namespace': claim.metadata.namespace,
          'csi.storage.k8s.io/pvc/name': claim.metadata.name,
        },
      }
      const { name: nodeName, labels } = defined(node, 'the node of a local-path volume').metadata
      const call = { driver: localPathDriver, method: 'CreateVolume', request } as const
      const { volume } = await callDriver(context, nodeName, call)
      const hostname = labels?.[hostnameLabel] ?? nodeName
      const term = (key: string, value: string) => ({
        matchExpressions: [{ key, operator: 'In', values: [value] }],
      })
      const machine = isShared && labels?.[machineLabel]
      const nodeSelectorTerms = [
        term(hostnameLabel, hostname),
        ...(machine ? [term(machineLabel, machine)] : []),
      ]
      const fsType = volume.volumeContext?.['fsType']
      return {
        local: { path: volume.volumeId, ...(fsType && { fsType }) },
        nodeAffinity: { required: { nodeSelectorTerms } },
      }
    },
    expand: async ({ spec }, sizeBytes) => {
      if (spec.local?.fsType) throw badRequest('a volume with a disk of its own cannot be expanded')
      // The capacity of a directory is not enforced, so there is nothing to do.
      return { sizeBytes, needsNode: false }
    },
    remove: async ({ spec }) => {
      const path = spec.local?.path
      const nodeName = hostOf(context, spec)
      // If the node no longer exists, there is nothing to delete.
      if (path === undefined || nodeName === undefined) return
      const call = { driver: localPathDriver, method: 'DeleteVolume', request: { volumeId: path } } as const
      await callDriver(context, nodeName, call)
    },
  }
}

/** The node that holds a local-path volume, if it still exists. */
function hostOf(context: ReconcileContext, spec: PersistentVolumeSpec | undefined): string | undefined {
  const [term] = spec?.nodeAffinity?.required?.nodeSelectorTerms ?? []
  const hostname = term?.matchExpressions?.find(({ key }) => key === hostnameLabel)?.values?.[0]
  return hostname && context.read(nodes).only(existence).get(undefined, hostname)?.metadata.name
}
