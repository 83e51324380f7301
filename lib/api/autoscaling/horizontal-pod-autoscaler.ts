/**
 * HorizontalPodAutoscaler (autoscaling/v2): scales a workload based on metrics.
 *
 * Source: kubernetes pkg/apis/autoscaling/{v2/defaults,validation/validation}.go, printers.go.
 */
import type { Features } from '../features.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, none, unknownText, unset } from '../meta/columns.ts'
import { checkEach, checkBounds, collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { pathSegmentProblems } from '../meta/names.ts'
import { canonicalQuantity } from '../meta/quantity.ts'
import { validateCounts } from '../meta/status-validation.ts'
import type {
  CrossVersionObjectReference,
  HorizontalPodAutoscaler,
  HorizontalPodAutoscalerBehavior,
  HorizontalPodAutoscalerSpec,
  HPAScalingRules,
  MetricSpec,
  MetricStatus,
  MetricTarget,
  MetricValueStatus,
} from '../types.ts'
import { validateMetric, validateScalingRules } from './metric-validation.ts'

export const defaultUtilization = 80
const defaultMetrics: readonly MetricSpec[] = [
  {
    type: 'Resource',
    resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: defaultUtilization } },
  },
]
const scaleUpRules: HPAScalingRules = {
  stabilizationWindowSeconds: 0,
  selectPolicy: 'Max',
  policies: [
    { type: 'Pods', value: 4, periodSeconds: 15 },
    { type: 'Percent', value: 100, periodSeconds: 15 },
  ],
}
const scaleDownRules: HPAScalingRules = {
  selectPolicy: 'Max',
  policies: [{ type: 'Percent', value: 100, periodSeconds: 15 }],
}

function setBehaviorDefaults(behavior: HorizontalPodAutoscalerBehavior): HorizontalPodAutoscalerBehavior {
  return withFields(behavior, {
    scaleUp: withDefaults(behavior.scaleUp ?? {}, scaleUpRules),
    scaleDown: withDefaults(behavior.scaleDown ?? {}, scaleDownRules),
  })
}

function setDefaults(autoscaler: HorizontalPodAutoscaler): HorizontalPodAutoscaler {
  const given = autoscaler.spec
  if (given === undefined) return autoscaler
  const spec = withDefaults<HorizontalPodAutoscalerSpec>(given, { minReplicas: 1, metrics: defaultMetrics })
  return withFields(autoscaler, {
    spec: withFields(spec, { behavior: spec.behavior && setBehaviorDefaults(spec.behavior) }),
  })
}

interface Bounds {
  readonly minReplicas?: number | undefined
  readonly maxReplicas?: number | undefined
  readonly scaleTargetRef?: Partial<CrossVersionObjectReference> | undefined
}

/** Validation shared by v1 and v2. */
export function validateAutoscalerBounds(spec: Bounds | undefined, { minor }: Features): FieldErrors {
  const { minReplicas, maxReplicas = 0, scaleTargetRef } = spec ?? {}
  const { apiVersion = '', kind, name } = scaleTargetRef ?? {}
  // Of the core kinds, only ReplicationController can be scaled.
  const form = kind === 'ReplicationController' ? /^[^/]*\/?[^/]*$/ : /^[^/]+\/[^/]*$/
  return collect(
    checkBounds('spec.minReplicas', minReplicas, 1),
    maxReplicas < 1 && invalidValue('spec.maxReplicas', maxReplicas, 'must be greater than 0'),
    maxReplicas < (minReplicas ?? maxReplicas) &&
      invalidValue('spec.maxReplicas', maxReplicas, 'must be greater than or equal to `minReplicas`'),
    requireText('spec.scaleTargetRef.kind', kind, pathSegmentProblems),
    requireText('spec.scaleTargetRef.name', name, pathSegmentProblems),
    minor >= 34 &&
      !form.test(apiVersion) &&
      invalidValue('spec.scaleTargetRef.apiVersion', apiVersion, 'apiVersion must specify API group'),
  )
}

/** `Deployment/web` */
export function scaleTargetText(
  reference: { readonly kind?: string; readonly name?: string } | undefined,
): string {
  return `${reference?.kind ?? ''}/${reference?.name ?? ''}`
}

function currentText(current: MetricValueStatus | undefined, target: MetricTarget): string {
  if (target.averageUtilization !== undefined) {
    return current?.averageUtilization === undefined ? unknownText : `${current.averageUtilization}%`
  }
  const value = target.averageValue === undefined ? current?.value : current?.averageValue
  return value === undefined ? unknownText : canonicalQuantity(value)
}

function targetText(target: MetricTarget): string {
  if (target.averageUtilization !== undefined) return `${target.averageUtilization}%`
  if (target.averageValue !== undefined) return `${canonicalQuantity(target.averageValue)} (avg)`
  return target.value === undefined ? '<auto>' : canonicalQuantity(target.value)
}

function metricText(spec: MetricSpec, status: MetricStatus | undefined): string {
  const target = (spec.resource ?? spec.containerResource ?? spec.pods ?? spec.object ?? spec.external)
    ?.target
  if (target === undefined) return '<unknown type>'
  const current = (
    status?.resource ??
    status?.containerResource ??
    status?.pods ??
    status?.object ??
    status?.external
  )?.current
  const label = spec.resource === undefined ? '' : `${spec.resource.name}: `
  return `${label}${currentText(current, target)}/${targetText(target)}`
}

function targetsText({ spec, status }: HorizontalPodAutoscaler): string {
  const metrics = spec?.metrics ?? []
  if (metrics.length === 0) return none
  const texts = metrics.map((metric, index) => metricText(metric, status?.currentMetrics?.[index]))
  return texts.length > 2 ? `${texts.slice(0, 2).join(', ')} + ${texts.length - 2} more...` : texts.join(', ')
}

const columns: readonly TableColumn<HorizontalPodAutoscaler>[] = [
  nameColumn(),
  column('Reference', 'The scale target.', ({ spec }) => scaleTargetText(spec?.scaleTargetRef)),
  column('Targets', 'Current and target metric values.', targetsText),
  column('MinPods', 'Minimum number of replicas.', ({ spec }) => String(spec?.minReplicas ?? unset)),
  column('MaxPods', 'Maximum number of replicas.', ({ spec }) => spec?.maxReplicas ?? 0, { type: 'integer' }),
  column('Replicas', 'Current number of replicas.', ({ status }) => status?.currentReplicas ?? 0, {
    type: 'integer',
  }),
  ageColumn(),
]

export const horizontalPodAutoscalers = defineKind<HorizontalPodAutoscaler>({
  group: 'autoscaling',
  version: 'v2',
  kind: 'HorizontalPodAutoscaler',
  resource: 'horizontalpodautoscalers',
  namespaced: true,
  definition: 'io.k8s.api.autoscaling.v2.HorizontalPodAutoscaler',
  shortNames: ['hpa'],
  categories: ['all'],
  hasStatus: true,
  zeroStatus: { desiredReplicas: 0 },
  validateStatusUpdate: validateCounts({ counts: ['currentReplicas', 'desiredReplicas'] }),
  setDefaults,
  validate: ({ spec }, features) =>
    collect(
      validateAutoscalerBounds(spec, features),
      checkEach('spec.metrics', spec?.metrics, validateMetric),
      validateScalingRules('spec.behavior.scaleUp', spec?.behavior?.scaleUp),
      validateScalingRules('spec.behavior.scaleDown', spec?.behavior?.scaleDown),
    ),
  columns,
})
