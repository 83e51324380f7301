/**
 * CSIDriver (storage.k8s.io/v1): the capabilities of a CSI driver.
 *
 * Source: pkg/apis/storage/v1/defaults.go.
 */
import { immutableProblems } from '../apps/workload-validation.ts'
import { tokenLifetimeProblems } from '../core/volume-validation.ts'
import type { Features } from '../features.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, unset } from '../meta/columns.ts'
import {
  checkEach,
  checkEnum,
  checkBounds,
  checkUnique,
  collect,
  type FieldErrors,
} from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { deepEqual, withDefaults, withFields, withValueAt } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { CSIDriver, CSIDriverSpec } from '../types.ts'

const defaults: CSIDriverSpec = {
  attachRequired: true,
  podInfoOnMount: false,
  storageCapacity: false,
  fsGroupPolicy: 'ReadWriteOnceWithFSType',
  volumeLifecycleModes: ['Persistent'],
  requiresRepublish: false,
  seLinuxMount: false,
}

const columns: readonly TableColumn<CSIDriver>[] = [
  nameColumn(),
  column(
    'AttachRequired',
    'Whether volumes must be attached before mounting.',
    ({ spec }) => spec?.attachRequired ?? true,
    { type: 'boolean' },
  ),
  column(
    'PodInfoOnMount',
    'Whether the driver receives pod information on mount.',
    ({ spec }) => spec?.podInfoOnMount ?? false,
    {
      type: 'boolean',
    },
  ),
  column(
    'StorageCapacity',
    'Whether the driver reports storage capacity.',
    ({ spec }) => spec?.storageCapacity ?? false,
    {
      type: 'boolean',
    },
  ),
  column(
    'TokenRequests',
    'Audiences of the requested ServiceAccount tokens.',
    ({ spec }) => (spec?.tokenRequests ?? []).map(({ audience }) => audience).join(',') || unset,
  ),
  column(
    'RequiresRepublish',
    'Whether volumes are republished periodically.',
    ({ spec }) => spec?.requiresRepublish ?? false,
    { type: 'boolean' },
  ),
  column(
    'Modes',
    'Supported volume lifecycle modes.',
    ({ spec }) => (spec?.volumeLifecycleModes ?? []).join(',') || '<none>',
  ),
  ageColumn(),
]

function validate({ spec }: CSIDriver, { gates }: Features): FieldErrors {
  return collect(
    gates.MutableCSINodeAllocatableCount &&
      checkBounds('spec.nodeAllocatableUpdatePeriodSeconds', spec.nodeAllocatableUpdatePeriodSeconds, 10),
    gates.CSIServiceAccountTokenSecrets &&
      spec.serviceAccountTokenInSecrets !== undefined &&
      !spec.tokenRequests?.length &&
      invalidValue(
        'spec.serviceAccountTokenInSecrets',
        spec.serviceAccountTokenInSecrets,
        'serviceAccountTokenInSecrets is set but no tokenRequests are specified',
      ),
    checkEnum('spec.fsGroupPolicy', spec.fsGroupPolicy, ['File', 'None', 'ReadWriteOnceWithFSType']),
    checkEach('spec.volumeLifecycleModes', spec.volumeLifecycleModes, (at, mode) =>
      checkEnum(at, mode, ['Ephemeral', 'Persistent']),
    ),
    checkUnique('spec.tokenRequests', spec.tokenRequests, 'audience'),
    checkEach('spec.tokenRequests', spec.tokenRequests, (at, { expirationSeconds }) =>
      tokenLifetimeProblems(`${at}.expirationSeconds`, expirationSeconds),
    ),
  )
}

function warnings({ spec }: CSIDriver, { gates }: Features): readonly string[] {
  return gates.CSIServiceAccountTokenSecrets &&
    spec?.tokenRequests?.length &&
    spec.serviceAccountTokenInSecrets === undefined
    ? [
        'spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to true to prevent possible logging of tokens in volume attributes',
      ]
    : []
}

export const csiDrivers = defineKind<CSIDriver>({
  group: 'storage.k8s.io',
  version: 'v1',
  kind: 'CSIDriver',
  resource: 'csidrivers',
  namespaced: false,
  deletionReturnsObject: true,
  definition: 'io.k8s.api.storage.v1.CSIDriver',
  hasGeneration: true,
  warnings,
  updateWarnings: (next, previous, features) =>
    deepEqual(next.spec?.tokenRequests, previous.spec?.tokenRequests) ? [] : warnings(next, features),
  updatesUnconditionally: false,
  // Kubernetes counts a driver's generation from 0.
  prepareForCreate: (driver) => withValueAt(driver, ['metadata', 'generation'], undefined),
  validate,
  validateUpdate: ({ spec: next }, { spec: previous }) => [
    ...immutableProblems(next?.attachRequired, previous?.attachRequired, 'spec.attachedRequired'),
    ...immutableProblems(
      next?.volumeLifecycleModes,
      previous?.volumeLifecycleModes,
      'spec.volumeLifecycleModes',
    ),
  ],
  setDefaults: (driver) => withFields(driver, { spec: withDefaults(driver.spec ?? {}, defaults) }),
  columns,
})
