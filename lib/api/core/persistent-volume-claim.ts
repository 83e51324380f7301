/**
 * PersistentVolumeClaim (v1): a request for storage.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidatePersistentVolumeClaim*), printers.go.
 */
import { immutableProblems } from '../apps/workload-validation.ts'
import type { Features } from '../features.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, unset } from '../meta/columns.ts'
import { checkEnum, checkText, collect, type FieldErrors } from '../meta/field-checks.ts'
import { type FieldError, forbiddenField } from '../meta/field-error.ts'
import { deepEqual, withFields, withValueAt } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import { compareQuantities } from '../meta/quantity.ts'
import type {
  PersistentVolumeClaim,
  PersistentVolumeClaimSpec,
  PersistentVolumeClaimStatus,
} from '../types.ts'
import { accessModesText } from './access-modes.ts'
import { setClaimDefaults, withMirroredDataSource } from './claim-defaults.ts'
import { classNameProblems, validateClaimSpec } from './claim-validation.ts'
import { amountProblems, fractionWarnings, isExtended } from './resource-validation.ts'
import { storageOf } from './volume-binding.ts'

const classAnnotation = 'volume.beta.kubernetes.io/storage-class'

const knownSources = ['/PersistentVolumeClaim', 'snapshot.storage.k8s.io/VolumeSnapshot']

const resizeStates = [
  'ControllerResizeInProgress',
  'ControllerResizeInfeasible',
  'NodeResizePending',
  'NodeResizeInProgress',
  'NodeResizeInfeasible',
]

function setDefaults(claim: PersistentVolumeClaim): PersistentVolumeClaim {
  const base = setClaimDefaults(claim)
  return base.status?.phase === undefined ? { ...base, status: { phase: 'Pending', ...base.status } } : base
}

/**
 * Drops a `dataSource` that is neither a claim nor a snapshot. Other kinds of source must use `dataSourceRef`
 * (KEP-1495).
 */
function withDataSource(
  claim: PersistentVolumeClaim,
  previous?: PersistentVolumeClaim,
): PersistentVolumeClaim {
  const { dataSource, dataSourceRef } = claim.spec ?? {}
  const isKnown = knownSources.includes(`${dataSource?.apiGroup ?? ''}/${dataSource?.kind}`)
  if (!dataSource || isKnown || dataSourceRef || previous?.spec?.dataSource || previous?.spec?.dataSourceRef)
    return withMirroredDataSource(claim)
  return withValueAt(claim, ['spec', 'dataSource'], undefined)
}

/** Copies the mutable fields from another spec. The storage request is mutable only for a bound claim. */
function withMutableFieldsOf(
  spec: PersistentVolumeClaimSpec,
  other: PersistentVolumeClaimSpec,
  isBound: boolean,
): PersistentVolumeClaimSpec {
  const volumeName = (other.volumeName ?? '') === '' ? other.volumeName : spec.volumeName
  const storageClassName = other.storageClassName === undefined ? undefined : spec.storageClassName
  const requests = { ...spec.resources?.requests, storage: other.resources?.requests?.['storage'] ?? '' }
  return withFields(spec, {
    volumeName,
    storageClassName,
    ...(isBound
      ? {
          resources: { ...spec.resources, requests },
          volumeAttributesClassName: other.volumeAttributesClassName,
        }
      : {}),
  })
}

function validateUpdate(next: PersistentVolumeClaim, previous: PersistentVolumeClaim): readonly FieldError[] {
  if (next.spec === undefined || previous.spec === undefined) return []
  const isBound = previous.status?.phase === 'Bound'
  const isChanged = !deepEqual(withMutableFieldsOf(next.spec, previous.spec, isBound), previous.spec)
  const before = storageOf(previous.spec.resources?.requests)
  const after = storageOf(next.spec.resources?.requests)
  // An expansion request can be lowered, but must stay above the current capacity.
  const isTooSmall = compareQuantities(after, storageOf(previous.status?.capacity)) <= 0
  return collect(
    isChanged &&
      forbiddenField(
        'spec',
        'spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims',
      ),
    compareQuantities(after, before) < 0 &&
      isTooSmall &&
      forbiddenField('spec.resources.requests.storage', 'field can not be less than status.capacity'),
  )
}

/** A class in the deprecated annotation can move to `storageClassName`, but cannot change. */
function classProblems(next: PersistentVolumeClaim, previous: PersistentVolumeClaim): FieldErrors {
  const after = next.metadata.annotations?.[classAnnotation]
  const before = previous.metadata.annotations?.[classAnnotation]
  const added = previous.spec?.storageClassName === undefined ? next.spec?.storageClassName : undefined
  return collect(
    immutableProblems(after ?? (before && added), before, `metadata.annotations[${classAnnotation}]`),
    before !== undefined && immutableProblems(added ?? before, before, 'spec.storageClassName'),
  )
}

/**
 * A VolumeAttributesClass that has been applied to the volume can be replaced by another, but not removed.
 */
function attributesClassProblems(
  next: PersistentVolumeClaim,
  previous: PersistentVolumeClaim,
  { gates }: Features,
): FieldErrors {
  const field = 'spec.volumeAttributesClassName'
  const name = next.spec?.volumeAttributesClassName
  if (name === previous.spec?.volumeAttributesClassName) return []
  if (!gates.VolumeAttributesClass)
    return [
      forbiddenField(field, 'update is forbidden when the VolumeAttributesClass feature gate is disabled'),
    ]
  return collect(
    !name &&
      previous.status?.currentVolumeAttributesClassName !== undefined &&
      forbiddenField(field, 'cannot be removed while status.currentVolumeAttributesClassName is set'),
  )
}

function phaseText({ metadata, status }: PersistentVolumeClaim): string {
  return metadata?.deletionTimestamp === undefined ? (status?.phase ?? '') : 'Terminating'
}

function isBound({ spec }: PersistentVolumeClaim): boolean {
  return (spec?.volumeName ?? '') !== ''
}

const columns: readonly TableColumn<PersistentVolumeClaim>[] = [
  nameColumn(),
  column('Status', 'Phase of the claim.', phaseText),
  column('Volume', 'Name of the bound volume.', ({ spec }) => spec?.volumeName ?? ''),
  column('Capacity', 'Capacity of the bound volume.', (claim) =>
    isBound(claim) ? String(claim.status?.capacity?.['storage'] ?? '') : '',
  ),
  column('Access Modes', 'Access modes of the bound volume.', (claim) =>
    isBound(claim) ? accessModesText(claim.status?.accessModes) : '',
  ),
  column('StorageClass', 'StorageClass of the claim.', ({ spec }) => spec?.storageClassName ?? ''),
  column(
    'VolumeAttributesClass',
    'VolumeAttributesClass of the claim.',
    ({ spec }) => spec?.volumeAttributesClassName || unset,
  ),
  ageColumn(),
  column('VolumeMode', 'Filesystem or Block.', ({ spec }) => spec?.volumeMode || unset, { wide: true }),
]

function resourceKeyProblems(name: string): readonly string[] {
  if (name === 'storage' || isExtended(name)) return qualifiedNameProblems(name)
  return ['must be "storage" or a qualified name outside kubernetes.io']
}

/** Validates every amount as a storage size, whatever its resource name. A size may be fractional. */
function sizeProblems(field: string, sizes: PersistentVolumeClaimStatus['capacity'] = {}): FieldErrors {
  return Object.entries(sizes).flatMap(([name, size]) => amountProblems(`${field}[${name}]`, 'storage', size))
}

function validateStatusUpdate({ status = {} }: PersistentVolumeClaim): FieldErrors {
  return collect(
    sizeProblems('status.capacity', status.capacity),
    sizeProblems('status.allocatedResources', status.allocatedResources),
    Object.keys(status.allocatedResources ?? {}).flatMap((name) =>
      checkText('status.allocatedResources', name, resourceKeyProblems),
    ),
    Object.keys(status.allocatedResourceStatuses ?? {}).flatMap((name) =>
      checkText('status.allocatedResourceStatuses', name, resourceKeyProblems),
    ),
    Object.entries(status.allocatedResourceStatuses ?? {}).flatMap(([name, state]) =>
      checkEnum(`status.allocatedResourceStatuses[${name}]`, state, resizeStates),
    ),
  )
}

function warnings({ metadata, spec }: PersistentVolumeClaim): readonly string[] {
  const deprecated = `metadata.annotations[${classAnnotation}]: deprecated since v1.8; use "storageClassName" attribute instead`
  return [
    ...fractionWarnings(spec?.resources?.requests, 'spec.resources.requests'),
    ...(metadata.annotations?.[classAnnotation] === undefined ? [] : [deprecated]),
  ]
}

export const persistentVolumeClaims = defineKind<PersistentVolumeClaim>({
  group: '',
  version: 'v1',
  kind: 'PersistentVolumeClaim',
  resource: 'persistentvolumeclaims',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.PersistentVolumeClaim',
  deletionReturnsObject: true,
  shortNames: ['pvc'],
  hasStatus: true,
  setDefaults,
  prepareForCreate: (claim) => withDataSource({ ...claim, status: {} }),
  prepareForUpdate: withDataSource,
  validate: ({ spec }, { gates }) =>
    collect(
      validateClaimSpec(spec, 'spec'),
      gates.VolumeAttributesClass &&
        classNameProblems(spec?.volumeAttributesClassName, 'spec.volumeAttributesClassName'),
    ),
  validateUpdate: (next, previous, features) =>
    collect(
      validateUpdate(next, previous),
      classProblems(next, previous),
      attributesClassProblems(next, previous, features),
    ),
  validateStatusUpdate,
  warnings,
  columns,
})
