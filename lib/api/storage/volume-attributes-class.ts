/** VolumeAttributesClass (storage.k8s.io/v1): driver parameters that a volume can change to (KEP-3751). */
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required, tooLong } from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import type { VolumeAttributesClass } from '../types.ts'

export const attributesClassFinalizer = 'kubernetes.io/vac-protection'

const parametersMax = 512
const parameterBytesMax = 256 * 1024

function validate({ driverName, parameters = {} }: VolumeAttributesClass): FieldErrors {
  const entries = Object.entries(parameters)
  return collect(
    requireText('driverName', driverName, (name) => qualifiedNameProblems(name.toLowerCase())),
    entries.length === 0 && required('parameters', 'must contain at least one key/value pair'),
    entries.length > parametersMax && tooLong('parameters', parametersMax),
    Buffer.byteLength(entries.flat().join('')) > parameterBytesMax &&
      tooLong('parameters', parameterBytesMax),
    Object.hasOwn(parameters, '') && invalidValue('parameters', '', 'field can not be empty.'),
  )
}

export const volumeAttributesClasses = defineKind<VolumeAttributesClass>({
  group: 'storage.k8s.io',
  version: 'v1',
  gate: 'VolumeAttributesClass',
  kind: 'VolumeAttributesClass',
  resource: 'volumeattributesclasses',
  namespaced: false,
  definition: 'io.k8s.api.storage.v1.VolumeAttributesClass',
  shortNames: ['vac'],
  deletionReturnsObject: true,
  validate,
  validateUpdate: (next, previous) =>
    (['driverName', 'parameters'] as const)
      .filter((field) => !deepEqual(next[field], previous[field]))
      .map((field) => forbiddenField(field, `updates to ${field} are forbidden.`)),
  columns: [
    nameColumn(),
    column('DriverName', 'Name of the CSI driver.', ({ driverName }) => driverName ?? ''),
    ageColumn(),
  ],
})
