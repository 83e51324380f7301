/** Generates edits of a built-in object from its schema, with boundary values for every type. */
import * as fc from 'fast-check'
import { Int64, int64Max } from '../../../lib/api/meta/int64.ts'
import { fieldOf, isArray, isObject } from '../../../lib/api/meta/json.ts'
import { schemaDefinitionOf, type FieldSchema, type TypeSchema } from '../../../lib/api/meta/schema.ts'
import type { Edit, Path } from './sequence.ts'

const int32s = [0, 1, 2, 3, -1, 100, 65_536, 2 ** 31 - 1]
const samples: Partial<Record<TypeSchema['kind'], readonly unknown[]>> = {
  string: ['', 'a', 'b', 'example.test/a', 'A b', 'a'.repeat(64)],
  bytes: ['', 'YQ==', 'YQ'],
  boolean: [true, false],
  int32: [...int32s, 2 ** 31],
  int64: [...int32s, new Int64(2n ** 53n + 1n), new Int64(int64Max), 2 ** 63],
  quantity: ['0', 1, '0.5', '0.0625', '1.1Gi', ' 1Gi ', '1024Mi', '100Ei', '1e3', '-1', '1K'],
  intOrString: [0, 1, -1, 65_536, '', 'a', '50%', '101%'],
  time: ['2025-01-01T00:00:00Z', '2025-01-01T02:00:00.5+01:00', '2025-02-30T00:00:00Z'],
  microTime: ['2025-01-01T00:00:01.000001Z', '2025-01-01T00:00:00.123Z'],
}
const mapKeys = ['a', 'cpu', 'memory', 'example.test/a', 'constructor']

/** Fields that identify the object, or that the server sets. */
const serverFields = /ObjectMeta\.(?!labels|annotations|finalizers|ownerReferences)/

function fieldsOf(name: string): readonly FieldSchema[] {
  const isExcluded = (field: string) => serverFields.test(field)
  return [...schemaDefinitionOf(name).fields.values()].filter((field) => !isExcluded(`${name}.${field.name}`))
}

function valueOf(type: TypeSchema, depth: number): fc.Arbitrary<unknown> {
  if (type.kind === 'list') return fc.array(valueOf(type.item, depth), { maxLength: 2 })
  if (type.kind === 'map')
    return fc.dictionary(fc.constantFrom(...mapKeys), valueOf(type.value, depth), { maxKeys: 2 })
  if (type.kind !== 'struct') return fc.constantFrom(...(samples[type.kind] ?? [{}, { a: { b: 1 } }]))
  const fields = depth === 0 ? [] : fieldsOf(type.name)
  return fc.subarray([...fields], { maxLength: Math.min(2, fields.length) }).chain((chosen) => {
    const all = [...chosen, ...fields.filter(({ isRequired }) => isRequired)]
    return fc.record(Object.fromEntries(all.map((field) => [field.name, valueOf(field.type, depth - 1)])))
  })
}

/** One generator for each place in a value that can be edited, including its absent fields. */
export function* builtInEdits(value: unknown, type: TypeSchema, path: Path): Generator<fc.Arbitrary<Edit>> {
  yield editAt(path, value, valueOf(type, 2))
  if (type.kind === 'list' && isArray(value))
    for (const [index, item] of [...value, undefined].entries())
      yield* builtInEdits(item, type.item, [...path, index])
  if (type.kind === 'map' && isObject(value))
    for (const key of [...Object.keys(value), 'b'])
      yield* builtInEdits(fieldOf(value, key), type.value, [...path, key])
  if (type.kind === 'struct' && isObject(value))
    for (const field of fieldsOf(type.name))
      yield* builtInEdits(value[field.name], field.type, [...path, field.name])
}

/** Mostly a new value; otherwise null, a removal, or a list's own items reversed or repeated. */
export function editAt(path: Path, present: unknown, values: fc.Arbitrary<unknown>): fc.Arbitrary<Edit> {
  const derived = isArray(present) ? [present.toReversed(), [...present, ...present]] : []
  const others = fc.constantFrom(null, undefined, present, ...derived)
  return fc
    .oneof({ arbitrary: values, weight: 3 }, { arbitrary: others, weight: 1 })
    .map((value) => ({ path, value }))
}
