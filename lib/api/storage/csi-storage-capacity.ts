/** CSIStorageCapacity (storage.k8s.io/v1): the storage available in one topology segment. */
import { immutableProblems } from '../apps/workload-validation.ts'
import { amountProblems } from '../core/resource-validation.ts'
import { column, nameColumn } from '../meta/columns.ts'
import { collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import type { CSIStorageCapacity } from '../types.ts'

function validate({ storageClassName, nodeTopology, capacity = 0 }: CSIStorageCapacity): FieldErrors {
  return collect(
    requireText('storageClassName', storageClassName, dns1123SubdomainProblems),
    validateLabelSelector(nodeTopology, 'nodeTopology'),
    amountProblems('capacity', 'storage', capacity),
  )
}

export const csiStorageCapacities = defineKind<CSIStorageCapacity>({
  group: 'storage.k8s.io',
  version: 'v1',
  kind: 'CSIStorageCapacity',
  resource: 'csistoragecapacities',
  namespaced: true,
  definition: 'io.k8s.api.storage.v1.CSIStorageCapacity',
  updatesUnconditionally: false,
  validate,
  validateUpdate: (next, previous) => [
    ...immutableProblems(next.nodeTopology, previous.nodeTopology, 'nodeTopology'),
    ...immutableProblems(next.storageClassName, previous.storageClassName, 'storageClassName'),
  ],
  columns: [
    nameColumn(),
    column('StorageClassName', 'Name of the StorageClass.', ({ storageClassName }) => storageClassName ?? ''),
    column('Capacity', 'Available capacity.', ({ capacity }) => String(capacity ?? '<unset>')),
  ],
})
