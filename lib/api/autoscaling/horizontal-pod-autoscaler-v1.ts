/** HorizontalPodAutoscaler (autoscaling/v1): the legacy, CPU-only version. It is stored as v2. */
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, unknownText, unset } from '../meta/columns.ts'
import { checkBounds, collect } from '../meta/field-checks.ts'
import { withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateCounts } from '../meta/status-validation.ts'
import type {
  AutoscalingV1HorizontalPodAutoscaler,
  AutoscalingV1HorizontalPodAutoscalerSpec,
} from '../types.ts'
import { defaultUtilization, scaleTargetText, validateAutoscalerBounds } from './horizontal-pod-autoscaler.ts'

type Autoscaler = AutoscalingV1HorizontalPodAutoscaler

function setDefaults(autoscaler: Autoscaler): Autoscaler {
  if (autoscaler.spec === undefined) return autoscaler
  // Metrics that v1 cannot represent are kept in an annotation.
  const hasOthers = autoscaler.metadata.annotations?.['autoscaling.alpha.kubernetes.io/metrics'] !== undefined
  const spec = withDefaults<AutoscalingV1HorizontalPodAutoscalerSpec>(autoscaler.spec, {
    minReplicas: 1,
    targetCPUUtilizationPercentage: hasOthers ? undefined : defaultUtilization,
  })
  return withFields(autoscaler, { spec })
}

function targetsText({ spec, status }: Autoscaler): string {
  const current = status?.currentCPUUtilizationPercentage
  const wanted = spec?.targetCPUUtilizationPercentage
  const left = current === undefined ? unknownText : `${current}%`
  return `cpu: ${left}/${wanted === undefined ? unset : `${wanted}%`}`
}

const columns: readonly TableColumn<Autoscaler>[] = [
  nameColumn(),
  column('Reference', 'The scale target.', ({ spec }) => scaleTargetText(spec?.scaleTargetRef)),
  column('Targets', 'Current and target CPU utilization.', targetsText),
  column('MinPods', 'Minimum number of replicas.', ({ spec }) => String(spec?.minReplicas ?? unset)),
  column('MaxPods', 'Maximum number of replicas.', ({ spec }) => spec?.maxReplicas ?? 0, { type: 'integer' }),
  column('Replicas', 'Current number of replicas.', ({ status }) => status?.currentReplicas ?? 0, {
    type: 'integer',
  }),
  ageColumn(),
]

export const autoscalingV1HorizontalPodAutoscalers = defineKind<Autoscaler>({
  group: 'autoscaling',
  version: 'v1',
  kind: 'HorizontalPodAutoscaler',
  resource: 'horizontalpodautoscalers',
  namespaced: true,
  definition: 'io.k8s.api.autoscaling.v1.HorizontalPodAutoscaler',
  shortNames: ['hpa'],
  categories: ['all'],
  hasStatus: true,
  zeroStatus: { currentReplicas: 0, desiredReplicas: 0 },
  validateStatusUpdate: validateCounts({ counts: ['currentReplicas', 'desiredReplicas'] }),
  setDefaults,
  validate: ({ spec }, features) =>
    collect(
      validateAutoscalerBounds(spec, features),
      checkBounds('spec.targetCPUUtilizationPercentage', spec?.targetCPUUtilizationPercentage, 1),
    ),
  columns,
})
