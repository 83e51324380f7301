/**
 * CSI volume names, attachment names and capabilities, which controllers and kubelets must compute
 * identically.
 *
 * Source: kubelet `volume/csi` (getAttachmentName, csi_client.go), `volume/util` (GetUniqueVolumeName).
 */
import type { PersistentVolumeSpec } from '../types.ts'
import type { CsiVolumeCapability } from './csi-calls.ts'

/** Marks a node whose volumes the attach-detach controller attaches and reports. */
export const managedAttachAnnotation = 'volumes.kubernetes.io/controller-managed-attach-detach'

export interface CsiVolume {
  readonly driver: string
  readonly volumeHandle: string
}

/** The name used in a Node's `status.volumesInUse` and `status.volumesAttached`. */
export function uniqueVolumeName({ driver, volumeHandle }: CsiVolume): string {
  return `kubernetes.io/csi/${driver}^${volumeHandle}`
}

/** The VolumeAttachment name for a volume and node. `sha256` must return a hex digest. */
export function attachmentNameOf(
  { driver, volumeHandle }: CsiVolume,
  nodeName: string,
  sha256: (text: string) => string,
): string {
  return `csi-${sha256(`${volumeHandle}${driver}${nodeName}`)}`
}

const accessModes: Readonly<Record<string, string>> = {
  ReadWriteMany: 'MULTI_NODE_MULTI_WRITER',
  ReadOnlyMany: 'MULTI_NODE_READER_ONLY',
  ReadWriteOnce: 'SINGLE_NODE_WRITER',
  ReadWriteOncePod: 'SINGLE_NODE_WRITER',
}

/** Derives the CSI volume capability from the most permissive access mode. */
export function volumeCapabilityOf(
  spec: Pick<PersistentVolumeSpec, 'accessModes' | 'mountOptions' | 'volumeMode'> & {
    readonly fsType?: string | undefined
  },
): CsiVolumeCapability {
  const widest = Object.keys(accessModes).find((mode) => spec.accessModes?.includes(mode)) ?? 'ReadWriteOnce'
  const accessMode = { mode: accessModes[widest] ?? 'SINGLE_NODE_WRITER' }
  if (spec.volumeMode === 'Block') return { block: {}, accessMode }
  return { mount: { fsType: spec.fsType ?? '', mountFlags: spec.mountOptions ?? [] }, accessMode }
}
