/** Generates schemas of custom resources, together with values that mostly fit them. */
import * as fc from 'fast-check'
import { fieldSchema, type CrdSchema, valueSchema } from '../../../lib/api/apiextensions/json-schema.ts'
import { Int64, int64Max } from '../../../lib/api/meta/int64.ts'
import { fieldOf, isArray, isObject } from '../../../lib/api/meta/json.ts'
import { editAt } from './built-in-edits.ts'
import type { CustomSubject, Edit, Path } from './sequence.ts'

const rule = (text: string): CrdSchema => ({ 'x-kubernetes-validations': [{ rule: text }] })
const variants = (type: string, ...more: readonly CrdSchema[]) =>
  [{}, ...more].map((keywords) => ({ type, ...keywords }))

/** By format or type. The first value fits every schema below. */
const samples: Readonly<Record<string, readonly unknown[]>> = {
  integer: [3, 0, -1, 5, 9, 2 ** 31, new Int64(2n ** 53n + 1n), new Int64(int64Max), 2 ** 63, 1.5],
  number: [1.5, 0, 0.3, -2, 1e21, new Int64(2n ** 53n + 1n)],
  string: ['a', 'b', '', 'äöü', 'abcd', '22:30'],
  boolean: [true, false],
  byte: ['YQ==', '', 'YQ'],
  cidr: ['10.0.0.0/8', '010.0.0.1/8', '::/129'],
  'date-time': ['2025-01-01T00:00:00Z', '2025-02-30T00:00:00Z', '2025-01-01t24:00:00z', '2025-01-01'],
  duration: ['2h', '2d', '1 week 3 min', '-5m', '5'],
  hostname: ['a.test', 'a', 'a.b', '-a', 'a.test.'],
  ipv4: ['1.2.3.4', '::ffff:1.2.3.4', '01.2.3.4', '::1'],
  uri: ['https://a.test', '/a b', 'a', 'a:'],
}
const anything = fc.constantFrom<unknown>(
  1,
  'a',
  true,
  null,
  [],
  [1],
  [{ a: null }],
  {},
  { a: 1 },
  { b: { a: 1 } },
)
const keys = ['a', 'b', 'c']

const scalar = fc.constantFrom<CrdSchema>(
  ...variants(
    'integer',
    { default: 3 },
    { minimum: 0, maximum: 5 },
    { multipleOf: 3 },
    { format: 'int32' },
    { format: 'int64' },
    rule('self % 2 == 1'),
  ),
  ...variants('number', { minimum: 0, exclusiveMinimum: true }, { multipleOf: 0.1 }),
  ...variants(
    'string',
    { default: 'a' },
    { enum: ['a', 'b'] },
    { minLength: 1, maxLength: 3 },
    { pattern: '^a' },
  ),
  ...variants(
    'string',
    ...['byte', 'cidr', 'date-time', 'hostname', 'ipv4', 'uri'].map((format) => ({ format })),
  ),
  ...variants('string', { format: 'duration', ...rule("self > duration('1h')") }),
  ...variants('boolean', { default: true }, rule('self == oldSelf')),
  { 'x-kubernetes-int-or-string': true },
)

function schemaOf(depth: number): fc.Arbitrary<CrdSchema> {
  if (depth === 0) return scalar
  const inner = schemaOf(depth - 1)
  const schema = fc.oneof(
    scalar,
    objectOf(inner),
    fc
      .constantFrom<CrdSchema>({ type: 'object' }, {})
      .map((base) => ({ ...base, 'x-kubernetes-preserve-unknown-fields': true })),
    inner.map(
      (additionalProperties): CrdSchema => ({ type: 'object', maxProperties: 3, additionalProperties }),
    ),
    inner.map((items): CrdSchema => ({ type: 'array', maxItems: 3, items })),
    scalar.map(
      (items): CrdSchema => ({ type: 'array', maxItems: 9, items, 'x-kubernetes-list-type': 'set' }),
    ),
    inner.map(
      (b): CrdSchema => ({
        type: 'array',
        maxItems: 9,
        items: { type: 'object', required: ['a'], properties: { a: { type: 'string' }, b } },
        'x-kubernetes-list-type': 'map',
        'x-kubernetes-list-map-keys': ['a'],
      }),
    ),
  )
  return fc.tuple(schema, fc.nat(4)).map(([one, draw]) => (draw === 0 ? { ...one, nullable: true } : one))
}

function objectOf(field: fc.Arbitrary<CrdSchema>): fc.Arbitrary<CrdSchema> {
  const keywords = fc.constantFrom<CrdSchema>(
    ...variants('object', {}, { required: ['a'] }, { default: {} }, rule('has(self.a) || !has(self.b)')),
    ...variants(
      'object',
      { 'x-kubernetes-map-type': 'atomic' },
      { 'x-kubernetes-preserve-unknown-fields': true },
    ),
  )
  return fc
    .tuple(keywords, fc.record({ a: field, b: field, c: field }))
    .map(([base, properties]) => ({ ...base, properties }))
}

function samplesOf({ format = '', type = '' }: CrdSchema): readonly unknown[] | undefined {
  return samples[format] ?? samples[type]
}

function validValue(schema: CrdSchema): unknown {
  if (schema.items) return [validValue(schema.items)]
  if (schema.type !== 'object') return samplesOf(schema)?.[0] ?? 1
  const fields = Object.entries(schema.properties ?? { a: valueSchema(schema) ?? {} })
  return Object.fromEntries(fields.map(([name, field]) => [name, validValue(field)]))
}

function valueOf(schema: CrdSchema = {}): fc.Arbitrary<unknown> {
  if (schema.items) return fc.array(valueOf(schema.items), { maxLength: 3 })
  const values = samplesOf(schema)
  if (schema.type !== 'object') return values ? fc.constantFrom(...values) : anything
  const fields = Object.fromEntries(keys.map((key) => [key, valueOf(fieldSchema(schema, key))]))
  return fc.record(fields, { requiredKeys: [...(schema.required ?? [])] })
}

export const customSubject: fc.Arbitrary<CustomSubject> = objectOf(schemaOf(2)).map((schema) => ({
  schema,
  value: validValue(schema),
}))

/** One generator for each place in a value that can be edited, including an undeclared field. */
export function* customEdits(
  value: unknown,
  schema: CrdSchema | undefined,
  path: Path,
): Generator<fc.Arbitrary<Edit>> {
  yield editAt(
    path,
    value,
    fc.oneof({ arbitrary: valueOf(schema), weight: 9 }, { arbitrary: anything, weight: 1 }),
  )
  if (isArray(value))
    for (const [index, item] of [...value, undefined].entries())
      yield* customEdits(item, schema?.items, [...path, index])
  if (isObject(value))
    for (const key of [...Object.keys(value), 'd'])
      yield* customEdits(fieldOf(value, key), fieldSchema(schema, key), [...path, key])
}
