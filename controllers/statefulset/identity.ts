/**
 * The stable identity of a StatefulSet's pod: its name, ordinal, hostname and PVCs. All are deterministic, so
 * the apiserver rejects a duplicate create.
 * Source: Kubernetes pkg/controller/statefulset/stateful_set_utils.go.
 */
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import type { Named, Pod, StatefulSet, Unsaved } from '../../lib/api/persisted.ts'
import type { PersistentVolumeClaim, PodSpec, PodTemplateSpec, Volume } from '../../lib/api/types.ts'
import { podFromTemplate } from '../framework/pod-control.ts'
import { revisionHashLabel } from '../framework/revisions.ts'

const podNameLabel = 'statefulset.kubernetes.io/pod-name'
const podIndexLabel = 'apps.kubernetes.io/pod-index'

/** The first ordinal. */
export function firstOrdinal(set: StatefulSet): number {
  return set.spec.ordinals?.start ?? 0
}

export function wantedReplicas(set: StatefulSet): number {
  return set.spec.replicas
}

export function podName(set: StatefulSet, ordinal: number): string {
  return `${set.metadata.name}-${ordinal}`
}

/** Parses the ordinal from a pod's name. Undefined if the name does not belong to this StatefulSet. */
export function ordinalOf(set: StatefulSet, pod: Pod): number | undefined {
  const prefix = `${set.metadata.name}-`
  const name = pod.metadata.name
  const suffix = name.startsWith(prefix) ? name.slice(prefix.length) : ''
  return /^(0|[1-9]\d*)$/.test(suffix) ? Number(suffix) : undefined
}

/** The name of a template's claim for an ordinal. */
export function claimName(template: PersistentVolumeClaim, set: StatefulSet, ordinal: number): string {
  return `${template.metadata.name ?? ''}-${podName(set, ordinal)}`
}

export interface TemplateRevision {
  /** The ControllerRevision's name, which is the value of the pod's revision label. */
  readonly name: string
  readonly template: PodTemplateSpec | undefined
}

/** Builds the pod for an ordinal from a revision's template. */
export function statefulPod(
  set: StatefulSet,
  ordinal: number,
  revision: TemplateRevision,
): Named<Unsaved<Pod>> {
  const name = podName(set, ordinal)
  const pod = podFromTemplate(revision.template, set, statefulSets)
  const { metadata } = pod
  return {
    ...pod,
    metadata: {
      ...metadata,
      name,
      labels: {
        ...metadata.labels,
        ...identityLabels(set, ordinal),
        [revisionHashLabel]: revision.name,
      },
    },
    spec: withIdentity(set, ordinal, pod.spec ?? { containers: [] }),
  }
}

function identityLabels(set: StatefulSet, ordinal: number): Readonly<Record<string, string>> {
  return { [podNameLabel]: podName(set, ordinal), [podIndexLabel]: String(ordinal) }
}

/** The pod with its identity labels restored. Undefined if it still has the `pod-name` label. */
export function relabelled(set: StatefulSet, ordinal: number, pod: Pod): Pod | undefined {
  const { name, labels } = pod.metadata
  if (labels?.[podNameLabel] === name) return undefined
  return { ...pod, metadata: { ...pod.metadata, labels: { ...labels, ...identityLabels(set, ordinal) } } }
}

function withIdentity(set: StatefulSet, ordinal: number, spec: PodSpec): PodSpec {
  const templates = set.spec.volumeClaimTemplates ?? []
  const claimed: readonly Volume[] = templates.map((template) => ({
    name: template.metadata.name ?? '',
    persistentVolumeClaim: { claimName: claimName(template, set, ordinal), readOnly: false },
  }))
  const names = new Set(claimed.map(({ name }) => name))
  const volumes = [...claimed, ...(spec.volumes ?? []).filter(({ name }) => !names.has(name))]
  return {
    ...spec,
    hostname: podName(set, ordinal),
    ...(set.spec.serviceName ? { subdomain: set.spec.serviceName } : {}),
    ...(volumes.length > 0 ? { volumes } : {}),
  }
}
