/**
 * Removes purely representational differences from an update.
 *
 * Go cannot distinguish a missing non-pointer field from its zero value, so Go clients add or drop values
 * such as `value: ""`, `divisor: "0"` and `metadata: {}`. These must not increment the generation, trigger a
 * rollout or violate immutability. The same applies to quantities and integers that an earlier release stored
 * in a different form.
 */
import type { KubeObject } from '../kind.ts'
import { Int64 } from './int64.ts'
import { deepEqual, fieldOf, isArray, isObject, type JsonObject, mapList, withFields } from './json.ts'
import { isLegacyFormOf } from './quantity.ts'
import { type FieldSchema, findDefinition, type TypeSchema } from './schema.ts'

/** Non-pointer fields that the schema does not mark as such. */
const plainZeros: ReadonlyMap<string, string> = new Map([
  ['io.k8s.api.core.v1.EnvVar.value', ''],
  ['io.k8s.api.core.v1.EndpointPort.name', ''],
  ['io.k8s.api.core.v1.PersistentVolumeSpec.storageClassName', ''],
  ['io.k8s.api.core.v1.ResourceFieldSelector.divisor', '0'],
])

/**
 * Returns `next`, using the representation in `previous` for equivalent values. Custom resources are
 * unaffected.
 */
export function inFormOf(definition: string, next: KubeObject, previous: KubeObject): KubeObject {
  const { metadata, status } = next
  // Most updates leave the spec alone. Sharing it lets this and all later comparisons skip it.
  const shared = deepEqual(next['spec'], previous['spec'])
    ? withFields(next, { spec: previous['spec'] })
    : next
  return structInFormOf(definition, shared, { ...previous, metadata, status })
}

function structInFormOf<T extends JsonObject>(definition: string, next: T, previous: JsonObject): T {
  const changes: Record<string, unknown> = {}
  for (const field of findDefinition(definition)?.fields.values() ?? []) {
    const [after, before] = [next[field.name], previous[field.name]]
    if (after === before) continue
    if (after !== undefined && before !== undefined)
      changes[field.name] = valueInFormOf(field.type, after, before)
    else if (isZero(definition, field, after ?? before)) changes[field.name] = before
  }
  return withFields<T, JsonObject>(next, changes)
}

function valueInFormOf(type: TypeSchema, next: unknown, previous: unknown): unknown {
  if (type.kind === 'struct' && isObject(next) && isObject(previous))
    return structInFormOf(type.name, next, previous)
  if (type.kind === 'quantity' && typeof next === 'string' && typeof previous === 'string')
    return next === previous || isLegacyFormOf(previous, next) ? previous : next
  if (next instanceof Int64) return next.valueOf() === previous ? previous : next
  if (type.kind === 'map' && type.value.kind === 'quantity' && isObject(next)) {
    const entries = Object.entries(next).map(([key, value]) => [
      key,
      valueInFormOf(type.value, value, fieldOf(previous, key)),
    ])
    return withFields(next, Object.fromEntries(entries))
  }
  if (type.kind !== 'list' || !isArray(next) || !isArray(previous)) return next
  return mapList(next, (item, index) => valueInFormOf(type.item, item, previous[index]))
}

function isZero(definition: string, field: FieldSchema, value: unknown): boolean {
  if (value === null) return field.type.kind === 'time' || field.type.kind === 'microTime'
  if (isArray(value)) return value.length === 0
  if (field.type.kind === 'struct')
    return isObject(field.default) && deepEqual(valueInFormOf(field.type, value, {}), {})
  return (!value && value === field.default) || value === plainZeros.get(`${definition}.${field.name}`)
}
