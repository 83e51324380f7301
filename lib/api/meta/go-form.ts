/**
 * The fields that Go serializes even when they are empty: structs that are not pointers, and fields without
 * `omitempty`. Skedia stores such a field unless its empty value is null. Patches and field ownership must
 * behave as if all of these fields were present, even in an object that an earlier release stored without
 * them.
 */
import {
  deepEqual,
  isArray,
  isObject,
  type JsonObject,
  mapList,
  trusted,
  withDefaults,
  withFields,
} from './json.ts'
import {
  type Definition,
  type FieldSchema,
  findDefinition,
  objectMetaName,
  type TypeSchema,
} from './schema.ts'

/** Zero values that cannot be derived from the OpenAPI schema, by `Type.field`. Undefined means omitted. */
const exceptions = new Map<string, unknown>([
  ...`ClusterRole.rules ContainerImage.names CSINodeDriver.topologyKeys EndpointSlice.ports GRPCAction.service
  HorizontalPodAutoscalerStatus.currentMetrics ProjectedVolumeSource.sources ResourcePolicyRule.namespaces
  Role.rules TypedLocalObjectReference.apiGroup TypedObjectReference.apiGroup HTTPIngressPath.pathType
  IngressClassParametersReference.scope AzureFilePersistentVolumeSource.secretNamespace ControllerRevision.data
  AllocatedDeviceStatus.conditions ObjectMeta.creationTimestamp Event.eventTime EventSeries.lastObservedTime
  EndpointSlice.endpoints`
    .split(/\s+/)
    .map((name) => [name, null] as const),
  ['ResourceFieldSelector.divisor', '0'],
  ['ServicePort.targetPort', 0],
  ['StatefulSetSpec.serviceName', ''],
  ['StatefulSetStatus.availableReplicas', 0],
  ['Event.reportingComponent', ''],
  ['Event.reportingInstance', ''],
  ['NodeRuntimeHandler.name', ''],
])
/** Maps a type to a field whose empty value Skedia keeps but Go omits. */
const omittedIfBlank = new Map([
  ['io.k8s.api.core.v1.EndpointPort', 'name'],
  ['io.k8s.api.core.v1.EnvVar', 'value'],
  ['io.k8s.api.core.v1.PersistentVolumeSpec', 'storageClassName'],
  ['io.k8s.api.core.v1.ResourceRequirements', 'claims'],
  ['io.k8s.api.resource.v1.ResourceSliceSpec', 'sharedCounters'],
])
const plainTimes = /(Condition|ContainerState\w+|Event|VolumeError)$/

function zeroOf(owner: string, field: FieldSchema): unknown {
  const name = `${owner}.${field.name}`
  if (exceptions.has(name)) return exceptions.get(name)
  if (field.type.kind === 'struct' && isObject(field.default)) return {}
  if (field.type.kind === 'time' && plainTimes.test(owner)) return null
  if (!field.isRequired) return undefined
  return field.type.kind === 'intOrString' ? 0 : (field.default ?? null)
}

/** A cache derived from constant data, so it is safe to share. */
const zeros = new WeakMap<Definition, JsonObject>()

function zerosOf(definition: Definition): JsonObject {
  const known = zeros.get(definition)
  if (known) return known
  const owner = shortNameOf(definition)
  const entries = [...definition.fields.values()].map((field) => [field.name, zeroOf(owner, field)] as const)
  const found = Object.fromEntries(entries.filter(([, zero]) => zero !== undefined))
  zeros.set(definition, found)
  return found
}

/** Fills in the always-serialized fields of one struct. Other values are returned unchanged. */
function withGoZeros(value: unknown, type: TypeSchema | undefined): unknown {
  const definition = type?.kind === 'struct' ? findDefinition(type.name) : undefined
  if (!definition || !isObject(value)) return value
  const filled = withDefaults(value, zerosOf(definition))
  const omitted = omittedIfBlank.get(definition.name)
  const isBlank = omitted && (filled[omitted] === '' || deepEqual(filled[omitted], []))
  return isBlank ? withFields(filled, { [omitted]: undefined }) : filled
}

/**
 * A stored object as kube-apiserver reads it: `withGoZeros` applied recursively, and empty lists as null,
 * because protobuf storage does not record them. The result shares structure with its input.
 */
export function inGoForm(value: unknown, type: TypeSchema | undefined): unknown {
  if (type?.kind === 'list' && isArray(value))
    return value.length === 0 ? null : mapList(value, (item) => inGoForm(item, type.item))
  const filled = withGoZeros(value, type)
  if (type?.kind !== 'struct' || !isObject(filled)) return value
  const fields = findDefinition(type.name)?.fields
  const entries = Object.entries(filled).map(([name, field]) => [
    name,
    inGoForm(field, fields?.get(name)?.type),
  ])
  return withFields(filled, Object.fromEntries(entries))
}

/**
 * Adds the fields that kube-apiserver always returns, unless their value would be null. Generated clients
 * refuse an object that lacks a required one. Returns `value` itself if nothing is missing.
 */
export function withReturnedFields<T>(value: T, definitionName: string): T {
  const definition = findDefinition(definitionName)
  if (!definition || !isObject(value)) return value
  const filled = withDefaults<JsonObject>(value, returnedZerosOf(definition))
  let changes: Record<string, unknown> | undefined
  for (const name in filled) {
    const before = filled[name]
    if (typeof before !== 'object') continue
    const after = partWithReturnedFields(before, definition.fields.get(name)?.type)
    if (after !== before) changes = { ...changes, [name]: after }
  }
  return trusted(changes ? { ...filled, ...changes } : filled)
}

function partWithReturnedFields(value: unknown, type: TypeSchema | undefined): unknown {
  if (type?.kind === 'struct') return withReturnedFields(value, type.name)
  if (type?.kind !== 'list' || !isArray(value)) return value
  return mapList(value, (item) => partWithReturnedFields(item, type.item))
}

/**
 * Optional fields of pod templates that are never added. Otherwise, during an upgrade, a ReplicaSet created
 * by a controller of an earlier release would differ from its Deployment's template.
 */
const neverAdded = new Set(['ResourceFieldSelector.divisor', 'PersistentVolumeClaimTemplate.metadata'])
const returnedZeros = new WeakMap<Definition, JsonObject>()

function returnedZerosOf(definition: Definition): JsonObject {
  const known = returnedZeros.get(definition)
  if (known) return known
  const entries = Object.entries(zerosOf(definition)).filter(
    ([name, zero]) => zero !== null && !neverAdded.has(`${shortNameOf(definition)}.${name}`),
  )
  const found = Object.fromEntries(entries)
  returnedZeros.set(definition, found)
  return found
}

function shortNameOf({ name }: Definition): string {
  return name.slice(name.lastIndexOf('.') + 1)
}

/**
 * Like `withGoZeros`, but for field ownership. Since Kubernetes 1.34 no manager owns an empty
 * `creationTimestamp`, although a JSON patch may still refer to it.
 */
export function withOwnedZeros(value: unknown, type: TypeSchema | undefined): unknown {
  return type?.kind === 'struct' && type.name === objectMetaName && isObject(value)
    ? withFields(value, { creationTimestamp: value['creationTimestamp'] ?? undefined })
    : withGoZeros(value, type)
}
