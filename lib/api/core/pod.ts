/**
 * Pod (v1): a group of containers that run together on one node.
 *
 * Source: kubernetes pkg/apis/core/v1/defaults.go (SetDefaults_Pod), pkg/registry/core/pod/strategy.go.
 */
import type { Features } from '../features.ts'
import { collect, forbidFields, type FieldErrors } from '../meta/field-checks.ts'
import type { FieldError } from '../meta/field-error.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { Container, Pod, PodCondition, PodSpec, PodStatus } from '../types.ts'
import { withMergedLabelKeys } from './label-keys.ts'
import {
  appArmorChangeProblems,
  podAnnotationProblems,
  profileMismatchProblems,
  withAnnotatedProfiles,
} from './pod-annotations.ts'
import { podColumns } from './pod-columns.ts'
import { imageVolumeProblems } from './pod-feature-validation.ts'
import { hostnameProblems } from './pod-feature-validation.ts'
import { withPodResourceDefaults } from './pod-level-resources.ts'
import { qosClass } from './pod-resources.ts'
import { setPodSpecDefaults } from './pod-spec-defaults.ts'
import { validatePodSpec } from './pod-spec-validation.ts'
import {
  validateMirrorAnnotation,
  validatePodStatusUpdate,
  validatePodUpdate,
} from './pod-update-validation.ts'
import { nameWarnings } from './pod-warnings.ts'

/** A missing request defaults to the limit. */
function requestsFromLimits(container: Container): Container {
  const limits = container.resources?.limits
  if (container.resources === undefined || limits === undefined) return container
  const requests = withDefaults({ ...container.resources.requests }, limits)
  const isSame = Object.keys(limits).every((name) => container.resources?.requests?.[name] !== undefined)
  return isSame ? container : withFields(container, { resources: { ...container.resources, requests } })
}

/** `podIP` mirrors `podIPs[0]`. It takes precedence on a mismatch, because older clients set only `podIP`. */
function setStatusDefaults(status: PodStatus): PodStatus {
  const first = status.podIPs?.[0]?.ip
  const podIP = status.podIP ?? first
  return withFields(status, {
    podIP,
    podIPs: podIP && podIP !== first ? [{ ip: podIP }] : status.podIPs,
  })
}

function setDefaults(pod: Pod, features?: Features): Pod {
  const withResources =
    features?.gates.PodLevelResources === false ? (spec: PodSpec) => spec : withPodResourceDefaults
  const spec: PodSpec = setPodSpecDefaults(pod.spec ?? { containers: [] })
  return withFields(pod, {
    status: pod.status && setStatusDefaults(pod.status),
    spec: withResources(
      withFields(withDefaults(spec, { enableServiceLinks: true }), {
        terminationGracePeriodSeconds:
          (spec.terminationGracePeriodSeconds ?? 0) < 0 ? 1 : spec.terminationGracePeriodSeconds,
        containers: mapList(spec.containers, requestsFromLimits) ?? [],
        initContainers: mapList(spec.initContainers, requestsFromLimits),
      }),
    ),
  })
}

/** The scheduler ignores gated pods, so the API server sets this condition. */
const gatedCondition: PodCondition = {
  type: 'PodScheduled',
  status: 'False',
  reason: 'SchedulingGated',
  message: 'Scheduling is blocked due to non-empty scheduling gates',
}

function prepareForCreate(pod: Pod, features: Features): Pod {
  const gated = pod.spec?.schedulingGates?.length ? { conditions: [gatedCondition] } : {}
  const spec = pod.spec && withAnnotatedProfiles(pod.metadata, pod.spec)
  return withMergedLabelKeys(
    withFields(pod, { spec, status: { phase: 'Pending', qosClass: qosClass(pod), ...gated } }),
    features,
  )
}

function validate(pod: Pod, features: Features): readonly FieldError[] {
  return collect(
    podAnnotationProblems('metadata.annotations', pod),
    validatePodSpec(pod.spec, 'spec', features),
    imageVolumeProblems(pod.spec, features),
  )
}

function validateCreate(pod: Pod, { gates }: Features): FieldErrors {
  const { spec } = pod
  return collect(
    profileMismatchProblems(pod),
    // Check the name even if the gate is off. A lenient cluster repeats validation without the gate, but its
    // kubelets still use the name.
    spec && !gates.HostnameOverride && hostnameProblems('spec.hostnameOverride', spec),
    forbidFields('spec', spec, ['ephemeralContainers'], 'cannot be set on create'),
    spec?.schedulingGates &&
      forbidFields('spec', spec, ['nodeName'], 'cannot be set until all schedulingGates have been cleared'),
  )
}

/** A pod that is unscheduled or has terminated is deleted immediately. */
function gracePeriodSeconds({ spec, status }: Pod): number | undefined {
  if (!spec?.nodeName || status?.phase === 'Succeeded' || status?.phase === 'Failed') return undefined
  return spec.terminationGracePeriodSeconds ?? 30
}

function boolText(value: boolean | undefined): string {
  return value === true ? 'true' : 'false'
}

export const pods = defineKind<Pod>({
  group: '',
  version: 'v1',
  kind: 'Pod',
  resource: 'pods',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.Pod',
  statusKeeps: ['ownerReferences'],
  deletionReturnsObject: true,
  shortNames: ['po'],
  categories: ['all'],
  hasStatus: true,
  hasGeneration: true,
  subresources: [
    { name: 'attach', verbs: ['create', 'get'], group: '', version: 'v1', kind: 'PodAttachOptions' },
    { name: 'binding', verbs: ['create'], group: '', version: 'v1', kind: 'Binding' },
    { name: 'ephemeralcontainers', verbs: ['get', 'patch', 'update'], group: '', version: 'v1', kind: 'Pod' },
    { name: 'eviction', verbs: ['create'], group: 'policy', version: 'v1', kind: 'Eviction' },
    { name: 'exec', verbs: ['create', 'get'], group: '', version: 'v1', kind: 'PodExecOptions' },
    { name: 'log', verbs: ['get'], group: '', version: 'v1', kind: 'Pod' },
    {
      name: 'portforward',
      verbs: ['create', 'get'],
      group: '',
      version: 'v1',
      kind: 'PodPortForwardOptions',
    },
    {
      name: 'proxy',
      verbs: ['create', 'delete', 'get', 'patch', 'update'],
      group: '',
      version: 'v1',
      kind: 'PodProxyOptions',
    },
    { name: 'resize', verbs: ['get', 'patch', 'update'], group: '', version: 'v1', kind: 'Pod' },
  ],
  gracePeriodSeconds,
  setDefaults,
  prepareForCreate,
  validate,
  validateCreate,
  warnings: (pod) => nameWarnings(pod.metadata, "the Pod's hostname"),
  validateUpdate: (next, previous) => [
    ...appArmorChangeProblems(next, previous),
    // Apply the defaults to the stored pod too, because it may have been stored before a default was
    // introduced.
    ...validatePodUpdate(next, setDefaults(previous)),
    ...validateMirrorAnnotation(next, previous),
  ],
  prepareForStatusUpdate: withKeptStatusFields,
  validateStatusUpdate: validatePodStatusUpdate,
  columns: podColumns,
  selectableFields: {
    'spec.nodeName': (pod) => pod.spec?.nodeName ?? '',
    'spec.host': (pod) => pod.spec?.nodeName ?? '',
    'spec.restartPolicy': (pod) => pod.spec?.restartPolicy ?? '',
    'spec.schedulerName': (pod) => pod.spec?.schedulerName ?? '',
    'spec.serviceAccountName': (pod) => pod.spec?.serviceAccountName ?? '',
    'spec.hostNetwork': (pod) => boolText(pod.spec?.hostNetwork),
    'status.phase': (pod) => pod.status?.phase ?? '',
    'status.podIP': (pod) => pod.status?.podIP ?? '',
    // Upstream accepts this selector but never populates its value.
    'status.podIPs': () => '',
    'status.nominatedNodeName': (pod) => pod.status?.nominatedNodeName ?? '',
  },
})

/** Keeps the parts of a pod's status that a client built for an earlier release would clear. */
function withKeptStatusFields(next: Pod, { status: before = {} }: Pod): Pod {
  const { status = {} } = next
  // A type may occur more than once, so each previous condition is matched only once.
  const unmatched = [...(before.conditions ?? [])]
  const conditions = mapList(status.conditions, (condition) => {
    const index = unmatched.findIndex(({ type }) => type === condition.type)
    const [known] = index < 0 ? [] : unmatched.splice(index, 1)
    return withFields(condition, {
      observedGeneration: condition.observedGeneration || known?.observedGeneration,
    })
  })
  return withFields(next, {
    status: withFields(status, {
      conditions,
      observedGeneration: status.observedGeneration || before.observedGeneration,
      qosClass: status.qosClass ?? before.qosClass,
    }),
  })
}
