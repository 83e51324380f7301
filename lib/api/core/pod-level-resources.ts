/** Defaults and validates a pod's `spec.resources`, the budget that its containers share (KEP-2837). */
import { isDefined } from '../../platform/narrowing.ts'
import { checkEach, collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, notSupported } from '../meta/field-error.ts'
import { withFields } from '../meta/json.ts'
import { formatQuantity, type Quantity } from '../meta/quantity.ts'
import type { PodSpec } from '../types.ts'
import { containerTotals, parseResourceAmounts, type Resources } from './pod-resources.ts'

const isHugePages = (name: string): boolean => name.startsWith('hugepages-')
const isShared = (name: string): boolean => name === 'cpu' || name === 'memory'
const isSupported = (name: string): boolean => isShared(name) || isHugePages(name)

export function hasPodResources(spec: PodSpec | undefined): boolean {
  return Object.keys({ ...spec?.resources?.limits, ...spec?.resources?.requests }).length > 0
}

/**
 * In a pod with pod-level limits, a missing pod-level request defaults to the sum of the containers'
 * requests, or else to the limit.
 */
export function withPodResourceDefaults(spec: PodSpec): PodSpec {
  const { resources } = spec
  if (!resources || !hasPodResources(spec)) return spec
  const textsOf = (amounts: Resources, isWanted: (name: string) => boolean) =>
    Object.fromEntries(
      [...amounts].filter(([name]) => isWanted(name)).map(([name, amount]) => [name, formatQuantity(amount)]),
    )
  const limits = {
    ...textsOf(
      containerTotals(spec, 'limits'),
      (name) => isHugePages(name) && resources.requests?.[name] === undefined,
    ),
    ...resources.limits,
  }
  if (Object.keys(limits).length === 0) return spec
  const requests = {
    ...Object.fromEntries(Object.entries(limits).filter(([name]) => isSupported(name))),
    ...textsOf(containerTotals(spec, 'requests'), isShared),
    ...resources.requests,
  }
  const count = (amounts: object = {}) => Object.keys(amounts).length
  if (count(limits) === count(resources.limits) && count(requests) === count(resources.requests)) return spec
  return withFields(spec, { resources: { ...resources, limits, requests } })
}

export function podResourceProblems(spec: PodSpec, field: string): FieldErrors {
  const { resources } = spec
  const at = `${field}.resources`
  if (!resources) return []
  if (spec.os?.name === 'windows') return [forbiddenField(at, 'may not be set for a windows pod')]
  const belowContainers = (side: 'requests' | 'limits', isChecked: (name: string) => boolean): FieldErrors =>
    excesses(containerTotals(spec, side), parseResourceAmounts(resources[side]))
      .filter(({ name }) => isChecked(name))
      .map(({ name, amount, bound }) =>
        invalidValue(
          `${at}.${side}[${name}]`,
          formatQuantity(bound),
          `must be greater than or equal to aggregate container ${side} of ${formatQuantity(amount)}`,
        ),
      )
  return collect(
    resources.claims && forbiddenField(`${at}.claims`, 'claims may not be set for Resources at pod-level'),
    (['limits', 'requests'] as const).flatMap((side) =>
      Object.keys(resources[side] ?? {})
        .filter((name) => !isSupported(name))
        .map((name) => notSupported(`${at}.${side}[${name}]`, name, ['cpu', 'hugepages-', 'memory'])),
    ),
    belowContainers('requests', () => true),
    belowContainers('limits', isHugePages),
    checkEach(`${at}.containers`, spec.containers, (path, container) =>
      excesses(parseResourceAmounts(container.resources?.limits), parseResourceAmounts(resources.limits)).map(
        ({ name, amount, bound }) =>
          invalidValue(
            `${path}[${name}].limits`,
            formatQuantity(amount),
            `must be less than or equal to pod limits of ${formatQuantity(bound)}`,
          ),
      ),
    ),
  )
}

function excesses(
  amounts: Resources,
  bounds: Resources,
): readonly { name: string; amount: Quantity; bound: Quantity }[] {
  return [...amounts]
    .map(([name, amount]) => {
      const bound = bounds.get(name)
      return bound && amount.nano > bound.nano ? { name, amount, bound } : undefined
    })
    .filter(isDefined)
}
