/**
 * Builds the compact table of all served types that drives decoding, patches, apply, protobuf and OpenAPI.
 * `lib/api/meta/schema.ts` documents its format.
 *
 * Upstream's files do not say which Go fields are pointers, that is, whether zero or '' means "absent". The
 * lists below supply that; check them against `types.go` when a field is added.
 */
import type { ProtoFieldTable, OpenApiSchema, Upstream } from './upstream.ts'

interface Table {
  readonly names: readonly string[]
  readonly definitions: readonly { readonly f: Readonly<Record<string, unknown>> }[]
}
type Inline = readonly [number: number, fields: Record<string, number>, inner: readonly Inline[]]
type Extras = Record<string, unknown>

/** Plain (not pointer) numbers and booleans of Go types: `Type.field`; `*.field` for every type. */
const plainScalars = new Set(
  `*.minReadySeconds *.observedGeneration *.readOnly ObjectMeta.generation DeploymentSpec.paused
  ContainerPort.hostPort Probe.initialDelaySeconds Probe.timeoutSeconds Probe.periodSeconds
  Probe.successThreshold Probe.failureThreshold ServicePort.nodePort
  ServiceBackendPort.number ContainerImage.sizeBytes ServiceSpec.publishNotReadyAddresses
  ServiceSpec.healthCheckNodePort PodSpec.hostNetwork PodSpec.hostPID PodSpec.hostIPC Container.stdin
  Container.stdinOnce Container.tty EphemeralContainer.stdin EphemeralContainer.stdinOnce
  EphemeralContainer.tty NodeSpec.unschedulable Event.count Event.deprecatedCount EventSeries.count
  PriorityClass.globalDefault ScaleSpec.replicas ContainerStateTerminated.signal
  SubjectAccessReviewStatus.denied SubjectRulesReviewStatus.incomplete TokenReviewStatus.authenticated
  StatusDetails.retryAfterSeconds Status.code Lease.leaseTransitions PortStatus.port
  AWSElasticBlockStoreVolumeSource.partition GCEPersistentDiskVolumeSource.partition
  CustomResourceDefinitionVersion.deprecated CustomResourceColumnDefinition.priority
  CustomResourceDefinitionSpec.preserveUnknownFields JSONSchemaProps.exclusiveMaximum
  JSONSchemaProps.exclusiveMinimum JSONSchemaProps.uniqueItems JSONSchemaProps.nullable
  JSONSchemaProps.x-kubernetes-embedded-resource JSONSchemaProps.x-kubernetes-int-or-string
  HTTPGetAction.port FlowSchemaSpec.matchingPrecedence LimitedPriorityLevelConfiguration.borrowingLimit
  APIServiceSpec.insecureSkipTLSVerify DeleteOptions.ignoreStoreRead
  QueuingConfiguration.queues QueuingConfiguration.handSize QueuingConfiguration.queueLengthLimit *.sslEnabled
  ISCSIVolumeSource.chapAuthDiscovery ISCSIVolumeSource.chapAuthSession
  ISCSIPersistentVolumeSource.chapAuthDiscovery ISCSIPersistentVolumeSource.chapAuthSession
  ExactDeviceRequest.count DeviceSubRequest.count`.split(/\s+/),
)
/** Exceptions to the list above, and status fields for which zero differs from absent. */
const pointerScalars = new Set([
  'CSIVolumeSource.readOnly',
  'ContainerStatus.started',
  'DaemonSetStatus.collisionCount',
  'DeploymentStatus.collisionCount',
  'HorizontalPodAutoscalerStatus.currentCPUUtilizationPercentage',
  'HorizontalPodAutoscalerStatus.observedGeneration',
  'NodeSwapStatus.capacity',
  'MetricValueStatus.averageUtilization',
  'StatefulSetStatus.availableReplicas',
  'StatefulSetStatus.collisionCount',
  'JobStatus.ready',
  'JobStatus.terminating',
  'ReplicaSetStatus.terminatingReplicas',
  'DeploymentStatus.terminatingReplicas',
])
/** String fields for which '' differs from absent. Go encodes '' for every unset non-pointer string. */
const emptyTexts = new Set(
  `*.resourceClaimName *.resourceClaimTemplateName *.storageClassName *.volumeAttributesClassName *.holderIdentity TypedLocalObjectReference.apiGroup TypedObjectReference.apiGroup *.ingressClassName
  HostPathVolumeSource.type GRPCAction.service discovery.v1.EndpointPort.protocol EndpointPort.name
  Preconditions.uid Preconditions.resourceVersion EnvVar.value
  *.runtimeClassName *.localhostProfile IngressClassParametersReference.namespace
  AzureFilePersistentVolumeSource.secretNamespace *.endpointsNamespace
  *.preemptionPolicy RuleWithOperations.scope NamedRuleWithOperations.scope *.failurePolicy *.matchPolicy
  WebhookClientConfig.url MutatingWebhook.reinvocationPolicy Validation.reason ValidationRule.reason
  *.parameterNotFoundAction *.deprecationWarning *.x-kubernetes-map-type *.appProtocol *.internalTrafficPolicy
  *.ipFamilyPolicy *.trafficDistribution *.loadBalancerClass *.ipMode EndpointAddress.nodeName
  Endpoint.hostname Endpoint.nodeName IngressClassParametersReference.apiGroup
  IngressClassParametersReference.scope NetworkPolicyPort.protocol *.fsGroupChangePolicy
  *.supplementalGroupsPolicy *.seLinuxChangePolicy *.gmsaCredentialSpecName *.gmsaCredentialSpec
  *.runAsUserName *.nodeAffinityPolicy *.nodeTaintsPolicy Container.restartPolicy *.procMount
  *.recursiveReadOnly *.mountPropagation *.initiatorName AzureDiskVolumeSource.kind *.cachingMode *.volumeMode
  *.volumeBindingMode *.fsGroupPolicy *.persistentVolumeName *.managedBy *.podReplacementPolicy
  *.completionMode *.succeededIndexes PodFailurePolicyOnExitCodesRequirement.containerName *.timeZone
  *.unhealthyPodEvictionPolicy *.selectPolicy JobStatus.failedIndexes
  LocalVolumeSource.fsType CSIVolumeSource.fsType PodDNSConfigOption.value PortStatus.error
  IngressPortStatus.error Endpoint.zone StorageClass.reclaimPolicy DeviceAttribute.string
  DeviceAttribute.version ResourceSliceSpec.nodeName Device.nodeName *.extendedResourceName *.shareID
  DeviceConstraint.matchAttribute DeviceConstraint.distinctAttribute *.hostnameOverride *.stopSignal
  *.currentVolumeAttributesClassName *.podGroupName *.capacityKey ResourceHealth.message
  ClusterTrustBundleProjection.name ClusterTrustBundleProjection.signerName LeaseSpec.strategy
  LeaseSpec.preferredHolder`.split(/\s+/),
)
/** Go's embedded structs, by their protobuf field. */
const embedded = new Set(
  `localObjectReference ephemeralContainerCommon persistentVolumeSource handler volumeSource rule
  ruleWithOperations ingressRuleValue deviceConfiguration`.split(/\s+/),
)
/** JSON names that differ from the protobuf names. */
const renamed: Readonly<Record<string, string>> = {
  uID: 'uid',
  Webhooks: 'webhooks',
  Expression: 'expression',
  Name: 'name',
  aPIGroup: 'apiGroup',
  Raw: 'raw',
}

const metaTypes = 'io.k8s.apimachinery.pkg.apis.meta.v1.'
/** Served types that the OpenAPI documents omit. */
const added: Readonly<Record<string, OpenApiSchema>> = {
  [`${metaTypes}PartialObjectMetadata`]: {
    type: 'object',
    properties: {
      apiVersion: { type: 'string' },
      kind: { type: 'string' },
      metadata: { $ref: `${metaTypes}ObjectMeta`, default: {} },
    },
    'x-kubernetes-group-version-kind': [
      { group: 'meta.k8s.io', version: 'v1', kind: 'PartialObjectMetadata' },
    ],
  },
  [`${metaTypes}PartialObjectMetadataList`]: {
    type: 'object',
    required: ['items'],
    properties: {
      apiVersion: { type: 'string' },
      kind: { type: 'string' },
      metadata: { $ref: `${metaTypes}ListMeta`, default: {} },
      items: { type: 'array', items: { $ref: `${metaTypes}PartialObjectMetadata` } },
    },
    'x-kubernetes-group-version-kind': [
      { group: 'meta.k8s.io', version: 'v1', kind: 'PartialObjectMetadataList' },
    ],
  },
}

export function buildTable({ definitions, messages }: Upstream): Table {
  const all = { ...definitions, ...added }
  const names = Object.keys(all).filter(isServed).sort()
  return { names, definitions: names.map((name) => render(name, all[name] ?? {}, names, messages)) }
}

/** The fields that `previous` has and `next` lacks, as `Type.field`. */
export function removedFields(previous: Table, next: Table): readonly string[] {
  const fieldsOf = ({ names, definitions }: Table): readonly string[] =>
    definitions.flatMap(({ f }, index) => Object.keys(f).map((field) => `${names[index]}.${field}`))
  const kept = new Set(fieldsOf(next))
  return fieldsOf(previous).filter((field) => !kept.has(field))
}

function isServed(name: string): boolean {
  return (
    name.startsWith('io.k8s.api.admissionregistration.') || !/alpha|beta/.test(name.split('.').at(-2) ?? '')
  )
}

function jsonName(field: string, properties: Readonly<Record<string, OpenApiSchema>>): string | undefined {
  const kebab = field.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
  return [field, renamed[field] ?? field, kebab, `$${field}`].find((name) => Object.hasOwn(properties, name))
}

/**
 * s string, y bytes, i int32, l int64, d double, b boolean, o free object, * anything, #n definition, [x
 * list, {x map.
 */
function typeOf(schema: OpenApiSchema, names: readonly string[]): string {
  if (schema.$ref !== undefined) {
    const index = names.indexOf(schema.$ref)
    return index === -1 ? '*' : `#${index}`
  }
  if (schema.type === 'array') return `[${typeOf(schema.items ?? {}, names)}`
  if (schema.type === 'object') {
    return typeof schema.additionalProperties === 'object'
      ? `{${typeOf(schema.additionalProperties, names)}`
      : 'o'
  }
  if (schema.type === 'string') return schema.format === 'byte' ? 'y' : 's'
  if (schema.type === 'integer') return schema.format === 'int64' ? 'l' : 'i'
  if (schema.type === 'number') return 'd'
  return schema.type === 'boolean' ? 'b' : '*'
}

/** `type` has the form `core.v1.Pod`. Entries include group and version only if the name is ambiguous. */
function listed(set: ReadonlySet<string>, type: string, field: string): boolean {
  return [type, type.split('.').at(-1), '*'].some((name) => set.has(`${name}.${field}`))
}

function zeroIsAbsent(type: string, field: string, letter: string, isRequired: boolean): boolean {
  if (isRequired) return false
  if (letter === 's' || letter === 'y') return !listed(emptyTexts, type, field)
  if (!'ildb'.includes(letter)) return false
  if (listed(pointerScalars, type, field)) return false
  return type.endsWith('Status') || listed(plainScalars, type, field)
}

function extrasOf(schema: OpenApiSchema): Extras | undefined {
  const extras: Extras = {}
  if (schema['x-kubernetes-list-type'] !== undefined) extras['l'] = schema['x-kubernetes-list-type']
  if (schema['x-kubernetes-list-map-keys'] !== undefined) extras['k'] = schema['x-kubernetes-list-map-keys']
  if (schema['x-kubernetes-patch-strategy'] !== undefined) extras['s'] = schema['x-kubernetes-patch-strategy']
  if (schema['x-kubernetes-patch-merge-key'] !== undefined)
    extras['m'] = schema['x-kubernetes-patch-merge-key']
  if (schema['x-kubernetes-map-type'] !== undefined) extras['a'] = schema['x-kubernetes-map-type']
  if (schema.format !== undefined && !['int32', 'int64', 'double', 'byte'].includes(schema.format)) {
    extras['f'] = schema.format
  }
  if (schema.default !== undefined) extras['d'] = schema.default
  return Object.keys(extras).length === 0 ? undefined : extras
}

/** Go's embedded structs are nested messages in protobuf, but inlined in JSON. */
function inlinesOf(
  message: ProtoFieldTable,
  properties: Readonly<Record<string, OpenApiSchema>>,
  packageName: string,
  messages: Upstream['messages'],
): readonly Inline[] {
  const inlines: Inline[] = []
  for (const [field, [number, type]] of Object.entries(message)) {
    if (!embedded.has(field) || jsonName(field, properties) !== undefined) continue
    const inner = messages[type.startsWith('.') ? type.slice(1) : `${packageName}.${type}`]
    if (inner === undefined) continue
    const fields: Record<string, number> = {}
    for (const [innerField, [innerNumber]] of Object.entries(inner)) {
      const name = jsonName(innerField, properties)
      if (name !== undefined) fields[name] = innerNumber
    }
    const nested = inlinesOf(inner, properties, packageName, messages)
    if (Object.keys(fields).length > 0 || nested.length > 0) inlines.push([number, fields, nested])
  }
  return inlines
}

function render(
  name: string,
  schema: OpenApiSchema,
  names: readonly string[],
  messages: Upstream['messages'],
): Table['definitions'][number] {
  const messageName = name.replace(/^io\.k8s\./, 'k8s.io.').replaceAll('-', '_')
  const properties = schema.properties ?? {}
  const message = messages[messageName] ?? {}
  const numbers = new Map<string, number>()
  for (const [field, [number]] of Object.entries(message)) {
    const json = jsonName(field, properties)
    if (json !== undefined) numbers.set(json, number)
  }
  const typeName = name.split('.').slice(-3).join('.')
  const fields: Record<string, unknown> = {}
  for (const [field, value] of Object.entries(properties)) {
    const type = typeOf(value, names)
    const isRequired = schema.required?.includes(field) ?? false
    const flags = `${isRequired ? 'r' : ''}${zeroIsAbsent(typeName, field, type, isRequired) ? 'z' : ''}`
    const extras = extrasOf(value)
    fields[field] = [type, numbers.get(field) ?? 0, flags, ...(extras === undefined ? [] : [extras])]
  }
  const packageName = messageName.replace(/\.\w+$/, '')
  const inlines = inlinesOf(message, properties, packageName, messages)
  const gvks = schema['x-kubernetes-group-version-kind']
  return {
    f: fields,
    ...(inlines.length > 0 ? { i: inlines } : {}),
    ...(gvks === undefined
      ? {}
      : { g: typeof gvks === 'string' ? gvks : gvks.map((gvk) => [gvk.group, gvk.version, gvk.kind]) }),
    ...(schema['x-kubernetes-map-type'] === 'atomic' ? { a: 1 } : {}),
    ...(schema['x-kubernetes-unions'] === undefined ? {} : { u: schema['x-kubernetes-unions'] }),
    ...(schema.type === undefined ? {} : { t: schema.type }),
  }
}

export function renderSchemaTable(table: Table): string {
  return (
    `/** The table as JSON text, read by lib/api/meta/schema.ts on first use. */\n` +
    `export const schemaText =\n  ${JSON.stringify(JSON.stringify(table)).replaceAll("'", "\\'").replaceAll('\\"', '"').replace(/^"|"$/g, "'")}\n`
  )
}
