/**
 * Features that the API accepts but Skedia does not implement. This table generates both the `Warning`
 * headers and `docs/compatibility.md`. Remove an entry when its feature is implemented. Fields that would be
 * unsafe to ignore must cause a rejection instead of only a warning.
 */
import { podIn } from './core/pod-warnings.ts'
import { volumeGaps } from './core/volume-gaps.ts'
import type { Gap } from './gap.ts'
import type { KubeObject } from './kind.ts'
import { deepEqual, fieldOf, isArray } from './meta/json.ts'

/**
 * Declares a gap for a field of pods and pod templates. In `path`, `*` matches any item, and a leading `*`
 * matches any container. If `only` is set, only that value triggers the warning.
 */
function podFieldGap(path: string, instead: string, only?: string | boolean): Gap {
  const steps = path.split('.')
  return {
    what: `${steps[0] === '*' ? 'containers' : 'pods'}: ${steps.at(-1)}${only === undefined ? '' : ` ${only}`}`,
    instead,
    fieldIn: (object) => {
      const pod = podIn(object)
      return pod && findField(pod.spec, steps, `${pod.path}spec`, only)
    },
  }
}

function ofSpecs(kinds: readonly string[], name: string, instead: string): Gap {
  return {
    what: `${kinds.map((kind) => `${kind.toLowerCase()}s`).join(', ')}: ${name}`,
    instead,
    fieldIn: ({ kind, spec }) => (kinds.includes(kind) && fieldOf(spec, name) ? `spec.${name}` : undefined),
  }
}

function findField(value: unknown, steps: readonly string[], at: string, only: unknown): string | undefined {
  const [step] = steps
  if (value === undefined) return undefined
  if (step === undefined)
    return (only === undefined ? !deepEqual(value, {}) : value === only) ? at : undefined
  const rest = steps.slice(1)
  if (step !== '*') return findField(fieldOf(value, step), rest, `${at}.${step}`, only)
  if (isArray(value))
    return value.map((item, index) => findField(item, rest, `${at}[${index}]`, only)).find(Boolean)
  return ['containers', 'initContainers']
    .map((list) => findField(fieldOf(value, list), steps, `${at}.${list}`, only))
    .find(Boolean)
}

const noSeLinux = 'SELinux labels are not applied; confine the container with seccomp and capabilities'

export const gaps: readonly Gap[] = [
  podFieldGap(
    'resourceClaims',
    'devices are not allocated, because resource.k8s.io is not served; request an extended resource from a device plugin',
  ),
  podFieldGap(
    'hostnameOverride',
    'it is newer than Kubernetes 1.33 and has no effect; use hostname and subdomain',
  ),
  podFieldGap(
    '*.volumeMounts.*.recursiveReadOnly',
    'the kubelet cannot make mounts recursively read-only, so the pod will not start; use IfPossible',
    'Enabled',
  ),
  podFieldGap('securityContext.seLinuxOptions', noSeLinux),
  podFieldGap('*.securityContext.seLinuxOptions', noSeLinux),
  podFieldGap('workloadRef', 'pods are scheduled individually; use schedulingGates to delay a group'),
  podFieldGap(
    '*.restartPolicyRules',
    "only the pod's restartPolicy applies; use a Job's podFailurePolicy to act on exit codes",
  ),
  podFieldGap(
    '*.env.*.valueFrom.fileKeyRef',
    'variables are not read from files; use configMapKeyRef or secretKeyRef',
  ),
  podFieldGap(
    'volumes.*.projected.sources.*.clusterTrustBundle',
    'ClusterTrustBundles are not served; project a ConfigMap',
  ),
  podFieldGap('volumes.*.projected.sources.*.podCertificate', 'no certificate is issued; project a Secret'),
  ofSpecs(
    ['PersistentVolume', 'PersistentVolumeClaim'],
    'volumeAttributesClassName',
    'VolumeAttributesClasses are not served; use the parameters of a StorageClass',
  ),
  ofSpecs(
    ['Lease'],
    'preferredHolder',
    'leader election is not coordinated; have the holder release the Lease',
  ),
  ofSpecs(['CSIDriver'], 'seLinuxMount', 'volumes are mounted without an SELinux context; use mountOptions'),
  ofSpecs(
    ['CSIDriver'],
    'serviceAccountTokenInSecrets',
    'it is newer than Kubernetes 1.33 and has no effect',
  ),
  ofSpecs(
    ['CSIDriver'],
    'nodeAllocatableUpdatePeriodSeconds',
    'the limit is read when the driver registers; restart the driver',
  ),
  ...volumeGaps,
]

/** Returns one warning for each unimplemented feature that an object uses. */
export function gapWarnings(object: KubeObject): readonly string[] {
  return gaps.flatMap(({ fieldIn, instead }) => {
    const field = fieldIn(object)
    return field === undefined ? [] : [`${field}: accepted, but ${instead}`]
  })
}
