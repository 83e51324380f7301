/**
 * LimitRange (v1): per-object resource bounds and defaults in a namespace.
 *
 * Source: kubernetes pkg/apis/core/v1/defaults.go (SetDefaults_LimitRangeItem), validation.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import { createdAtColumn, nameColumn } from '../meta/columns.ts'
import { checkText } from '../meta/field-checks.ts'
import { duplicate, type FieldError, forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import {
  compareQuantities,
  formatQuantity,
  type Quantity,
  quantityOf,
  tryParseQuantity,
} from '../meta/quantity.ts'
import type { LimitRange, LimitRangeItem } from '../types.ts'
import { quotaSubjectOf } from './quota/usage.ts'
import { isOvercommitAllowed, resourceNameProblems } from './resource-validation.ts'

const limitTypes = ['Pod', 'Container', 'PersistentVolumeClaim']

type Amounts = { readonly [name: string]: string | number }

function filled(amounts: Amounts | undefined, defaults: Amounts | undefined): Amounts | undefined {
  return defaults === undefined ? amounts : withDefaults({ ...amounts }, defaults)
}

function setItemDefaults(item: LimitRangeItem): LimitRangeItem {
  if (item.type !== 'Container') return item
  const limits = filled(item.default, item.max)
  const requests = filled(filled(item.defaultRequest, limits), item.min)
  return {
    ...item,
    ...(limits === undefined ? {} : { default: limits }),
    ...(requests === undefined ? {} : { defaultRequest: requests }),
  }
}

const fieldsOfItem = ['max', 'min', 'default', 'defaultRequest', 'maxLimitRequestRatio'] as const

/** The quantities of one resource in an item, by field. */
type Bounds = { readonly [field in (typeof fieldsOfItem)[number]]: Quantity | undefined }

/**
 * Ordering constraints: the lower and upper fields, the field and value to report, and names for the message.
 */
const orders = [
  ['min', 'max', 'min', 'min', 'min value', 'max value'],
  ['min', 'defaultRequest', 'defaultRequest', 'defaultRequest', 'min value', 'default request value'],
  ['defaultRequest', 'max', 'defaultRequest', 'defaultRequest', 'default request value', 'max value'],
  [
    'defaultRequest',
    'default',
    'defaultRequest',
    'defaultRequest',
    'default request value',
    'default limit value',
  ],
  ['min', 'default', 'default', 'min', 'min value', 'default value'],
  ['default', 'max', 'default', 'max', 'default value', 'max value'],
] as const

function boundProblems(name: string, bounds: Bounds, at: string): FieldError[] {
  const problems = orders
    .map(([low, high, blamed, shown, lowWords, highWords]) => {
      const a = bounds[low]
      const b = bounds[high]
      if (!a || !b || compareQuantities(a, b) <= 0) return undefined
      const message = `${lowWords} ${formatQuantity(a)} is greater than ${highWords} ${formatQuantity(b)}`
      return invalidValue(`${at}.${blamed}[${name}]`, formatQuantity(bounds[shown] ?? a), message)
    })
    .filter(isDefined)
  const { min, max, maxLimitRequestRatio: ratio, default: limit, defaultRequest: request } = bounds
  const ratioError = (words: string) => {
    const text = ratio ? formatQuantity(ratio) : ''
    problems.push(invalidValue(`${at}.maxLimitRequestRatio[${name}]`, text, `ratio ${text} is ${words}`))
  }
  if (ratio && compareQuantities(ratio, quantityOf(1)) < 0) ratioError('less than 1')
  if (ratio && min && max && min.nano !== 0n && ratio.nano > (max.nano * 1_000_000_000n) / min.nano) {
    ratioError(`greater than max/min = ${(Number(max.nano) / Number(min.nano)).toFixed(6)}`)
  }
  if (limit && request && !isOvercommitAllowed(name) && compareQuantities(limit, request) !== 0) {
    const a = formatQuantity(limit)
    const b = formatQuantity(request)
    const message = `default value ${a} must equal to defaultRequest value ${b} in ${name}`
    problems.push(invalidValue(`${at}.defaultRequest[${name}]`, b, message))
  }
  return problems
}

function typeProblems(type: string, field: string): FieldError[] {
  const problems = qualifiedNameProblems(type).map((text) => invalidValue(field, type, text))
  if (problems.length > 0 || type.includes('/') || limitTypes.includes(type)) return problems
  return [invalidValue(field, type, 'must be a standard limit type or fully qualified')]
}

function anyResourceNameProblems(name: string): readonly string[] {
  if (name === 'storage' || name.includes('/') || quotaSubjectOf(name)) return qualifiedNameProblems(name)
  return ['must be a standard resource type or fully qualified']
}

function validateItem(item: LimitRangeItem, at: string): FieldError[] {
  const { type } = item
  const problems = typeProblems(type ?? '', `${at}.type`)
  const banned = type === 'Pod' ? (['default', 'defaultRequest'] as const) : []
  for (const field of banned) {
    if (Object.keys(item[field] ?? {}).length > 0)
      problems.push(forbiddenField(`${at}.${field}`, "may not be specified when `type` is 'Pod'"))
  }
  const isUnbound = item.min?.['storage'] === undefined && item.max?.['storage'] === undefined
  if (type === 'PersistentVolumeClaim' && isUnbound) {
    const message = 'either minimum or maximum storage value is required, but neither was provided'
    problems.push(required(`${at}.limits`, message))
  }
  const fields = fieldsOfItem.filter((field) => !banned.some((name) => name === field))
  const names = new Set(fields.flatMap((field) => Object.keys(item[field] ?? {})))
  const nameRule = type === 'Pod' || type === 'Container' ? resourceNameProblems : anyResourceNameProblems
  for (const name of names) {
    for (const field of fields) {
      if (item[field]?.[name] !== undefined)
        problems.push(...checkText(`${at}.${field}[${name}]`, name, nameRule))
    }
    const quantity = (field: (typeof fieldsOfItem)[number]) =>
      fields.includes(field) ? tryParseQuantity(item[field]?.[name]) : undefined
    const bounds: Bounds = {
      max: quantity('max'),
      min: quantity('min'),
      default: quantity('default'),
      defaultRequest: quantity('defaultRequest'),
      maxLimitRequestRatio: quantity('maxLimitRequestRatio'),
    }
    problems.push(...boundProblems(name, bounds, at))
  }
  return problems
}

function validate({ spec }: LimitRange): readonly FieldError[] {
  const seen = new Set<string>()
  return (spec?.limits ?? []).flatMap((item, index) => {
    const at = `spec.limits[${index}]`
    const isSecond = seen.has(item.type)
    seen.add(item.type)
    return [...validateItem(item, at), ...(isSecond ? [duplicate(`${at}.type`, item.type)] : [])]
  })
}

export const limitRanges = defineKind<LimitRange>({
  group: '',
  version: 'v1',
  kind: 'LimitRange',
  resource: 'limitranges',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.LimitRange',
  createsOnUpdate: true,
  shortNames: ['limits'],
  setDefaults: (range) =>
    range.spec === undefined
      ? range
      : withFields(range, {
          spec: withFields(range.spec, { limits: mapList(range.spec.limits, setItemDefaults) ?? [] }),
        }),
  validate,
  columns: [nameColumn(), createdAtColumn()],
})
