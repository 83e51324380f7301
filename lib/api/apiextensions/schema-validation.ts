/**
 * Validates the schema of a CustomResourceDefinition. It must be structural (every field has a type outside
 * `anyOf`, `oneOf`, `allOf` and `not`) and use only supported keywords. Its list types, defaults and rules
 * must be consistent with its types.
 *
 * CRDs with thousands of fields are common, so validation is a generator that yields at every subschema. This
 * lets the caller avoid blocking the event loop.
 *
 * Source: apiextensions-apiserver pkg/apis/apiextensions/validation/validation.go,
 * pkg/apiserver/schema/{validation,complete}.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import type { Features } from '../features.ts'
import { CelError } from '../cel/errors.ts'
import { compilePattern } from '../cel/library/regex.ts'
import { checkEnum, collect, forbidFields, type FieldErrors } from '../meta/field-checks.ts'
import { type FieldError, forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { deepEqual, isArray, isObject } from '../meta/json.ts'
import { embeddedProblems } from './embedded-resources.ts'
import {
  isIntOrString,
  metaFields,
  ownProperty,
  preserves,
  subtreeTestOf,
  type CrdSchema,
  type SchemaLocation,
  valueSchema,
} from './json-schema.ts'
import { listTypeProblems } from './list-type-validation.ts'
import { listProblems } from './list-validation.ts'
import { pruneAndDefault } from './prune-and-default.ts'
import { costProblems } from './rule-cost.ts'
import { ruleDefinitionProblems } from './rule-validation.ts'
import { valueProblems } from './value-validation.ts'

/** The root keywords that remain meaningful when the status is validated separately. */
const rootFields: ReadonlySet<string> = new Set([
  ...['description', 'type', 'format', 'title', 'maximum', 'exclusiveMaximum', 'minimum', 'exclusiveMinimum'],
  ...['maxLength', 'minLength', 'pattern', 'maxItems', 'minItems', 'uniqueItems', 'multipleOf', 'required'],
  ...['items', 'properties', 'externalDocs', 'example', 'x-kubernetes-preserve-unknown-fields'],
  'x-kubernetes-validations',
])
const types = ['array', 'boolean', 'integer', 'number', 'object', 'string']
const embedded = 'x-kubernetes-embedded-resource'
const preserving = 'x-kubernetes-preserve-unknown-fields'

/** Validates a version's schema incrementally. */
export function* schemaProblems(
  schema: CrdSchema,
  path: string,
  hasStatus: boolean,
  features: Features,
): Generator<undefined, readonly FieldError[]> {
  const problems: FieldError[] = []
  if (hasStatus) {
    const foreign = Object.keys(schema).find((name) => !rootFields.has(name))
    if (foreign !== undefined) {
      const text = `only [${[...rootFields].join(' ')}] fields are allowed at the root of the schema if the status subresource is enabled`
      problems.push({ type: 'FieldValueInvalid', field: path, message: `Invalid value: ${foreign}: ${text}` })
    }
  }
  if (schema.nullable === true)
    problems.push(forbiddenField(`${path}.nullable`, 'nullable cannot be true at the root'))
  const root: SchemaLocation = {
    path,
    level: 'root',
    isInsideMeta: false,
    noDefaults: undefined,
    uncorrelatable: undefined,
    occurrences: 1,
  }
  const ruled: (readonly [CrdSchema, SchemaLocation])[] = []
  const pending: (readonly [CrdSchema, SchemaLocation])[] = [[schema, root]]
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    yield
    const [part, location] = next
    problems.push(...problemsAt(part, location))
    if ((part['x-kubernetes-validations'] ?? []).length > 0) ruled.push(next)
    pending.push(...partsBelow(part, location).reverse())
  }
  const compiled: (readonly [CrdSchema, SchemaLocation])[] = []
  for (const [part, location] of ruled) {
    yield
    const isBroken = problems.some(
      ({ field, isTolerable }) => !isTolerable && field.startsWith(location.path),
    )
    const ofRules = ruleDefinitionProblems(part, location, isBroken, features)
    problems.push(...ofRules)
    if (!isBroken && ofRules.every(({ isTolerable }) => isTolerable)) compiled.push([part, location])
  }
  problems.push(...costProblems(compiled, path, features), ...incompleteness(schema, schema, path, path))
  if (problems.every(({ isTolerable }) => isTolerable)) problems.push(...defaultProblems(schema, path))
  return problems
}

/** Validates one schema node, excluding its descendants. */
function problemsAt(schema: CrdSchema, location: SchemaLocation): FieldErrors {
  const { path } = location
  return [
    ...unsupported(schema, location),
    ...shapeProblems(schema, location),
    ...listTypeProblems(schema, path),
    ...junctorProblems(schema, path, isLooseIntOrString(schema)),
  ]
}

function partsBelow(schema: CrdSchema, location: SchemaLocation): (readonly [CrdSchema, SchemaLocation])[] {
  const { path, level } = location
  const parts: (readonly [CrdSchema, SchemaLocation])[] = []
  const values = valueSchema(schema)
  const occurrences = location.occurrences * ((values ? schema.maxProperties : schema.maxItems) ?? Infinity)
  if (values !== undefined) {
    const reason = 'inside additionalProperties applying to object metadata'
    const noDefaults = location.isInsideMeta ? reason : location.noDefaults
    parts.push([
      values,
      { ...location, path: `${path}.additionalProperties`, level: 'field', noDefaults, occurrences },
    ])
  }
  const isResource = level === 'root' || schema['x-kubernetes-embedded-resource'] === true
  for (const [name, property] of Object.entries(schema.properties ?? {})) {
    const isMeta = isResource && metaFields.has(name)
    parts.push([
      property,
      {
        ...location,
        path: `${path}.properties[${name}]`,
        level: 'field',
        isInsideMeta: location.isInsideMeta || isMeta,
        noDefaults: isMeta && level === 'root' ? `in top-level ${name}` : location.noDefaults,
      },
    ])
  }
  if (isObject(schema.items)) {
    const isMap = schema['x-kubernetes-list-type'] === 'map'
    const uncorrelatable = location.uncorrelatable ?? (isMap ? undefined : path)
    parts.push([
      schema.items,
      { ...location, path: `${path}.items`, level: 'item', uncorrelatable, occurrences },
    ])
  }
  return parts
}

const unsupportedKeywords = [
  'id',
  'additionalItems',
  'patternProperties',
  'definitions',
  'dependencies',
  '$ref',
] as const

/** Rejects OpenAPI features that custom resources do not support. */
function unsupported(schema: CrdSchema, { path, noDefaults, isInsideMeta }: SchemaLocation): FieldErrors {
  const forbid = (name: string, why: string) => forbiddenField(`${path}.${name}`, why)
  return collect(
    unsupportedKeywords
      .filter((name) => schema[name] !== undefined && schema[name] !== '')
      .map((name) => forbid(name, `${name} is not supported`)),
    schema.type === 'null' && forbid('type', 'type cannot be set to null, use nullable as an alternative'),
    checkEnum(`${path}.type`, schema.type || undefined, types),
    isArray(schema.items) && forbid('items', 'items must be a schema object and not an array'),
    schema.uniqueItems === true &&
      forbid(
        'uniqueItems',
        'uniqueItems cannot be set to true since the runtime complexity becomes quadratic',
      ),
    (schema.default ?? null) !== null &&
      noDefaults !== undefined &&
      forbid('default', `must not be set ${noDefaults}`),
    isInsideMeta && schema[embedded] === true && forbid(embedded, 'must not be used inside of resource meta'),
  )
}

const emptyTypeTexts: Readonly<Record<SchemaLocation['level'], string>> = {
  root: 'must not be empty at the root',
  item: 'must not be empty for specified array items',
  field: 'must not be empty for specified object fields',
}

/** Checks that the schema specifies exactly one structure for its value. */
function shapeProblems(schema: CrdSchema, location: SchemaLocation): FieldErrors {
  const { path, level } = location
  const { type = '', additionalProperties, properties = {} } = schema
  const isEmbedded = schema[embedded] === true
  const hasProperties = Object.keys(properties).length > 0
  const at = (name: string) => `${path}.${name}`
  const forbidAdditional = (why: string) => forbidFields(path, schema, ['additionalProperties'], why)
  const notObject = `must be object if ${embedded} is true`
  return collect(
    schema[preserving] === false && invalidValue(at(preserving), false, 'must be true or undefined'),
    type === 'array' && schema.items === undefined && required(at('items'), 'must be specified'),
    hasProperties &&
      additionalProperties !== true &&
      forbidAdditional('additionalProperties and properties are mutual exclusive'),
    level === 'root' && forbidAdditional('must not be used at the root'),
    isEmbedded && forbidAdditional(`must not be used if ${embedded} is set`),
    isEmbedded &&
      type !== 'object' &&
      (type === '' ? required(at('type'), notObject) : invalidValue(at('type'), type, notObject)),
    !isEmbedded &&
      type === '' &&
      !isIntOrString(schema) &&
      !preserves(schema) &&
      required(at('type'), emptyTypeTexts[level]),
    level === 'root' &&
      type !== '' &&
      type !== 'object' &&
      invalidValue(at('type'), type, 'must be object at the root'),
    isEmbedded &&
      !preserves(schema) &&
      !hasProperties &&
      required(at('properties'), `must not be empty if ${embedded} is true without ${preserving}`),
    intOrStringProblems(schema, path),
    metaProblems(schema, location, isEmbedded),
  )
}

function intOrStringProblems(schema: CrdSchema, path: string): FieldErrors {
  if (!isIntOrString(schema)) return []
  const text = 'must be false if x-kubernetes-int-or-string is true'
  return ([preserving, embedded] as const)
    .filter((name) => schema[name] === true)
    .map((name) => invalidValue(`${path}.${name}`, true, text))
}

/** A schema must not change the types of apiVersion, kind or metadata. */
function metaProblems(schema: CrdSchema, { path, level }: SchemaLocation, isEmbedded: boolean): FieldErrors {
  if (level !== 'root' && !isEmbedded) return []
  const wanted = { kind: 'string', apiVersion: 'string', metadata: 'object' }
  const problems = Object.entries(wanted)
    .map(([name, type]) => {
      const own = ownProperty(schema, name)
      return own === undefined || own.type === type
        ? undefined
        : invalidValue(`${path}.properties[${name}].type`, own.type ?? '', `must be ${type}`)
    })
    .filter(isDefined)
  const metadata = ownProperty(schema, 'metadata')
  if (level !== 'root' || metadata === undefined) return problems
  const { type: _type, properties = {}, default: _default, ...rest } = metadata
  const isNarrow = Object.keys(properties).every((name) => name === 'name' || name === 'generateName')
  if (isNarrow && Object.keys(rest).length === 0) return problems
  const text =
    'must not specify anything other than name and generateName, but metadata is implicitly specified'
  return [...problems, forbiddenField(`${path}.properties[metadata]`, text)]
}

const intOrStringTypes = [{ type: 'integer' }, { type: 'string' }]

/**
 * Detects the only case where a junctor may specify types: `anyOf: [integer, string]`, either directly or as
 * the first item of `allOf`.
 */
function isLooseIntOrString({ anyOf, allOf }: CrdSchema): 'anyOf' | 'allOf' | undefined {
  if (deepEqual(anyOf, intOrStringTypes)) return 'anyOf'
  return deepEqual(allOf?.[0]?.anyOf, intOrStringTypes) ? 'allOf' : undefined
}

/** `allOf`, `anyOf`, `oneOf` and `not` may constrain values but must not define structure. */
function junctorProblems(schema: CrdSchema, path: string, loose: 'anyOf' | 'allOf' | undefined): FieldErrors {
  const problems: FieldError[] = []
  for (const junctor of ['anyOf', 'allOf', 'oneOf'] as const) {
    if (junctor === 'anyOf' && loose === 'anyOf') continue
    for (const [index, part] of (schema[junctor] ?? []).entries()) {
      const skips = junctor === 'allOf' && loose === 'allOf' && index === 0 ? 'anyOf' : undefined
      problems.push(...nestedProblems(part, `${path}.${junctor}[${index}]`, skips))
    }
  }
  if (schema.not !== undefined) problems.push(...nestedProblems(schema.not, `${path}.not`, undefined))
  const { pattern } = schema
  const problem = pattern === undefined ? undefined : patternProblem(pattern)
  if (problem !== undefined)
    problems.push(
      invalidValue(`${path}.pattern`, pattern, `must be a valid regular expression, but isn't: ${problem}`),
    )
  return problems
}

function patternProblem(pattern: string): string | undefined {
  try {
    compilePattern(pattern)
    return undefined
  } catch (error) {
    if (error instanceof CelError) return error.message
    throw error
  }
}

const nestedTexts: readonly (readonly [keyof CrdSchema, string])[] = [
  ['type', 'must be empty to be structural'],
  ['additionalProperties', 'must be undefined to be structural'],
  ['default', 'must be undefined to be structural'],
  ['title', 'must be empty to be structural'],
  ['description', 'must be empty to be structural'],
  ['nullable', 'must be false to be structural'],
  ['x-kubernetes-preserve-unknown-fields', 'must be false to be structural'],
  ['x-kubernetes-embedded-resource', 'must be false to be structural'],
  ['x-kubernetes-int-or-string', 'must be false to be structural'],
  ['x-kubernetes-list-map-keys', 'must be empty to be structural'],
  ['x-kubernetes-list-type', 'must be undefined to be structural'],
  ['x-kubernetes-map-type', 'must be undefined to be structural'],
  ['x-kubernetes-validations', 'must be empty to be structural'],
]

function nestedProblems(part: CrdSchema, path: string, loose: 'anyOf' | undefined): FieldErrors {
  const problems = nestedTexts
    .filter(([name]) => part[name] !== undefined && part[name] !== '' && part[name] !== false)
    .map(([name, text]) => forbiddenField(`${path}.${name}`, text))
  if (ownProperty(part, 'metadata') !== undefined)
    problems.push(forbiddenField(`${path}.properties[metadata]`, 'must not be specified in a nested context'))
  const items = isObject(part.items) ? nestedProblems(part.items, `${path}.items`, undefined) : []
  const properties = Object.entries(part.properties ?? {}).flatMap(([name, property]) =>
    nestedProblems(property, `${path}.properties[${name}]`, undefined),
  )
  return [...junctorProblems(part, path, loose), ...items, ...properties, ...problems]
}

/** Every field used inside a junctor must also be declared outside it. */
function incompleteness(
  restriction: CrdSchema,
  structure: CrdSchema | undefined,
  path: string,
  from: string,
): FieldErrors {
  if (structure === undefined) return [required(path, `because it is defined in ${from}`)]
  const inner = (['allOf', 'anyOf', 'oneOf'] as const).flatMap((junctor) =>
    (restriction[junctor] ?? []).flatMap((part, index) =>
      nestedIncompleteness(part, structure, path, `${from}.${junctor}[${index}]`),
    ),
  )
  const { not } = restriction
  return not === undefined ? inner : [...inner, ...nestedIncompleteness(not, structure, path, `${from}.not`)]
}

function nestedIncompleteness(
  part: CrdSchema,
  structure: CrdSchema | undefined,
  path: string,
  from: string,
): FieldErrors {
  if (structure === undefined) return [required(path, `because it is defined in ${from}`)]
  const items = part.items
    ? nestedIncompleteness(part.items, structure.items, `${path}.items`, `${from}.items`)
    : []
  const properties = Object.entries(part.properties ?? {}).flatMap(([name, property]) => {
    const end = `.properties[${name}]`
    return nestedIncompleteness(property, ownProperty(structure, name), `${path}${end}`, `${from}${end}`)
  })
  return [...incompleteness(part, structure, path, from), ...items, ...properties]
}

const reachesDefaults = subtreeTestOf(({ default: value }) => value !== undefined && value !== null)

/** The defaults of a schema and its descendants must be valid, and have no field that would be pruned. */
function defaultProblems(schema: CrdSchema, path: string): FieldErrors {
  if (!reachesDefaults(schema)) return []
  const items = schema.items === undefined ? [] : defaultProblems(schema.items, `${path}.items`)
  const properties = Object.entries(schema.properties ?? {}).flatMap(([name, property]) =>
    defaultProblems(property, `${path}.properties[${name}]`),
  )
  return [...ownDefaultProblems(schema, `${path}.default`), ...items, ...properties]
}

function ownDefaultProblems(schema: CrdSchema, path: string): FieldErrors {
  const { default: value } = schema
  if (value === undefined || value === null) return []
  const isResource = schema['x-kubernetes-embedded-resource'] === true
  const pruned = pruneAndDefault(value, schema, isResource, { withoutDefaults: true })
  if (!deepEqual(pruned, value)) return [invalidValue(path, value, 'must not have unknown fields')]
  return [
    ...valueProblems(value, schema, path),
    ...embeddedProblems(value, schema, path),
    ...listProblems(value, schema, path),
  ]
}
