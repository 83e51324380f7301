/**
 * PersistentVolumeClaim (v1): a request for storage.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidatePersistentVolumeClaim*), printers.go.
 */
import { immutableProblems } from '../apps/workload-validation.ts'
import type { Column } from '../kind.ts'
import { ageColumn, column, nameColumn, unset } from '../meta/columns.ts'
import { checkEnum, checkText, collect, type Problems } from '../meta/field-checks.ts'
import { type FieldError, forbiddenField } from '../meta/field-error.ts'
import { deepEqual, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { compareQuantities } from '../meta/quantity.ts'
import type { PersistentVolumeClaim, PersistentVolumeClaimSpec } from '../types.ts'
import { accessModesText } from './access-modes.ts'
import { setClaimDefaults } from './claim-defaults.ts'
import { validateClaimSpec } from './claim-validation.ts'
import { fractionWarnings, validateAmounts } from './resource-validation.ts'
import { storageOf } from './volume-binding.ts'

const classAnnotation = 'volume.beta.kubernetes.io/storage-class'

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
    ...(isBound ? { resources: { ...spec.resources, requests } } : {}),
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

function phaseText({ metadata, status }: PersistentVolumeClaim): string {
  return metadata?.deletionTimestamp === undefined ? (status?.phase ?? '') : 'Terminating'
}

function isBound({ spec }: PersistentVolumeClaim): boolean {
  return (spec?.volumeName ?? '') !== ''
}

const columns: readonly Column<PersistentVolumeClaim>[] = [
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
  return name === 'storage' || name.includes('/') ? [] : ['must be "storage" or a qualified name']
}

function validateStatusUpdate({ status = {} }: PersistentVolumeClaim): Problems {
  return collect(
    validateAmounts('status.capacity', status.capacity),
    validateAmounts('status.allocatedResources', status.allocatedResources, resourceKeyProblems),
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
  prepareForCreate: (claim) => ({ ...claim, status: { phase: 'Pending' } }),
  validate: ({ spec }) => validateClaimSpec(spec, 'spec'),
  validateUpdate: (next, previous) =>
    collect(
      validateUpdate(next, previous),
      immutableProblems(
        next.metadata.annotations?.[classAnnotation],
        previous.metadata.annotations?.[classAnnotation],
        `metadata.annotations[${classAnnotation}]`,
      ),
    ),
  validateStatusUpdate,
  warnings,
  columns,
})
