/**
 * StatefulSet (apps/v1): pods with stable names and storage.
 *
 * Source: kubernetes pkg/apis/apps/v1/defaults.go, validation, pkg/registry/apps/statefulset/strategy.go.
 */
import { setClaimDefaults, withMirroredDataSource } from '../core/claim-defaults.ts'
import { classNameProblems, validateClaimSpec } from '../core/claim-validation.ts'
import { setPodTemplateDefaults } from '../core/pod-spec-defaults.ts'
import { fractionWarnings } from '../core/resource-validation.ts'
import type { Features } from '../features.ts'
import { ageColumn, column, nameColumn, workloadColumns } from '../meta/columns.ts'
import {
  checkEach,
  checkEnum,
  checkBounds,
  checkText,
  collect,
  type FieldErrors,
} from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { deepEqual, mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind, replicaScale } from '../meta/kind-definition.ts'
import { dns1123LabelProblems } from '../meta/names.ts'
import { validateCounts } from '../meta/status-validation.ts'
import type { StatefulSet, StatefulSetSpec, StatefulSetUpdateStrategy } from '../types.ts'
import { validateSelectorAndTemplate } from './workload-validation.ts'

const retentionPolicies = ['Delete', 'Retain']
const updateText =
  "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', 'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden"

function setStrategyDefaults(strategy: StatefulSetUpdateStrategy | undefined): StatefulSetUpdateStrategy {
  const typed = withDefaults(strategy ?? {}, { type: 'RollingUpdate' })
  if (typed.type !== 'RollingUpdate' || (strategy?.type && !strategy.rollingUpdate)) return typed
  return withFields(typed, { rollingUpdate: withDefaults(typed.rollingUpdate ?? {}, { partition: 0 }) })
}

function setDefaults(statefulSet: StatefulSet): StatefulSet {
  const given = statefulSet.spec ?? { selector: {}, template: {} }
  const spec = withDefaults<StatefulSetSpec>(given, {
    podManagementPolicy: 'OrderedReady',
    replicas: 1,
    revisionHistoryLimit: 10,
  })
  return withFields(statefulSet, {
    spec: withFields(spec, {
      updateStrategy: setStrategyDefaults(spec.updateStrategy),
      persistentVolumeClaimRetentionPolicy: withDefaults(spec.persistentVolumeClaimRetentionPolicy ?? {}, {
        whenDeleted: 'Retain',
        whenScaled: 'Retain',
      }),
      ordinals: spec.ordinals && withDefaults(spec.ordinals, { start: 0 }),
      template: setPodTemplateDefaults(spec.template),
      volumeClaimTemplates: mapList(spec.volumeClaimTemplates, (claim) => ({
        ...setClaimDefaults(claim),
        apiVersion: 'v1',
        kind: 'PersistentVolumeClaim',
        status: { phase: 'Pending', ...claim.status },
      })),
    }),
  })
}

function validateStrategy({ type = '', rollingUpdate }: StatefulSetUpdateStrategy = {}): FieldErrors {
  const at = 'spec.updateStrategy.rollingUpdate'
  if (type === 'RollingUpdate') return checkBounds(`${at}.partition`, rollingUpdate?.partition, 0)
  if (type === 'OnDelete' && rollingUpdate)
    return [invalidValue(at, rollingUpdate, "only allowed for updateStrategy 'RollingUpdate'")]
  return checkEnum('spec.updateStrategy.type', type, ['OnDelete', 'RollingUpdate'])
}

function validate({ spec }: StatefulSet, features: Features): FieldErrors {
  if (spec === undefined) return [required('spec.selector')]
  const { whenDeleted = '', whenScaled = '' } = spec.persistentVolumeClaimRetentionPolicy ?? {}
  return collect(
    checkEnum('spec.podManagementPolicy', spec.podManagementPolicy ?? '', ['OrderedReady', 'Parallel']),
    validateStrategy(spec.updateStrategy),
    checkText('spec.serviceName', spec.serviceName || undefined, dns1123LabelProblems),
    checkEnum('spec.persistentVolumeClaimRetentionPolicy.whenDeleted', whenDeleted, retentionPolicies),
    checkEnum('spec.persistentVolumeClaimRetentionPolicy.whenScaled', whenScaled, retentionPolicies),
    checkBounds('spec.replicas', spec.replicas, 0),
    checkBounds('spec.minReadySeconds', spec.minReadySeconds, 0),
    checkBounds('spec.ordinals.start', spec.ordinals?.start, 0),
    validateSelectorAndTemplate(spec, 'statefulset', features),
  )
}

/** Returns `spec` with its mutable fields copied from `other`. */
function withMutableFieldsOf(spec: StatefulSetSpec, other: StatefulSetSpec): StatefulSetSpec {
  return withFields(spec, {
    replicas: other.replicas,
    ordinals: other.ordinals,
    template: other.template,
    updateStrategy: other.updateStrategy,
    revisionHistoryLimit: other.revisionHistoryLimit,
    persistentVolumeClaimRetentionPolicy: other.persistentVolumeClaimRetentionPolicy,
    minReadySeconds: other.minReadySeconds,
  })
}

function validateUpdate(next: StatefulSet, previous: StatefulSet): FieldErrors {
  if (next.spec === undefined || previous.spec === undefined) return []
  // Releases up to 0.2.0 stored claim templates with all the defaults of a claim, so apply those defaults to
  // both sides.
  const comparable = (spec: StatefulSetSpec): StatefulSetSpec =>
    withFields(spec, {
      volumeClaimTemplates: mapList(spec.volumeClaimTemplates, (claim) =>
        withMirroredDataSource(setClaimDefaults(claim)),
      ),
    })
  const isSame = deepEqual(
    comparable(withMutableFieldsOf(next.spec, previous.spec)),
    comparable(previous.spec),
  )
  return isSame ? [] : [forbiddenField('spec', updateText)]
}

function warnings({ spec }: StatefulSet): readonly string[] {
  const texts = (spec?.volumeClaimTemplates ?? []).flatMap((claim, index) =>
    fractionWarnings(
      claim.spec?.resources?.requests,
      `spec.volumeClaimTemplates[${index}].resources.requests`,
    ),
  )
  if ((spec?.revisionHistoryLimit ?? 0) < 0)
    texts.push(
      'spec.revisionHistoryLimit: a negative value retains all historical revisions; a value >= 0 is recommended',
    )
  return texts
}

export const statefulSets = defineKind<StatefulSet>({
  group: 'apps',
  version: 'v1',
  kind: 'StatefulSet',
  resource: 'statefulsets',
  namespaced: true,
  definition: 'io.k8s.api.apps.v1.StatefulSet',
  shortNames: ['sts'],
  categories: ['all'],
  nameFormat: 'label',
  hasStatus: true,
  zeroStatus: { replicas: 0, availableReplicas: 0 },
  validateStatusUpdate: validateCounts({
    counts: [
      'observedGeneration',
      'replicas',
      'currentReplicas',
      'updatedReplicas',
      'readyReplicas',
      'availableReplicas',
      'collisionCount',
    ],
    parts: {
      replicas: ['readyReplicas', 'availableReplicas', 'currentReplicas', 'updatedReplicas'],
      readyReplicas: ['availableReplicas'],
    },
  }),
  hasGeneration: true,
  scale: replicaScale,
  setDefaults,
  validate,
  validateCreate: ({ spec }, { minor, gates }) =>
    checkEach('spec.volumeClaimTemplates', minor >= 34 ? spec?.volumeClaimTemplates : [], (at, claim) =>
      collect(
        validateClaimSpec(claim.spec, `${at}.spec`),
        gates.VolumeAttributesClass &&
          classNameProblems(claim.spec?.volumeAttributesClassName, `${at}.spec.volumeAttributesClassName`),
      ),
    ),
  validateUpdate,
  warnings,
  columns: [
    nameColumn(),
    column(
      'Ready',
      'Number of the pod with ready state',
      ({ spec, status }) => `${status?.readyReplicas ?? 0}/${spec?.replicas ?? 0}`,
    ),
    ageColumn(),
    ...workloadColumns<StatefulSet>(({ spec }) => spec?.template?.spec?.containers),
  ],
})
