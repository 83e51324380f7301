/** CSINode (storage.k8s.io/v1): the storage drivers of one node. */
import { driverNameProblems } from '../core/storage-source-validation.ts'
import type { Features } from '../features.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import {
  checkEach,
  checkLength,
  checkBounds,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { deepEqual, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import type { CSINode } from '../types.ts'

function validate({ spec }: CSINode): FieldErrors {
  return collect(
    checkUnique('spec.drivers', spec?.drivers, 'name'),
    checkEach('spec.drivers', spec?.drivers, (at, { name, nodeID, topologyKeys, allocatable }) =>
      collect(
        driverNameProblems(`${at}.name`, name),
        requireText(`${at}.nodeID`, nodeID),
        checkLength(`${at}.nodeID`, nodeID, 256),
        checkBounds(`${at}.allocatable.count`, allocatable?.count, 0),
        checkUnique(`${at}.topologyKeys`, topologyKeys),
        checkEach(`${at}.topologyKeys`, topologyKeys, (field, key) =>
          requireText(field, key, qualifiedNameProblems),
        ),
      ),
    ),
  )
}

/** Driver entries can be added or removed, but only their volume limit can be modified. */
function validateUpdate(next: CSINode, previous: CSINode, { gates }: Features): FieldErrors {
  return checkEach('spec.drivers', next.spec?.drivers, (at, driver) => {
    const before = previous.spec?.drivers?.find(({ name }) => name === driver.name)
    const allocatable = gates.MutableCSINodeAllocatableCount ? before?.allocatable : driver.allocatable
    return before && !deepEqual(before, withFields(driver, { allocatable }))
      ? [invalidValue(at, driver, 'field is immutable')]
      : []
  })
}

export const csiNodes = defineKind<CSINode>({
  group: 'storage.k8s.io',
  version: 'v1',
  kind: 'CSINode',
  resource: 'csinodes',
  namespaced: false,
  deletionReturnsObject: true,
  definition: 'io.k8s.api.storage.v1.CSINode',
  updatesUnconditionally: false,
  validate,
  validateUpdate,
  columns: [
    nameColumn(),
    column('Drivers', 'Number of drivers.', ({ spec }) => (spec?.drivers ?? []).length, { type: 'integer' }),
    ageColumn(),
  ],
})
