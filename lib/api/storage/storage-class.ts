/**
 * StorageClass (storage.k8s.io/v1): parameters for dynamic volume provisioning.
 *
 * Source: pkg/apis/storage.
 */
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import {
  checkEach,
  checkEnum,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { type FieldError, forbiddenField, required } from '../meta/field-error.ts'
import { deepEqual, withDefaults } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import type { Named } from '../persisted.ts'
import type { StorageClass, TopologySelectorTerm } from '../types.ts'

const defaultAnnotations = [
  'storageclass.kubernetes.io/is-default-class',
  'storageclass.beta.kubernetes.io/is-default-class',
]
const reclaimPolicies = ['Delete', 'Retain']
const bindingModes = ['Immediate', 'WaitForFirstConsumer']

/** Whether the class is annotated as the default. */
export function isDefaultStorageClass({ metadata }: StorageClass): boolean {
  return defaultAnnotations.some((key) => metadata?.annotations?.[key] === 'true')
}

/** Returns the newest default class. Ties are broken by name. */
export function defaultStorageClassOf<C extends Named<StorageClass>>(classes: readonly C[]): C | undefined {
  const age = ({ metadata }: StorageClass) => metadata.creationTimestamp ?? ''
  const name = ({ metadata }: C) => metadata.name
  return classes
    .filter(isDefaultStorageClass)
    .toSorted((a, b) => (age(a) !== age(b) ? (age(a) > age(b) ? -1 : 1) : name(a) < name(b) ? -1 : 1))[0]
}

function validate({
  provisioner,
  reclaimPolicy,
  volumeBindingMode,
  allowedTopologies,
}: StorageClass): FieldErrors {
  return collect(
    requireText('provisioner', provisioner, (name) => qualifiedNameProblems(name.toLowerCase())),
    checkEnum('reclaimPolicy', reclaimPolicy || undefined, reclaimPolicies),
    checkEnum('volumeBindingMode', volumeBindingMode, bindingModes),
    checkUnique('allowedTopologies', allowedTopologies),
    checkEach('allowedTopologies', allowedTopologies, topologyProblems),
  )
}

function validateUpdate(next: StorageClass, previous: StorageClass): readonly FieldError[] {
  const fields = ['parameters', 'provisioner', 'reclaimPolicy', 'volumeBindingMode'] as const
  return fields
    .filter((field) => !deepEqual(next[field], previous[field]))
    .map((field) => forbiddenField(field, `updates to ${field} are forbidden.`))
}

const columns: readonly TableColumn<StorageClass>[] = [
  nameColumn({
    description: 'Name of the class.',
    suffix: (storageClass) => (isDefaultStorageClass(storageClass) ? ' (default)' : ''),
  }),
  column('Provisioner', 'The volume provisioner.', ({ provisioner }) => provisioner ?? ''),
  column(
    'ReclaimPolicy',
    'Reclaim policy of provisioned volumes.',
    ({ reclaimPolicy }) => reclaimPolicy ?? 'Delete',
  ),
  column(
    'VolumeBindingMode',
    'When volumes are provisioned and bound.',
    ({ volumeBindingMode }) => volumeBindingMode ?? 'Immediate',
  ),
  column('AllowVolumeExpansion', 'Whether volumes can be expanded.', ({ allowVolumeExpansion }) =>
    String(allowVolumeExpansion ?? false),
  ),
  ageColumn(),
]

function topologyProblems(
  at: string,
  { matchLabelExpressions: expressions }: TopologySelectorTerm,
): FieldErrors {
  const field = `${at}.matchLabelExpressions`
  if (!expressions) return [required(field)]
  return collect(
    checkUnique(field, expressions, 'key'),
    checkEach(field, expressions, (itemPath, { key, values }) =>
      collect(
        requireText(`${itemPath}.key`, key, qualifiedNameProblems),
        values?.length ? checkUnique(`${itemPath}.values`, values) : required(`${itemPath}.values`),
      ),
    ),
  )
}

export const storageClasses = defineKind<StorageClass>({
  group: 'storage.k8s.io',
  version: 'v1',
  kind: 'StorageClass',
  resource: 'storageclasses',
  namespaced: false,
  deletionReturnsObject: true,
  definition: 'io.k8s.api.storage.v1.StorageClass',
  shortNames: ['sc'],
  setDefaults: (object) => withDefaults(object, { reclaimPolicy: 'Delete', volumeBindingMode: 'Immediate' }),
  validate,
  validateUpdate,
  columns,
})
