/** DeviceClass (resource.k8s.io/v1): selectors and configuration that requests for a sort of device share. */
import { ageColumn, nameColumn } from '../meta/columns.ts'
import { checkCount, checkEach, collect, forbidFields, type Problems } from '../meta/field-checks.ts'
import { withDefaults } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { DeviceClass } from '../types.ts'
import { claimDevicesMax, configProblems } from './claim-spec.ts'
import { selectorProblems } from './device-selector.ts'

function validate({ spec }: DeviceClass): Problems {
  return collect(
    selectorProblems('spec.selectors', spec.selectors),
    checkCount('spec.config', spec.config, claimDevicesMax),
    checkEach('spec.config', spec.config, configProblems),
    forbidFields(
      'spec',
      spec,
      ['extendedResourceName'],
      'Skedia does not implement the feature DRAExtendedResource; use a ResourceClaimTemplate',
    ),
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
