/**
 * DaemonSet (apps/v1): one pod on each node.
 *
 * Source: kubernetes pkg/apis/apps/v1/defaults.go, validation, pkg/registry/apps/daemonset/strategy.go.
 */
import { setPodTemplateDefaults } from '../core/pod-spec-defaults.ts'
import type { Features } from '../features.ts'
import { ageColumn, column, formatLabels, nameColumn, workloadColumns } from '../meta/columns.ts'
import { checkEnum, checkBounds, collect, type FieldErrors } from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { deepEqual, withDefaults, withFields, withValueAt } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateCounts } from '../meta/status-validation.ts'
import type { DaemonSet, DaemonSetSpec, DaemonSetUpdateStrategy } from '../types.ts'
import {
  immutableProblems,
  isZeroCount,
  shareProblems,
  validateSelectorAndTemplate,
} from './workload-validation.ts'

function setStrategyDefaults(strategy: DaemonSetUpdateStrategy | undefined): DaemonSetUpdateStrategy {
  const typed = withDefaults(strategy ?? {}, { type: 'RollingUpdate' })
  if (typed.type !== 'RollingUpdate') return typed
  const rollingUpdate = withDefaults(typed.rollingUpdate ?? {}, { maxUnavailable: 1, maxSurge: 0 })
  return withFields(typed, { rollingUpdate })
}

function setDefaults(daemonSet: DaemonSet): DaemonSet {
  const given = daemonSet.spec ?? { selector: {}, template: {} }
  const spec = withDefaults<DaemonSetSpec>(given, { revisionHistoryLimit: 10 })
  const isCounted = daemonSet.metadata.annotations?.[templateGeneration] !== undefined
  return withFields(isCounted ? daemonSet : withTemplateGeneration(daemonSet, 0), {
    spec: withFields(spec, {
      updateStrategy: setStrategyDefaults(spec.updateStrategy),
      template: setPodTemplateDefaults(spec.template),
    }),
  })
}

function validateStrategy({ type = '', rollingUpdate = {} }: DaemonSetUpdateStrategy = {}): FieldErrors {
  if (type !== 'RollingUpdate')
    return checkEnum('spec.updateStrategy.type', type, ['OnDelete', 'RollingUpdate'])
  const { maxUnavailable, maxSurge = 0 } = rollingUpdate
  const at = 'spec.updateStrategy.rollingUpdate'
  return collect(
    shareProblems(maxUnavailable, `${at}.maxUnavailable`),
    shareProblems(maxSurge, `${at}.maxSurge`),
    isZeroCount(maxUnavailable)
      ? isZeroCount(maxSurge) && required(`${at}.maxUnavailable`, 'cannot be 0 when maxSurge is 0')
      : !isZeroCount(maxSurge) &&
          invalidValue(`${at}.maxSurge`, maxSurge, 'may not be set when maxUnavailable is non-zero'),
  )
}

function validate({ spec }: DaemonSet, features: Features): FieldErrors {
  if (spec === undefined) return [required('spec.selector')]
  return collect(
    validateSelectorAndTemplate(spec, 'daemonset', features),
    checkBounds('spec.minReadySeconds', spec.minReadySeconds, 0),
    checkBounds('spec.revisionHistoryLimit', spec.revisionHistoryLimit, 0),
    validateStrategy(spec.updateStrategy),
  )
}

const integer = { type: 'integer' } as const

/** Counts template changes, for clients that predate ControllerRevisions. */
export const templateGeneration = 'deprecated.daemonset.template.generation'

function templateGenerationOf({ metadata }: DaemonSet): number {
  return Math.max(1, Number.parseInt(metadata.annotations?.[templateGeneration] ?? '', 10) || 1)
}

function withTemplateGeneration(set: DaemonSet, generation: number): DaemonSet {
  return withValueAt(set, ['metadata', 'annotations', templateGeneration], String(generation))
}

function prepareForUpdate(next: DaemonSet, previous: DaemonSet): DaemonSet {
  const isSame = deepEqual(next.spec?.template, previous.spec?.template)
  return withTemplateGeneration(next, templateGenerationOf(previous) + (isSame ? 0 : 1))
}

export const daemonSets = defineKind<DaemonSet>({
  group: 'apps',
  version: 'v1',
  kind: 'DaemonSet',
  resource: 'daemonsets',
  namespaced: true,
  definition: 'io.k8s.api.apps.v1.DaemonSet',
  shortNames: ['ds'],
  categories: ['all'],
  hasStatus: true,
  zeroStatus: { currentNumberScheduled: 0, desiredNumberScheduled: 0, numberMisscheduled: 0, numberReady: 0 },
  validateStatusUpdate: validateCounts({
    counts: [
      'observedGeneration',
      'currentNumberScheduled',
      'numberMisscheduled',
      'desiredNumberScheduled',
      'numberReady',
      'updatedNumberScheduled',
      'numberAvailable',
      'numberUnavailable',
      'collisionCount',
    ],
  }),
  hasGeneration: true,
  setDefaults,
  prepareForCreate: (set) => ({
    ...withTemplateGeneration(set, templateGenerationOf(set)),
    status: undefined,
  }),
  prepareForUpdate,
  validate,
  validateUpdate: (next, previous) =>
    immutableProblems(next.spec?.selector, previous.spec?.selector, 'spec.selector'),
  columns: [
    nameColumn(),
    column(
      'Desired',
      'Number of nodes that should run the pod.',
      ({ status }) => status?.desiredNumberScheduled ?? 0,
      integer,
    ),
    column(
      'Current',
      'Number of nodes that run the pod.',
      ({ status }) => status?.currentNumberScheduled ?? 0,
      integer,
    ),
    column('Ready', 'Number of nodes with a ready pod.', ({ status }) => status?.numberReady ?? 0, integer),
    column(
      'Up-to-date',
      'Number of nodes with an updated pod.',
      ({ status }) => status?.updatedNumberScheduled ?? 0,
      integer,
    ),
    column(
      'Available',
      'Number of nodes with an available pod.',
      ({ status }) => status?.numberAvailable ?? 0,
      integer,
    ),
    column('Node Selector', 'Node selector of the pod template.', ({ spec }) =>
      formatLabels(spec?.template?.spec?.nodeSelector),
    ),
    ageColumn(),
    ...workloadColumns<DaemonSet>(
      ({ spec }) => spec?.template?.spec?.containers,
      ({ spec }) => spec?.selector,
    ),
  ],
})
