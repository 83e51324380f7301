/**
 * CSIDriver (storage.k8s.io/v1): the capabilities of a CSI driver.
 *
 * Source: pkg/apis/storage/v1/defaults.go.
 */
import { immutableProblems } from '../apps/workload-validation.ts'
import { tokenLifetimeProblems } from '../core/volume-validation.ts'
import type { Column } from '../kind.ts'
import { ageColumn, column, nameColumn, unset } from '../meta/columns.ts'
import { checkEach, checkEnum, checkUnique, collect, type Problems } from '../meta/field-checks.ts'
import { withDefaults, withFields, withValueAt } from '../meta/json.ts'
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

const columns: readonly Column<CSIDriver>[] = [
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

function validate({ spec }: CSIDriver): Problems {
  return collect(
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

export const csiDrivers = defineKind<CSIDriver>({
  group: 'storage.k8s.io',
  version: 'v1',
  kind: 'CSIDriver',
  resource: 'csidrivers',
  namespaced: false,
  deletionReturnsObject: true,
  definition: 'io.k8s.api.storage.v1.CSIDriver',
  hasGeneration: true,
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
