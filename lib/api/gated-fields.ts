/**
 * The fields that exist only while a feature gate is on. As upstream, the apiserver drops them from a write
 * unless the stored object already uses the feature, so that turning a gate off loses no data.
 */
import { anyContainer, inKind, inPodSpecs, type KindFields, podSpecPaths } from './core/pod-paths.ts'
import { type Features, isOnByDefault } from './features.ts'
import { isSwitchable, type UpstreamGate } from './gates.ts'
import type { KubeObject } from './kind.ts'
import { type MatchedField, findFields, mapFields } from './meta/field-pattern.ts'
import { deepEqual, fieldOf, isArray } from './meta/json.ts'

const anyStatus = 'status.containerStatuses|initContainerStatuses|ephemeralContainerStatuses.*'
const devices = (...patterns: readonly string[]): KindFields =>
  inKind('ResourceSlice', ...patterns.map((pattern) => `spec.devices.*.${pattern}`))
const inClaimSpecs = (pattern: string): KindFields => [
  ['ResourceClaim', `spec.devices.${pattern}`],
  ['ResourceClaimTemplate', `spec.spec.devices.${pattern}`],
]
const requests = (name: string): KindFields => [
  ...inClaimSpecs(`requests.*.exactly.${name}`),
  ...inClaimSpecs(`requests.*.firstAvailable.*.${name}`),
]
const results = (name: string): KindFields =>
  inKind('ResourceClaim', `status.allocation.devices.results.*.${name}`)
const claims = (name: string): KindFields => inKind('PersistentVolumeClaim', name)

/** Whether this value of a field belongs to the feature. By default, every value does. */
type Condition = (value: unknown, features: Features) => boolean
type GatedField = readonly [kind: string, pattern: string, isGated?: Condition]

const where = (fields: KindFields, isGated: Condition): readonly GatedField[] =>
  fields.map(([kind, pattern]) => [kind, pattern, isGated])

const gatedFields: Partial<Record<UpstreamGate, readonly GatedField[]>> = {
  ClusterTrustBundleProjection: inPodSpecs('volumes.*.projected.sources.*.clusterTrustBundle'),
  // Kubernetes 1.33 refuses these restart policies instead of dropping them.
  ContainerRestartRules: [
    ...inPodSpecs(`${anyContainer}.restartPolicyRules`),
    ...where(inPodSpecs('containers|ephemeralContainers.*.restartPolicy'), (_, { minor }) => minor >= 34),
    ...where(
      inPodSpecs('initContainers.*.restartPolicy'),
      (policy, { minor }) => minor >= 34 && policy !== 'Always',
    ),
  ],
  ContainerStopSignals: inPodSpecs(`${anyContainer}.lifecycle.stopSignal`),
  CoordinatedLeaderElection: inKind('Lease', 'spec.strategy|preferredHolder'),
  CRDObservedGenerationTracking: inKind(
    'CustomResourceDefinition',
    'status.observedGeneration',
    'status.conditions.*.observedGeneration',
  ),
  CrossNamespaceVolumeDataSource: where(claims('spec.dataSourceRef'), (source) =>
    Boolean(fieldOf(source, 'namespace')),
  ),
  CSIServiceAccountTokenSecrets: inKind('CSIDriver', 'spec.serviceAccountTokenInSecrets'),
  DeploymentReplicaSetTerminatingReplicas: ['Deployment', 'ReplicaSet'].map((kind) => [
    kind,
    'status.terminatingReplicas',
  ]),
  DRAAdminAccess: [...inClaimSpecs('requests.*.exactly.adminAccess'), ...results('adminAccess')],
  DRAConsumableCapacity: [
    ...devices('allowMultipleAllocations', 'capacity.*.requestPolicy'),
    ...requests('capacity'),
    ...inClaimSpecs('constraints.*.distinctAttribute'),
    ...results('shareID|consumedCapacity'),
    ...inKind('ResourceClaim', 'status.devices.*.shareID'),
  ],
  DRADeviceBindingConditions: [
    ...devices('bindsToNode|bindingConditions|bindingFailureConditions'),
    ...results('bindingConditions|bindingFailureConditions'),
  ],
  DRADeviceTaints: [...devices('taints'), ...requests('tolerations'), ...results('tolerations')],
  DRAExtendedResource: [
    ...inKind('DeviceClass', 'spec.extendedResourceName'),
    ...inKind('Pod', 'status.extendedResourceClaimStatus'),
  ],
  DRAListTypeAttributes: devices('attributes.*.bools|ints|strings|versions'),
  DRANodeAllocatableResources: [
    ...devices('nodeAllocatableResourceMappings'),
    ...inKind('Pod', 'status.nodeAllocatableResourceClaimStatuses'),
  ],
  DRAPartitionableDevices: [
    ...inKind('ResourceSlice', 'spec.sharedCounters|perDeviceNodeSelection'),
    ...devices('consumesCounters|nodeName|nodeSelector|allNodes'),
  ],
  DRAPrioritizedList: inClaimSpecs('requests.*.firstAvailable'),
  DynamicResourceAllocation: [
    ...inPodSpecs('resourceClaims', `${anyContainer}.resources.claims`),
    ...inKind('Pod', 'status.resourceClaimStatuses'),
  ],
  EnvFiles: inPodSpecs(`${anyContainer}.env.*.valueFrom.fileKeyRef`),
  GenericWorkload: inPodSpecs('workloadRef|schedulingGroup'),
  HostnameOverride: inPodSpecs('hostnameOverride'),
  HPAConfigurableTolerance: inKind('HorizontalPodAutoscaler', 'spec.behavior.scaleUp|scaleDown.tolerance'),
  ImageVolume: inPodSpecs('volumes.*.image'),
  ImageVolumeWithDigest: inKind('Pod', `${anyStatus}.volumeMounts.*.volumeStatus`),
  InPlacePodLevelResourcesVerticalScaling: inKind('Pod', 'status.resources|allocatedResources'),
  MaxUnavailableStatefulSet: inKind('StatefulSet', 'spec.updateStrategy.rollingUpdate.maxUnavailable'),
  MutableCSINodeAllocatableCount: [
    ...inKind('CSIDriver', 'spec.nodeAllocatableUpdatePeriodSeconds'),
    ...inKind('VolumeAttachment', 'status.attachError|detachError.errorCode'),
  ],
  // A kube-apiserver that knows this field accepts it in a status update, whatever the gate.
  NodeDeclaredFeatures: where(inKind('Node', 'status.declaredFeatures'), (_, { minor }) => minor < 35),
  PodCertificateRequest: inPodSpecs('volumes.*.projected.sources.*.podCertificate'),
  PodLevelResources: inPodSpecs('resources'),
  PodObservedGenerationTracking: inKind(
    'Pod',
    'status.observedGeneration',
    'status.conditions.*.observedGeneration',
  ),
  PreferSameTrafficDistribution: inKind('EndpointSlice', 'endpoints.*.hints.forNodes'),
  ResourceHealthStatus: inKind('Pod', `${anyStatus}.allocatedResourcesStatus`),
  ResourceHealthStatusMessage: inKind('Pod', `${anyStatus}.allocatedResourcesStatus.*.resources.*.message`),
  VolumeAttributesClass: [
    ...inKind('PersistentVolume', 'spec.volumeAttributesClassName'),
    ...claims('spec.volumeAttributesClassName'),
    ...claims('status.currentVolumeAttributesClassName|modifyVolumeStatus'),
  ],
  VolumeLimitScaling: inKind('CSIDriver', 'spec.preventPodSchedulingIfMissing'),
}

interface DisabledFeature {
  readonly gate: string
  readonly fields: readonly { readonly pattern: string; readonly isGated: (value: unknown) => boolean }[]
}

/** Caches the disabled features by kind. They depend only on `Features`, so the cache is safe to share. */
const disabledByFeatures = new WeakMap<Features, Map<string, readonly DisabledFeature[]>>()

function disabledIn(features: Features, kind: string): readonly DisabledFeature[] {
  const byKind = disabledByFeatures.get(features) ?? new Map<string, readonly DisabledFeature[]>()
  disabledByFeatures.set(features, byKind)
  const disabled =
    byKind.get(kind) ??
    Object.entries(gatedFields)
      .filter(
        ([gate]) => !(isSwitchable(gate) ? features.gates[gate] : isOnByDefault(gate, features.version)),
      )
      .map(([gate, fields]) => ({
        gate,
        fields: fields
          .filter(([own]) => own === kind)
          .map(([, pattern, isGated]) => ({
            pattern,
            isGated: (value: unknown) => isGated?.(value, features) ?? true,
          })),
      }))
      .filter(({ fields }) => fields.length > 0)
  byKind.set(kind, disabled)
  return disabled
}

/**
 * Drops the fields of disabled features from a write of a built-in kind, with a warning for each feature. A
 * lenient apiserver keeps the fields of features that are off by default, as Skedia 0.3.0 did.
 */
export function withGatesApplied(
  features: Features,
  given: KubeObject,
  { previous, warnings }: { readonly previous: KubeObject | undefined; readonly warnings: string[] },
): KubeObject {
  let object = features.isLenient ? withoutEmptyPodClaims(given) : given
  for (const feature of disabledIn(features, given.kind)) {
    const { gate } = feature
    const used = firstUseOf(feature, object)
    if (!used || firstUseOf(feature, previous)) continue
    const isKept = features.isLenient && !isOnByDefault(gate, features.version)
    warnings.push(
      `${used.field}: accepted, but ${isKept ? 'it has no effect' : 'dropped'}, because the feature gate ${gate} is off`,
    )
    if (!isKept) object = without(object, feature)
  }
  return object
}

/** Undoes the defaulting inside fields whose gate is off. `filled` is the object `given` after defaulting. */
export function withoutGatedDefaults({ gates }: Features, given: KubeObject, filled: KubeObject): KubeObject {
  const spec = podSpecPaths.get(given.kind)
  if (gates.ImageVolume || spec === undefined) return filled
  const pattern = `${spec}.volumes.*.image`
  const images = findFields(given, pattern).map(({ value }) => value)
  return mapFields(filled, pattern, () => images.shift())
}

/**
 * Drops an empty list of pod-level claims, as Skedia 0.3.0 did. Kubernetes refuses even an empty list there.
 */
function withoutEmptyPodClaims(object: KubeObject): KubeObject {
  const spec = podSpecPaths.get(object.kind)
  if (spec === undefined) return object
  return mapFields(object, `${spec}.resources.claims`, (claims) =>
    deepEqual(claims, []) ? undefined : claims,
  )
}

function firstUseOf({ fields }: DisabledFeature, object: unknown): MatchedField | undefined {
  for (const { pattern, isGated } of fields)
    for (const found of findFields(object, pattern)) if (isGated(found.value)) return found
  return undefined
}

/** Returns the object without the fields of disabled features, which components must not act on. */
export function withoutDisabledFields<T extends { readonly kind: string }>(features: Features, object: T): T {
  return disabledIn(features, object.kind).reduce(without, object)
}

function without<T extends { readonly kind: string }>(object: T, { gate, fields }: DisabledFeature): T {
  const spec = podSpecPaths.get(object.kind)
  if (gate === 'ImageVolume' && spec) return withoutImageVolumes(object, spec)
  // Also remove a `lifecycle` that contains only a stop signal.
  const isSignalOnly = (value: unknown) => Object.keys(value ?? {}).join() === 'stopSignal'
  const emptied =
    gate === 'ContainerStopSignals' && spec
      ? [{ pattern: `${spec}.${anyContainer}.lifecycle`, isGated: isSignalOnly }]
      : []
  return [...emptied, ...fields].reduce(
    (left, { pattern, isGated }) => mapFields(left, pattern, (value) => (isGated(value) ? undefined : value)),
    object,
  )
}

/**
 * Removes image volumes and their mounts. Removing only the source would turn the volume into an emptyDir.
 */
function withoutImageVolumes<T>(object: T, spec: string): T {
  const names = findFields(object, `${spec}.volumes.*`)
    .filter(({ value }) => fieldOf(value, 'image') !== undefined)
    .map(({ value }) => fieldOf(value, 'name'))
  if (names.length === 0) return object
  const others = (list: unknown): unknown => {
    const left = isArray(list) ? list.filter((item) => !names.includes(fieldOf(item, 'name'))) : []
    return left.length > 0 ? left : undefined
  }
  return mapFields(
    mapFields(object, `${spec}.volumes`, others),
    `${spec}.${anyContainer}.volumeMounts`,
    others,
  )
}
