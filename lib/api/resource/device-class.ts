/** DeviceClass (resource.k8s.io/v1): selectors and configuration that requests for a sort of device share. */
import type { Features } from '../features.ts'
import { isExtended } from '../core/resource-validation.ts'
import { ageColumn, nameColumn } from '../meta/columns.ts'
import { checkCount, checkEach, collect, type FieldErrors } from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { withDefaults } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import type { DeviceClass } from '../types.ts'
import { claimDevicesMax, configProblems } from './claim-spec.ts'
import { selectorProblems } from './device-selector.ts'

function isExtendedResource(name: string): boolean {
  return (
    isExtended(name) &&
    !name.startsWith('requests.') &&
    qualifiedNameProblems(`requests.${name}`).length === 0
  )
}

function validate({ spec }: DeviceClass, features: Features): FieldErrors {
  const name = spec.extendedResourceName
  return collect(
    selectorProblems('spec.selectors', spec.selectors, features),
    checkCount('spec.config', spec.config, claimDevicesMax),
    checkEach('spec.config', spec.config, configProblems),
    name !== undefined &&
      !isExtendedResource(name) &&
      invalidValue('spec.extendedResourceName', name, 'must be a valid extended resource name'),
  )
}

export const deviceClasses = defineKind<DeviceClass>({
  group: 'resource.k8s.io',
  version: 'v1',
  gate: 'DynamicResourceAllocation',
  kind: 'DeviceClass',
  resource: 'deviceclasses',
  namespaced: false,
  definition: 'io.k8s.api.resource.v1.DeviceClass',
  deletionReturnsObject: true,
  hasGeneration: true,
  setDefaults: (deviceClass) => withDefaults(deviceClass, { spec: {} }),
  validate,
  columns: [nameColumn(), ageColumn()],
})
