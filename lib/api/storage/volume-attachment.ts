/** VolumeAttachment (storage.k8s.io/v1): a request to attach a volume to a node. */
import { immutableProblems } from '../apps/workload-validation.ts'
import { persistentVolumes } from '../core/persistent-volume.ts'
import { driverNameProblems } from '../core/storage-source-validation.ts'
import type { Features } from '../features.ts'
import { allMetadata, type TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkBounds, checkText, collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { forbiddenField, required } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import type { PersistentVolumeSpec, VolumeAttachment } from '../types.ts'

function validate({ spec }: VolumeAttachment, features: Features): FieldErrors {
  const { persistentVolumeName, inlineVolumeSpec } = spec?.source ?? {}
  return collect(
    driverNameProblems('spec.attacher', spec?.attacher),
    requireText('spec.nodeName', spec?.nodeName, dns1123SubdomainProblems),
    (persistentVolumeName === undefined) === !inlineVolumeSpec &&
      required('spec.source', 'must specify exactly one of inlineVolumeSpec and persistentVolumeName'),
    checkText('spec.source.persistentVolumeName', persistentVolumeName, dns1123SubdomainProblems),
    inlineVolumeSpec && inlineVolumeProblems(inlineVolumeSpec, features),
  )
}

/** An inline volume is a CSI PersistentVolume without the fields that binding needs. */
function inlineVolumeProblems(spec: PersistentVolumeSpec, features: Features): FieldErrors {
  const at = 'spec.source.inlineVolumeSpec'
  const { claimRef, capacity = {}, nodeAffinity, storageClassName } = spec
  const volume = persistentVolumes.setDefaults({
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: {},
    spec: { ...spec, capacity: { storage: '1' } },
  })
  const isForbidden = {
    claimRef,
    nodeAffinity,
    storageClassName,
    capacity: Object.keys(capacity).length > 0,
    persistentVolumeReclaimPolicy: volume.spec?.persistentVolumeReclaimPolicy !== 'Retain',
    volumeMode: volume.spec?.volumeMode !== 'Filesystem',
  }
  return collect(
    !spec.csi && required(`${at}.csi`, 'has to be specified in the context of inline volumes'),
    Object.entries(isForbidden)
      .filter(([, isSet]) => isSet)
      .map(([field]) =>
        forbiddenField(`${at}.${field}`, 'may not be specified in the context of inline volumes'),
      ),
    persistentVolumes
      .validate(volume, features)
      .map((problem) => ({ ...problem, field: problem.field.replace(/^spec/, at) })),
  )
}

function validateStatusUpdate(
  { status }: VolumeAttachment,
  _previous: VolumeAttachment,
  { gates }: Features,
): FieldErrors {
  if (!gates.MutableCSINodeAllocatableCount) return []
  return (['attachError', 'detachError'] as const).flatMap((name) =>
    checkBounds(`status.${name}.errorCode`, status?.[name]?.errorCode, 0, 2 ** 31 - 1),
  )
}

const columns: readonly TableColumn<VolumeAttachment>[] = [
  nameColumn(),
  column('Attacher', 'The driver that attaches the volume.', ({ spec }) => spec?.attacher ?? ''),
  column('PV', 'Name of the PersistentVolume.', ({ spec }) => spec?.source?.persistentVolumeName ?? ''),
  column('Node', 'Name of the node.', ({ spec }) => spec?.nodeName ?? ''),
  column('Attached', 'Whether the volume is attached.', ({ status }) => status?.attached ?? false, {
    type: 'boolean',
  }),
  ageColumn(),
]

export const volumeAttachments = defineKind<VolumeAttachment>({
  group: 'storage.k8s.io',
  version: 'v1',
  kind: 'VolumeAttachment',
  resource: 'volumeattachments',
  namespaced: false,
  deletionReturnsObject: true,
  definition: 'io.k8s.api.storage.v1.VolumeAttachment',
  statusKeeps: allMetadata,
  hasStatus: true,
  zeroStatus: { attached: false },
  updatesUnconditionally: false,
  validate,
  validateUpdate: (next, previous) => immutableProblems(next.spec, previous.spec, 'spec'),
  validateStatusUpdate,
  columns,
})
