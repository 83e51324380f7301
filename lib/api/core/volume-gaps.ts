/** Volume and claim features that are accepted with a warning. See `lib/api/gaps.ts`. */
import type { FeatureGap } from '../gap.ts'
import type { KubeObject } from '../kind.ts'
import { asKind } from '../meta/as-kind.ts'
import { isArray, isObject, valueAt } from '../meta/json.ts'
import type { PersistentVolumeSpec } from '../types.ts'
import { volumeSourcesOf } from './persistent-volume.ts'
import { podIn } from './pod-warnings.ts'

const podVolumeTypes: ReadonlySet<string> = new Set([
  'configMap',
  'csi',
  'downwardAPI',
  'emptyDir',
  'ephemeral',
  'hostPath',
  'image',
  'persistentVolumeClaim',
  'projected',
  'secret',
])
const persistentTypes: ReadonlySet<string> = new Set(['csi', 'hostPath', 'local'])

function volumeSpec(object: KubeObject): PersistentVolumeSpec | undefined {
  return object.kind === 'PersistentVolume' ? (asKind('PersistentVolume', object).spec ?? {}) : undefined
}

function unmountablePodVolume(object: KubeObject): string | undefined {
  const pod = podIn(object)
  const volumes = valueAt(pod?.spec, ['volumes'])
  for (const [index, volume] of (isArray(volumes) ? volumes : []).entries()) {
    const type = Object.keys(isObject(volume) ? volume : {}).find(
      (field) => field !== 'name' && !podVolumeTypes.has(field),
    )
    if (type !== undefined) return `${pod?.path ?? ''}spec.volumes[${index}].${type}`
  }
  return undefined
}

function unmountableVolume(object: KubeObject): string | undefined {
  const type = Object.keys(volumeSourcesOf(volumeSpec(object) ?? {})).find(
    (name) => !persistentTypes.has(name),
  )
  return type === undefined ? undefined : `spec.${type}`
}

export const volumeGaps: readonly FeatureGap[] = [
  {
    what: 'pods: network storage volumes (nfs, iscsi, cephfs, …)',
    instead:
      'the kubelet cannot mount this volume type, so the pod will not start; use a claim, hostPath or csi',
    fieldIn: unmountablePodVolume,
  },
  {
    what: 'persistentvolumes: types other than csi, hostPath and local',
    instead:
      'the kubelet cannot mount this volume type, so pods that claim it will not start; use csi, hostPath or local',
    fieldIn: unmountableVolume,
  },
  {
    what: 'persistentvolumes: persistentVolumeReclaimPolicy Recycle',
    instead: 'the volume is not recycled and becomes Failed when its claim is deleted; use Delete or Retain',
    fieldIn: (object) =>
      volumeSpec(object)?.persistentVolumeReclaimPolicy === 'Recycle'
        ? 'spec.persistentVolumeReclaimPolicy'
        : undefined,
  },
]
