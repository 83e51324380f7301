/** Minimal PVs, PVCs and StorageClasses for tests. */
import type {
  PersistentVolume,
  PersistentVolumeClaim,
  StorageClass,
  Unsaved,
} from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import type { PersistentVolumeClaimSpec, PersistentVolumeSpec } from '../../lib/api/types.ts'

export function volumeOf(
  name: string,
  spec: PersistentVolumeSpec & { readonly storage?: string } = {},
  more: Partial<PersistentVolume['metadata']> & { readonly phase?: string } = {},
): PersistentVolume {
  const { storage = '1Gi', ...rest } = spec
  const { phase = 'Available', ...metadata } = more
  return persisted<Unsaved<PersistentVolume>>({
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: persistedMeta({ name, ...metadata }),
    spec: {
      capacity: { storage },
      accessModes: ['ReadWriteOnce'],
      persistentVolumeReclaimPolicy: 'Retain',
      hostPath: { path: `/data/${name}` },
      ...rest,
    },
    status: { phase },
  })
}

export function claimOf(
  name: string,
  spec: PersistentVolumeClaimSpec & { readonly storage?: string } = {},
  metadata: Partial<PersistentVolumeClaim['metadata']> = {},
): PersistentVolumeClaim {
  const { storage = '1Gi', ...rest } = spec
  return persisted<Unsaved<PersistentVolumeClaim>>({
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: persistedMeta({ name, namespace: 'default', uid: `uid-${name}`, ...metadata }),
    spec: {
      accessModes: ['ReadWriteOnce'],
      resources: { requests: { storage } },
      storageClassName: '',
      ...rest,
    },
    status: { phase: 'Pending' },
  })
}

export function classOf(name: string, more: Partial<StorageClass> = {}): StorageClass {
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: persistedMeta({ name }),
    provisioner: 'example.com/disks',
    reclaimPolicy: 'Delete',
    volumeBindingMode: 'Immediate',
    ...more,
  }
}

export function defaultClassOf(name: string, more: Partial<StorageClass> = {}): StorageClass {
  const annotations = { 'storageclass.kubernetes.io/is-default-class': 'true' }
  return classOf(name, { ...more, metadata: persistedMeta({ name, annotations, ...more.metadata }) })
}
