/**
 * Validates a value against an OpenAPI schema, with upstream's error messages.
 *
 * For `anyOf` and `oneOf`, the errors of the closest alternative are reported, so each result counts its
 * successful checks. On update, errors in unchanged values are ignored (ratcheting). This lets a schema
 * become stricter without blocking updates to existing objects.
 *
 * Source: kube-openapi pkg/validation/{validate,errors}; apiextensions-apiserver pkg/apiserver/validation
 * ({validation,ratcheting}.go).
 */
import { compilePattern } from '../cel/library/regex.ts'
import type { FieldError } from '../meta/field-error.ts'
import { invalidValue, required, tooLong, tooMany } from '../meta/field-error.ts'
import { exactValue, isInteger, isNumber } from '../meta/int64.ts'
import { stringifyJson } from '../meta/json-text.ts'
import { deepEqual, isArray, isObject } from '../meta/json.ts'
import type { JsonObject } from '../meta/json.ts'
import { hasFormat, isKnownFormat } from './formats.ts'
import { isIntOrString, ownProperty, type CrdSchema, valueSchema } from './json-schema.ts'

interface Result {
  readonly problems: readonly FieldError[]
  /** The number of successful checks, used to pick the closest alternative. */
  readonly matches: number
}

/** The old value that corresponds to a new one. Callers pass `undefined` if it cannot be correlated. */
interface Old {
  readonly value: unknown
}

/** Validates a value. Pass `old` on update. `path` is empty for the root object. */
export function valueProblems(
  value: unknown,
  schema: CrdSchema,
  path: string,
  old?: Old,
): readonly FieldError[] {
  const { problems } = check(value, schema, path, old)
  return problems.map((problem) => (problem.field === '' ? { ...problem, field: '<nil>' } : problem))
}

function check(value: unknown, schema: CrdSchema, path: string, old: Old | undefined): Result {
  const parts = [
    checkType(value, schema, path),
    ...(value === null ? [] : checkKind(value, schema, path, old)),
    checkEnum(value, schema, path),
  ]
  const problems = parts.flatMap((part) => part.problems)
  const matches = parts.reduce((sum, part) => sum + part.matches, 1)
  const isRatcheted = problems.length > 0 && old !== undefined && deepEqual(old.value, value)
  return { problems: isRatcheted ? [] : problems, matches }
}

function fits(matches = 1): Result {
  return { problems: [], matches }
}

function fails(...problems: readonly FieldError[]): Result {
  return { problems, matches: 0 }
}

function checkKind(value: unknown, schema: CrdSchema, path: string, old: Old | undefined): readonly Result[] {
  const junctors = checkJunctors(value, schema, path, old)
  if (typeof value === 'string') return [junctors, checkText(value, schema, path)]
  if (isNumber(value)) return [junctors, checkNumber(value, schema, path)]
  if (isArray(value)) return [junctors, checkList(value, schema, path, old)]
  if (isObject(value)) return [junctors, checkObject(value, schema, path, old)]
  return [junctors]
}

/** The OpenAPI type name of a value. */
function typeOf(value: unknown): string {
  if (value === null) return 'null'
  if (isArray(value)) return 'array'
  if (isNumber(value)) return isInteger(value) ? 'integer' : 'number'
  return typeof value
}

function typeError(path: string, wanted: string, found: string): FieldError {
  const detail = `${path} in body must be of type ${wanted}: ${JSON.stringify(found)}`
  return { ...invalidValue(path, found, detail), type: 'FieldValueTypeInvalid' }
}

function checkType(value: unknown, schema: CrdSchema, path: string): Result {
  const wanted = isIntOrString(schema) ? ['integer', 'string'] : schema.type ? [schema.type] : []
  if (wanted.length === 0) return fits()
  const found = typeOf(value)
  if (found === 'null')
    return schema.nullable === true ? fits() : fails(typeError(path, wanted.join(','), found))
  const hasExpectedType = wanted.includes(found) || (found === 'integer' && wanted.includes('number'))
  return hasExpectedType ? fits() : fails(typeError(path, wanted.join(','), found))
}

function checkEnum(value: unknown, { enum: allowed }: CrdSchema, path: string): Result {
  if (allowed === undefined || allowed.length === 0) return fits(0)
  if (allowed.some((one) => deepEqual(one, value))) return fits()
  const texts = allowed.map((one) => JSON.stringify(typeof one === 'string' ? one : stringifyJson(one)))
  const detail = `supported values: ${texts.join(', ')}`
  return fails({
    type: 'FieldValueNotSupported',
    field: path,
    message: `Unsupported value: ${stringifyJson(value)}: ${detail}`,
  })
}

function checkText(text: string, schema: CrdSchema, path: string): Result {
  const { maxLength, minLength, pattern, format } = schema
  const bad = (detail: string) => fails(invalidValue(path, text, `${path} in body ${detail}`))
  if (maxLength !== undefined || minLength !== undefined) {
    const length = Array.from(text).length
    if (maxLength !== undefined && length > maxLength) return fails(tooLong(path, maxLength))
    if (minLength !== undefined && length < minLength)
      return bad(`should be at least ${minLength} chars long`)
  }
  if (pattern && !compilePattern(pattern).test(text)) return bad(`should match '${pattern}'`)
  if (format === undefined || !isKnownFormat(format)) return fits()
  if (hasFormat(text, format)) return fits(2)
  const detail = `${path} in body must be of type ${format}: ${JSON.stringify(text)}`
  return fails({ ...invalidValue(path, text, detail), type: 'FieldValueTypeInvalid' })
}

function isMultiple(value: number, factor: number): boolean {
  if (isInteger(value) && isInteger(factor) && factor > 0)
    return BigInt(exactValue(value)) % BigInt(exactValue(factor)) === 0n
  const times = factor < 1 ? (1 / factor) * value : value / factor
  if (Math.abs(times) > Number.MAX_SAFE_INTEGER) return false
  return Math.abs(times - Math.round(times)) < 1e-9 * Math.max(1, Math.abs(times))
}

function checkNumber(value: number, schema: CrdSchema, path: string): Result {
  const { maximum, minimum, multipleOf } = schema
  const exact = exactValue(value)
  const problems: FieldError[] = []
  const report = (detail: string) => problems.push(invalidValue(path, value, `${path} in body ${detail}`))
  if (multipleOf !== undefined && !isMultiple(value, multipleOf))
    report(`should be a multiple of ${multipleOf}`)
  if (minimum !== undefined) {
    const isTooSmall = schema.exclusiveMinimum === true ? exact <= minimum : exact < minimum
    if (isTooSmall)
      report(`should be greater than ${schema.exclusiveMinimum === true ? '' : 'or equal to '}${minimum}`)
  }
  if (maximum !== undefined) {
    const isTooLarge = schema.exclusiveMaximum === true ? exact >= maximum : exact > maximum
    if (isTooLarge)
      report(`should be less than ${schema.exclusiveMaximum === true ? '' : 'or equal to '}${maximum}`)
  }
  return { problems, matches: problems.length === 0 ? 1 : 0 }
}

function checkList(list: readonly unknown[], schema: CrdSchema, path: string, old: Old | undefined): Result {
  const { items, maxItems, minItems, uniqueItems } = schema
  const problems: FieldError[] = []
  let matches = 1
  if (items !== undefined) {
    const oldOf = oldItems(schema, old)
    for (const [index, item] of list.entries()) {
      const result = check(item, items, `${path}[${index}]`, oldOf(item))
      problems.push(...result.problems)
      matches += result.matches
    }
  }
  if (minItems !== undefined && list.length < minItems)
    problems.push(invalidValue(path, list.length, `${path} in body should have at least ${minItems} items`))
  if (maxItems !== undefined && list.length > maxItems) problems.push(tooMany(path, list.length, maxItems))
  if (uniqueItems === true && list.some((item, at) => list.slice(0, at).some((one) => deepEqual(one, item))))
    problems.push(invalidValue(path, '', `${path} in body shouldn't contain duplicates`))
  return { problems, matches }
}

/** Finds the old item that a new one corresponds to. Only the items of a map list can be correlated. */
export function oldItems(schema: CrdSchema, old: Old | undefined): (item: unknown) => Old | undefined {
  const list = old?.value
  if (!isArray(list) || schema['x-kubernetes-list-type'] !== 'map') return () => undefined
  const keys = schema['x-kubernetes-list-map-keys'] ?? []
  const keyOf = (item: unknown) => stringifyJson(keys.map((key) => (isObject(item) ? item[key] : undefined)))
  const byKey = new Map(list.map((item) => [keyOf(item), item]))
  return (item) => {
    const key = keyOf(item)
    return byKey.has(key) ? { value: byKey.get(key) } : undefined
  }
}

/** The old value of a field, if any. */
export function oldField(old: Old | undefined, name: string): Old | undefined {
  const object = old?.value
  return isObject(object) && Object.hasOwn(object, name) ? { value: object[name] } : undefined
}

function checkObject(object: JsonObject, schema: CrdSchema, path: string, old: Old | undefined): Result {
  const { maxProperties, minProperties } = schema
  const names = Object.keys(object)
  if (minProperties !== undefined && names.length < minProperties)
    return fails(
      invalidValue(path, minProperties, `${path} in body should have at least ${minProperties} properties`),
    )
  if (maxProperties !== undefined && names.length > maxProperties)
    return fails(tooMany(path, names.length, maxProperties))
  const problems: FieldError[] = []
  let matches = 1
  const values = valueSchema(schema)
  for (const name of names) {
    const at = path === '' ? name : `${path}.${name}`
    const own = ownProperty(schema, name) ?? values
    if (own === undefined) {
      if (schema.additionalProperties === false)
        problems.push(invalidValue(path, name, `${at} in body is a forbidden property`))
      continue
    }
    const result = check(object[name], own, at, oldField(old, name))
    problems.push(...result.problems)
    matches += result.matches
  }
  for (const name of schema.required ?? [])
    if (!Object.hasOwn(object, name)) problems.push(required(path === '' ? name : `${path}.${name}`))
  return { problems, matches }
}

/** Returns the closest matching alternative. */
function nearest(results: readonly Result[]): Result {
  return results.reduce((best, result) => (result.matches > best.matches ? result : best))
}

function checkJunctors(value: unknown, schema: CrdSchema, path: string, old: Old | undefined): Result {
  const { allOf = [], anyOf = [], oneOf = [], not } = schema
  if (allOf.length + anyOf.length + oneOf.length === 0 && not === undefined) return fits()
  const problems: FieldError[] = []
  // Upstream reports the field as `<nil>` and includes the path only in the message.
  const report = (text: string) => problems.push(invalidValue('<nil>', '', `${JSON.stringify(path)} ${text}`))
  let matches = 1
  const add = (result: Result) => {
    problems.push(...result.problems)
    matches += result.matches
  }
  if (anyOf.length > 0) {
    const results = anyOf.map((one) => check(value, one, path, old))
    const fit = results.find((result) => result.problems.length === 0)
    if (!fit) report('must validate at least one schema (anyOf)')
    add(fit ?? nearest(results))
  }
  if (oneOf.length > 0) {
    const results = oneOf.map((one) => check(value, one, path, old))
    const passing = results.filter((result) => result.problems.length === 0)
    if (passing.length !== 1) {
      const found = passing.length === 0 ? 'none valid' : `${passing.length} valid alternatives`
      report(`must validate one and only one schema (oneOf). Found ${found}`)
    }
    add(passing[0] ?? nearest(results))
  }
  const all = allOf.map((one) => check(value, one, path, old))
  for (const result of all) add(result)
  const wrong = all.filter((result) => result.problems.length > 0).length
  if (wrong > 0)
    report(`must validate all the schemas (allOf)${wrong === all.length ? '. None validated' : ''}`)
  if (not !== undefined && check(value, not, path, undefined).problems.length === 0)
    report('must not validate the schema (not)')
  return { problems, matches }
}
