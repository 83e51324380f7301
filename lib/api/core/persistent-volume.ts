/**
 * PersistentVolume (v1): storage that outlives pods.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidatePersistentVolume), printers.go.
 */
import { immutableProblems } from '../apps/workload-validation.ts'
import type { Features } from '../features.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, unset } from '../meta/columns.ts'
import { checkEnum, collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, notSupported, required } from '../meta/field-error.ts'
import { deepEqual, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems } from '../meta/names.ts'
import { formatQuantity, tryParseQuantity } from '../meta/quantity.ts'
import type { PersistentVolume, PersistentVolumeSpec } from '../types.ts'
import { accessModesText, validateAccessModes } from './access-modes.ts'
import { classNameProblems, volumeModeProblems } from './claim-validation.ts'
import { backstepProblems } from './path-validation.ts'
import { validateNodeSelector } from './scheduling-validation.ts'
import { validateStorageSource } from './storage-source-validation.ts'
import { setStorageSourceDefaults } from './volume-defaults.ts'
import { deprecatedSourceWarnings } from './volume-warnings.ts'

const reclaimPolicies = ['Delete', 'Recycle', 'Retain']
const plainFields = new Set([
  'accessModes',
  'capacity',
  'claimRef',
  'mountOptions',
  'nodeAffinity',
  'persistentVolumeReclaimPolicy',
  'storageClassName',
  'volumeAttributesClassName',
  'volumeMode',
])

function setDefaults(volume: PersistentVolume): PersistentVolume {
  const filled = withDefaults(volume.spec ?? {}, {
    persistentVolumeReclaimPolicy: 'Retain',
    volumeMode: 'Filesystem',
  })
  const spec = setStorageSourceDefaults(filled)
  return withFields(volume, { spec, status: withDefaults(volume.status ?? {}, { phase: 'Pending' }) })
}

/** The volume source fields that are set. A valid spec has exactly one. */
export function volumeSourcesOf(spec: PersistentVolumeSpec): { readonly [field: string]: unknown } {
  return Object.fromEntries(
    Object.entries(spec).filter(([field, value]) => !plainFields.has(field) && value !== undefined),
  )
}

function localProblems({ local, nodeAffinity }: PersistentVolumeSpec): FieldErrors {
  const field = 'spec.nodeAffinity.required'
  return collect(
    local && requireText('spec.local.path', local.path, backstepProblems),
    local && !nodeAffinity && required('spec.nodeAffinity', 'Local volume requires node affinity'),
    nodeAffinity &&
      (nodeAffinity.required
        ? validateNodeSelector(field, nodeAffinity.required)
        : required(field, 'must specify required node constraints')),
  )
}

function validate({ metadata, spec }: PersistentVolume): FieldErrors {
  if (spec === undefined) return [required('spec')]
  const sources = Object.keys(volumeSourcesOf(spec))
  const at = 'spec.persistentVolumeReclaimPolicy'
  const policy = spec.persistentVolumeReclaimPolicy ?? ''
  return collect(
    validateAccessModes(spec.accessModes, 'spec.accessModes'),
    capacityProblems(spec),
    sources.length === 0 && required('spec', 'must specify a volume type'),
    sources
      .slice(1)
      .map((extra) => forbiddenField(`spec.${extra}`, 'may not specify more than 1 volume type')),
    checkEnum(at, policy, reclaimPolicies),
    policy === 'Recycle' &&
      /^\/+$/.test(spec.hostPath?.path ?? '') &&
      forbiddenField(at, "may not be 'recycle' for a hostPath mount of '/'"),
    classNameProblems(spec.storageClassName, 'spec.storageClassName'),
    volumeModeProblems(spec.volumeMode, 'spec.volumeMode'),
    validateStorageSource('spec', metadata.name ?? '', spec),
    localProblems(spec),
    referenceProblems(spec),
  )
}

function capacityProblems({ capacity }: PersistentVolumeSpec): FieldErrors {
  if (capacity === undefined) return [required('spec.capacity')]
  const names = Object.keys(capacity)
  const storage = tryParseQuantity(capacity['storage'])
  if (storage === undefined || names.length > 1) return [notSupported('spec.capacity', names, ['storage'])]
  if (storage.nano > 0n) return []
  return [invalidValue('spec.capacity[storage]', formatQuantity(storage), 'must be greater than zero')]
}

function attributesClassProblems({ spec }: PersistentVolume, { gates }: Features): FieldErrors {
  if (!gates.VolumeAttributesClass || spec?.volumeAttributesClassName === undefined) return []
  return collect(
    requireText('spec.volumeAttributesClassName', spec.volumeAttributesClassName, dns1123SubdomainProblems),
    !spec.csi && required('spec.csi', 'has to be specified when using volumeAttributesClassName'),
  )
}

function validateUpdate(
  { spec: next = {} }: PersistentVolume,
  { spec: previous = {} }: PersistentVolume,
): FieldErrors {
  const at = 'spec.persistentvolumesource'
  return collect(
    !deepEqual(volumeSourcesOf(next), volumeSourcesOf(setStorageSourceDefaults(previous))) &&
      forbiddenField(at, `${at} is immutable after creation`),
    immutableProblems(next.volumeMode, previous.volumeMode, 'spec.volumeMode'),
    previous.nodeAffinity && immutableProblems(next.nodeAffinity, previous.nodeAffinity, 'spec.nodeAffinity'),
    previous.volumeAttributesClassName !== undefined &&
      next.volumeAttributesClassName === undefined &&
      forbiddenField('spec.volumeAttributesClassName', 'update from non-nil value to nil is forbidden'),
  )
}

function claimText({ spec }: PersistentVolume): string {
  return spec?.claimRef === undefined ? '' : `${spec.claimRef.namespace ?? ''}/${spec.claimRef.name ?? ''}`
}

function phaseText({ metadata, status }: PersistentVolume): string {
  return metadata?.deletionTimestamp === undefined ? (status?.phase ?? '') : 'Terminating'
}

const columns: readonly TableColumn<PersistentVolume>[] = [
  nameColumn(),
  column('Capacity', 'Capacity of the volume.', ({ spec }) => String(spec?.capacity?.['storage'] ?? '')),
  column('Access Modes', 'Access modes of the volume.', ({ spec }) => accessModesText(spec?.accessModes)),
  column(
    'Reclaim Policy',
    'What happens to the volume when its claim is deleted.',
    ({ spec }) => spec?.persistentVolumeReclaimPolicy ?? '',
  ),
  column('Status', 'Phase of the volume.', phaseText),
  column('Claim', 'The claim bound to the volume.', claimText),
  column('StorageClass', 'StorageClass of the volume.', ({ spec }) => spec?.storageClassName ?? ''),
  column(
    'VolumeAttributesClass',
    'VolumeAttributesClass of the volume.',
    ({ spec }) => spec?.volumeAttributesClassName || unset,
  ),
  column('Reason', 'Reason for the current phase.', ({ status }) => status?.reason ?? ''),
  ageColumn(),
  column('VolumeMode', 'Filesystem or Block.', ({ spec }) => spec?.volumeMode || unset, { wide: true }),
]

function referenceProblems({ csi, iscsi }: PersistentVolumeSpec): FieldErrors {
  const secrets = [
    'controllerPublishSecretRef',
    'controllerExpandSecretRef',
    'nodePublishSecretRef',
    'nodeExpandSecretRef',
  ] as const
  return collect(
    csi && requireText('spec.csi.volumeHandle', csi.volumeHandle),
    secrets
      .filter((name) => csi?.[name])
      .flatMap((name) =>
        collect(
          requireText(`spec.csi.${name}.name`, csi?.[name]?.name, dns1123SubdomainProblems),
          requireText(`spec.csi.${name}.namespace`, csi?.[name]?.namespace, dns1123LabelProblems),
        ),
      ),
    iscsi?.secretRef && requireText('spec.iscsi.secretRef.name', iscsi.secretRef.name),
  )
}

function warnings({ spec = {} }: PersistentVolume): readonly string[] {
  const recycling =
    'spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic provisioning.'
  return [
    ...deprecatedSourceWarnings(spec, 'spec'),
    ...(spec.persistentVolumeReclaimPolicy === 'Recycle' ? [recycling] : []),
  ]
}

export const persistentVolumes = defineKind<PersistentVolume>({
  group: '',
  version: 'v1',
  kind: 'PersistentVolume',
  resource: 'persistentvolumes',
  namespaced: false,
  definition: 'io.k8s.api.core.v1.PersistentVolume',
  deletionReturnsObject: true,
  shortNames: ['pv'],
  hasStatus: true,
  setDefaults,
  prepareForCreate: (volume) => ({ ...volume, status: { phase: 'Pending' } }),
  validate: (volume, features) => collect(validate(volume), attributesClassProblems(volume, features)),
  validateUpdate,
  warnings,
  columns,
})
