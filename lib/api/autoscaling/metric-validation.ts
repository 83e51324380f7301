/**
 * Validates an autoscaler's metrics and scaling behaviour.
 *
 * Source: kubernetes pkg/apis/autoscaling/validation/validation.go.
 */
import { resourceNameProblems } from '../core/resource-validation.ts'
import {
  checkEach,
  checkEnum,
  checkBounds,
  collect,
  forbidFields,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { dns1123LabelProblems, pathSegmentProblems } from '../meta/names.ts'
import { tryParseQuantity } from '../meta/quantity.ts'
import { typedReferenceProblems } from '../networking/reference-validation.ts'
import type { HPAScalingRules, MetricSpec, MetricTarget } from '../types.ts'

const sources = ['containerResource', 'external', 'object', 'pods', 'resource'] as const
type Source = (typeof sources)[number]
type Amount = Exclude<keyof MetricTarget, 'type'>

/** The target fields that each metric source supports. */
const amounts: Readonly<Record<Source, readonly Amount[]>> = {
  containerResource: ['averageUtilization', 'averageValue'],
  external: ['averageValue', 'value'],
  object: ['averageValue', 'value'],
  pods: ['averageValue'],
  resource: ['averageUtilization', 'averageValue'],
}

const typeOf = (source: Source): string => source.charAt(0).toUpperCase() + source.slice(1)

export function validateMetric(at: string, metric: MetricSpec): FieldErrors {
  const source = sources.find((name) => typeOf(name) === metric.type)
  if (!source) return requireEnum(`${at}.type`, metric.type, sources.map(typeOf))
  const field = `${at}.${source}`
  if (!metric[source]) return [required(field, 'must populate information for the given metric source')]
  const others = forbidFields(
    at,
    metric,
    sources.filter((name) => name !== source),
    'must populate the given metric source only',
  )
  if (others.length > 0) return others
  const { resource, containerResource, object } = metric
  const custom = metric.pods ?? metric.external ?? object
  return collect(
    resource && requireText(`${field}.name`, resource.name),
    containerResource && requireText(`${field}.name`, containerResource.name, resourceNameProblems),
    containerResource && requireText(`${field}.container`, containerResource.container, dns1123LabelProblems),
    object && typedReferenceProblems({ ...object.describedObject }, `${field}.describedObject`),
    custom && requireText(`${field}.metric.name`, custom.metric?.name, pathSegmentProblems),
    targetProblems(`${field}.target`, source, metric[source].target),
  )
}

export function validateScalingRules(at: string, rules: HPAScalingRules | undefined): FieldErrors {
  return collect(
    checkBounds(`${at}.stabilizationWindowSeconds`, rules?.stabilizationWindowSeconds, 0, 3600),
    checkEnum(`${at}.selectPolicy`, rules?.selectPolicy, ['Disabled', 'Max', 'Min']),
    (tryParseQuantity(rules?.tolerance)?.nano ?? 0n) < 0n &&
      invalidValue(`${at}.tolerance`, rules?.tolerance, 'must be greater than or equal to 0'),
    rules?.policies?.length === 0 && required(`${at}.policies`, 'must specify at least one Policy'),
    checkEach(`${at}.policies`, rules?.policies, (field, { type, value, periodSeconds }) =>
      collect(
        requireEnum(`${field}.type`, type, ['Percent', 'Pods']),
        checkBounds(`${field}.value`, value ?? 0, 1),
        checkBounds(`${field}.periodSeconds`, periodSeconds ?? 0, 1, 1800),
      ),
    ),
  )
}

function targetProblems(at: string, source: Source, target: Partial<MetricTarget> = {}): FieldErrors {
  const targetFields = amounts[source]
  const given = targetFields.filter((name) => target[name] !== undefined)
  return collect(
    requireEnum(`${at}.type`, target.type, ['AverageValue', 'Utilization', 'Value']),
    given.length === 0 && required(`${at}.${targetFields[0]}`, `must set ${targetFields.join(' or ')}`),
    given.length > 1 &&
      source !== 'object' &&
      forbiddenField(`${at}.${targetFields[1]}`, `may not set both ${targetFields.join(' and ')}`),
    (['averageUtilization', 'averageValue', 'value'] as const)
      .filter((name) => target[name] !== undefined && (tryParseQuantity(target[name])?.nano ?? 0n) <= 0n)
      .map((name) => invalidValue(`${at}.${name}`, target[name], 'must be positive')),
  )
}
