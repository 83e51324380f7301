/**
 * What controllers and kubelets must say alike of a CSI volume: its name among a node's volumes, the name of
 * its attachment, and how it will be used.
 *
 * Source: kubelet `volume/csi` (getAttachmentName, csi_client.go), `volume/util` (GetUniqueVolumeName).
 */
import type { PersistentVolumeSpec } from '../types.ts'
import type { CsiVolumeCapability } from './csi-calls.ts'

export interface CsiVolume {
  readonly driver: string
  readonly volumeHandle: string
}

/** As `status.volumesInUse` and `volumesAttached` of a Node name it. */
export function uniqueVolumeName({ driver, volumeHandle }: CsiVolume): string {
  return `kubernetes.io/csi/${driver}^${volumeHandle}`
}

/** The VolumeAttachment of a volume to a node. `sha256` gives hexadecimal digits. */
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

/** How a volume of these modes will be used: by the widest of them. */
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
