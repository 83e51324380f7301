/**
 * Validates the devices of a ResourceSlice.
 *
 * Source: kubernetes pkg/apis/resource/validation/validation.go.
 */
import { semverShape } from '../cel/library/amounts.ts'
import { validateNodeSelector } from '../core/scheduling-validation.ts'
import {
  checkCount,
  checkEach,
  checkLength,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import {
  dns1123LabelProblems,
  dns1123SubdomainProblems,
  labelValueProblems,
  qualifiedNameProblems,
} from '../meta/names.ts'
import { tryParseQuantity } from '../meta/quantity.ts'
import type {
  CapacityRequestPolicy,
  CapacityRequestPolicyRange,
  Device,
  DeviceAttribute,
  ResourceSliceSpec,
} from '../types.ts'
import { attributeNameProblems } from './names.ts'

export const taintEffects = ['NoExecute', 'NoSchedule', 'None']

const attributesMax = 32
const attributeBytesMax = 64
const countersMax = 32

type Placement = Pick<ResourceSliceSpec, 'nodeName' | 'nodeSelector' | 'allNodes' | 'perDeviceNodeSelection'>

export function deviceProblems(at: string, device: Device, hasOwnPlacement: boolean): FieldErrors {
  const { attributes = {}, capacity = {}, taints, consumesCounters } = device
  const count = Object.keys(attributes).length + Object.keys(capacity).length
  return collect(
    requireText(`${at}.name`, device.name, dns1123LabelProblems),
    count > attributesMax &&
      invalidValue(
        at,
        count,
        `the total number of attributes and capacities must not exceed ${attributesMax}`,
      ),
    Object.entries(attributes).flatMap(([name, value]) =>
      collect(
        checkText(`${at}.attributes[${name}]`, name, attributeNameProblems),
        attributeProblems(`${at}.attributes[${name}]`, value),
      ),
    ),
    Object.entries(capacity).flatMap(([name, { value, requestPolicy }]) => {
      const field = `${at}.capacity[${name}]`
      return collect(
        checkText(field, name, attributeNameProblems),
        requestPolicy &&
          (device.allowMultipleAllocations
            ? policyProblems(`${field}.requestPolicy`, requestPolicy, nanoOf(value))
            : forbiddenField(`${field}.requestPolicy`, 'allowMultipleAllocations must be true')),
      )
    }),
    checkCount(`${at}.taints`, taints, 16),
    checkEach(`${at}.taints`, taints, (field, { key, value, effect }) =>
      collect(
        requireText(`${field}.key`, key, qualifiedNameProblems),
        checkText(`${field}.value`, value, labelValueProblems),
        requireEnum(`${field}.effect`, effect, taintEffects),
      ),
    ),
    checkCount(`${at}.consumesCounters`, consumesCounters, 2),
    checkUnique(`${at}.consumesCounters`, consumesCounters, 'counterSet'),
    checkEach(`${at}.consumesCounters`, consumesCounters, (field, { counterSet, counters }) =>
      collect(
        requireText(`${field}.counterSet`, counterSet, dns1123LabelProblems),
        counterProblems(`${field}.counters`, counters),
      ),
    ),
    hasOwnPlacement
      ? placementProblems(at, device)
      : placementsOf(device).length > 0 &&
          invalidValue(
            at,
            null,
            '`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec',
          ),
    bindingConditionProblems(at, device),
  )
}

/** Requires exactly one of the fields that say which nodes can use a slice or a device. */
export function placementProblems(at: string, placement: Placement): FieldErrors {
  const given = placementsOf(placement)
  const text = 'exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required'
  return collect(
    given.length === 0 && required(at, text),
    given.length > 1 && invalidValue(at, given, `${text}, but multiple fields are set`),
    checkText(`${at}.nodeName`, placement.nodeName, dns1123SubdomainProblems),
    placement.nodeSelector && validateNodeSelector(`${at}.nodeSelector`, placement.nodeSelector),
    given
      .filter((name) => placement[name] === false)
      .map((name) => invalidValue(`${at}.${name}`, false, 'must be either unset or set to true')),
  )
}

function placementsOf(placement: Placement): readonly (keyof Placement)[] {
  return (['nodeName', 'nodeSelector', 'allNodes', 'perDeviceNodeSelection'] as const).filter(
    (name) => placement[name] !== undefined,
  )
}

export function counterProblems(field: string, counters: object | undefined): FieldErrors {
  const names = Object.keys(counters ?? {})
  return collect(
    names.length === 0 && required(field),
    checkCount(field, names, countersMax),
    names.flatMap((name) => checkText(field, name, dns1123LabelProblems)),
  )
}

export function bindingConditionProblems(
  at: string,
  device: Pick<Device, 'bindingConditions' | 'bindingFailureConditions'>,
): FieldErrors {
  const lists = ['bindingConditions', 'bindingFailureConditions'] as const
  return lists.flatMap((list, index) => {
    const field = `${at}.${list}`
    const own = device[list] ?? []
    const other = device[lists[1 - index] ?? list] ?? []
    return collect(
      checkCount(field, own, 4),
      checkUnique(field, own),
      checkEach(field, own, (item, type) =>
        collect(
          checkText(item, type, qualifiedNameProblems),
          index === 1 &&
            other.includes(type) &&
            invalidValue(item, type, 'must not overlap with bindingConditions'),
        ),
      ),
      own.length === 0 &&
        other.length > 0 &&
        invalidValue(field, own, 'bindingConditions and bindingFailureConditions must be set together'),
    )
  })
}

function attributeProblems(at: string, attribute: DeviceAttribute): FieldErrors {
  const { bool, int, string, version } = attribute
  return collect(
    [bool, int, string, version].filter((value) => value !== undefined).length !== 1 &&
      invalidValue(at, attribute, 'exactly one value must be specified'),
    checkLength(`${at}.string`, string, attributeBytesMax),
    checkLength(`${at}.version`, version, attributeBytesMax),
    checkText(`${at}.version`, version, (text) =>
      semverShape.test(text) ? [] : ['must be a string compatible with semver.org spec 2.0.0'],
    ),
  )
}

function nanoOf(quantity: string | number | undefined): bigint {
  return tryParseQuantity(quantity)?.nano ?? 0n
}

function policyProblems(at: string, policy: CapacityRequestPolicy, capacity: bigint): FieldErrors {
  const { validValues = [], validRange } = policy
  if (validValues.length === 0 && !validRange) return []
  if (validValues.length > 0 && validRange)
    return [forbiddenField(at, 'cannot specify "validValues" and "validRange" at the same time')]
  if (policy.default === undefined)
    return [required(`${at}.default`, 'required when validValues or validRange is defined')]
  if (validRange) return rangeProblems(`${at}.validRange`, validRange, nanoOf(policy.default), capacity)
  const field = `${at}.validValues`
  const values = validValues.map(nanoOf)
  return collect(
    checkCount(field, values, 10),
    values.flatMap((value, index) =>
      collect(
        value > capacity &&
          invalidValue(`${field}[${index}]`, validValues[index], 'option is larger than capacity value'),
        index > 0 &&
          value <= (values[index - 1] ?? 0n) &&
          invalidValue(
            `${field}[${index}]`,
            validValues[index],
            'values must be distinct and sorted in ascending order',
          ),
      ),
    ),
    !values.includes(nanoOf(policy.default)) &&
      invalidValue(field, policy.default, 'default value is not valid according to the requestPolicy'),
  )
}

function rangeProblems(
  at: string,
  range: CapacityRequestPolicyRange,
  byDefault: bigint,
  capacity: bigint,
): FieldErrors {
  if (range.min === undefined) return [required(`${at}.min`, 'required when validRange is defined')]
  const min = nanoOf(range.min)
  const step = nanoOf(range.step)
  const max = range.max === undefined ? undefined : nanoOf(range.max)
  return collect(
    (min > capacity || byDefault < min) &&
      invalidValue(`${at}.min`, range.min, 'must not be larger than the default and the capacity'),
    max !== undefined &&
      (max > capacity || max < byDefault) &&
      invalidValue(`${at}.max`, range.max, 'must be between the default and the capacity'),
    range.step !== undefined &&
      (step <= 0n ||
        min + step > capacity ||
        [byDefault, max ?? min].some((value) => (value - min) % step !== 0n)) &&
      invalidValue(
        `${at}.step`,
        range.step,
        'must lead from min to the default and to max, and one step must fit the capacity',
      ),
  )
}
