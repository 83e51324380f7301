/**
 * What is accepted and not carried out, in one table: it drives the `Warning` headers and
 * `docs/compatibility.md`. A feature that arrives takes its line away. What an author relies on for safety is
 * refused elsewhere, not listed here.
 */
import { podIn } from './core/pod-warnings.ts'
import { volumeGaps } from './core/volume-gaps.ts'
import type { Gap } from './gap.ts'
import type { KubeObject } from './kind.ts'
import { deepEqual, fieldOf, isArray } from './meta/json.ts'

/**
 * A field of pods and of everything that holds a template of one. `*` in its path stands for any item, or at
 * the start for any container. With `only`, no other value counts.
 */
function ofPods(path: string, instead: string, only?: string | boolean): Gap {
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

const noSeLinux = 'no SELinux label is set; confine the container by seccomp and capabilities'

export const gaps: readonly Gap[] = [
  ofPods(
    'resourceClaims',
    'devices are not allocated, because resource.k8s.io is not served; ask for an extended resource of a device plugin',
  ),
  ofPods(
    'hostnameOverride',
    'it is newer than Kubernetes 1.33 and has no effect; use hostname and subdomain',
  ),
  ofPods('hostUsers', 'no node makes user namespaces, so the pod will not start; use runAsNonRoot', false),
  ofPods(
    '*.volumeMounts.*.recursiveReadOnly',
    'no node can mount so, and the pod will not start; use IfPossible',
    'Enabled',
  ),
  ofPods('securityContext.seLinuxOptions', noSeLinux),
  ofPods('*.securityContext.seLinuxOptions', noSeLinux),
  ofPods('workloadRef', 'pods are scheduled one by one; use schedulingGates to hold a group back'),
  ofPods(
    '*.restartPolicyRules',
    "only the pod's restartPolicy decides; a Job's podFailurePolicy tells exit codes apart",
  ),
  ofPods(
    '*.env.*.valueFrom.fileKeyRef',
    'no variable is read from a file; use configMapKeyRef or secretKeyRef',
  ),
  ofPods(
    'volumes.*.projected.sources.*.clusterTrustBundle',
    'ClusterTrustBundles are not served; project a ConfigMap',
  ),
  ofPods('volumes.*.projected.sources.*.podCertificate', 'no certificate is issued; project a Secret'),
  ofSpecs(
    ['PersistentVolume', 'PersistentVolumeClaim'],
    'volumeAttributesClassName',
    'VolumeAttributesClasses are not served; use the parameters of a StorageClass',
  ),
  ofSpecs(['Lease'], 'preferredHolder', 'elections are not coordinated; have the holder give the Lease up'),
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

/** One sentence for each gap that an object meets. */
export function gapWarnings(object: KubeObject): readonly string[] {
  return gaps.flatMap(({ fieldIn, instead }) => {
    const field = fieldIn(object)
    return field === undefined ? [] : [`${field}: accepted, but ${instead}`]
  })
}
