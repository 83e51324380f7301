/**
 * Removes purely representational differences from an update.
 *
 * Go cannot distinguish a missing non-pointer field from its zero value, so Go clients add or drop values
 * such as `value: ""`, `divisor: "0"` and `metadata: {}`. These must not increment the generation, trigger a
 * rollout or violate immutability. The same applies to quantities and integers that an earlier release stored
 * in a different form.
 */
import type { KubeObject } from '../kind.ts'
import type { PodSpec } from '../types.ts'
import { Int64 } from './int64.ts'
import {
  deepEqual,
  fieldOf,
  isArray,
  isObject,
  type JsonObject,
  mapList,
  trusted,
  withDefaults,
  withFields,
} from './json.ts'
import { isLegacyFormOf } from './quantity.ts'
import { type FieldSchema, findDefinition, type TypeSchema } from './schema.ts'

/** Zero values that the schema does not mark as equivalent to a missing field. */
const plainZeros: ReadonlyMap<string, unknown> = new Map<string, unknown>([
  ['io.k8s.api.core.v1.EnvVar.value', ''],
  ['io.k8s.api.core.v1.EndpointPort.name', ''],
  ['io.k8s.api.core.v1.PersistentVolumeSpec.storageClassName', ''],
  ['io.k8s.api.core.v1.ResourceFieldSelector.divisor', '0'],
  // These are pointers in Go, but earlier releases stored objects without their zero values.
  ['io.k8s.api.core.v1.CSIVolumeSource.fsType', ''],
  ['io.k8s.api.core.v1.CSIVolumeSource.readOnly', false],
  ['io.k8s.api.core.v1.LocalVolumeSource.fsType', ''],
  ['io.k8s.api.core.v1.PodDNSConfigOption.value', ''],
])

/**
 * Returns `next`, using the representation in `previous` for equivalent values. Custom resources are
 * unaffected.
 */
export function inFormOf(definition: string, next: KubeObject, previous: KubeObject): KubeObject {
  const { metadata, status } = next
  // Most updates do not change the spec. Reusing the previous spec object lets this and all later comparisons
  // skip it.
  const shared = deepEqual(next['spec'], previous['spec'])
    ? withFields(next, { spec: previous['spec'] })
    : next
  const whole = structInFormOf(definition, shared, { ...previous, metadata })
  // A changed status is stored exactly as it was written, so that its writer reads back every field.
  return !previous['status'] || deepEqual(whole['status'], previous['status'])
    ? whole
    : withFields(whole, { status })
}

function structInFormOf<T extends JsonObject>(definition: string, next: T, previous: JsonObject): T {
  const changes: Record<string, unknown> = {}
  for (const field of findDefinition(definition)?.fields.values() ?? []) {
    const after = next[field.name]
    const before = previous[field.name]
    if (after === before) continue
    if (after !== undefined && before !== undefined)
      changes[field.name] = valueInFormOf(field.type, after, before)
    else if (isZero(definition, field, after ?? before)) changes[field.name] = before
  }
  return withFields<T, JsonObject>(next, changes)
}

function valueInFormOf(type: TypeSchema, next: unknown, previous: unknown): unknown {
  if (type.kind === 'struct' && isObject(next) && isObject(previous)) {
    const isHostNetwork = next['hostNetwork'] === true && previous['hostNetwork'] === true
    const given = isHostNetwork
      ? trusted<JsonObject>(withHostPortsOf(trusted(next), trusted(previous)))
      : next
    return structInFormOf(type.name, given, previous)
  }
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

/**
 * Copies the `hostPort` values that earlier releases stored in templates on the host network, where
 * `hostPort` is implied.
 */
function withHostPortsOf(next: PodSpec, previous: PodSpec): PodSpec {
  const listOf = (list: 'containers' | 'initContainers') =>
    mapList(next[list], (container, index) => {
      const known = previous[list]?.[index]?.ports
      const ports = mapList(container.ports, (port, at) =>
        known?.[at]?.hostPort === port.containerPort
          ? withDefaults(port, { hostPort: port.containerPort })
          : port,
      )
      return withFields(container, { ports })
    })
  return withFields(next, {
    containers: listOf('containers') ?? [],
    initContainers: listOf('initContainers'),
  })
}

function isZero(definition: string, field: FieldSchema, value: unknown): boolean {
  if (value === null) return field.type.kind === 'time' || field.type.kind === 'microTime'
  // In these types, the decoder keeps an empty list only where validation distinguishes it from a missing
  // one, so it is significant.
  if (isArray(value))
    return value.length === 0 && !/\.(ObjectMeta|ResourceRequirements|ResourceSliceSpec)$/.test(definition)
  if (field.type.kind === 'struct')
    return isObject(field.default) && deepEqual(valueInFormOf(field.type, value, {}), {})
  return (!value && value === field.default) || value === plainZeros.get(`${definition}.${field.name}`)
}
