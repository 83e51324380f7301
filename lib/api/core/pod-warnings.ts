/**
 * Warnings for valid pods that use deprecated or misleading fields. The messages match upstream's, because
 * clients search for them.
 *
 * Source: kubernetes pkg/api/pod/warnings.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import type { KubeObject } from '../kind.ts'
import { asKind } from '../meta/as-kind.ts'
import { trusted, valueAt } from '../meta/json.ts'
import { dns1123LabelProblems, labelValueProblems } from '../meta/names.ts'
import type { Affinity, Container, NodeSelectorTerm, ObjectMeta, PodSpec, PodTemplateSpec } from '../types.ts'
import { appArmorPrefix, seccompContainer, seccompPod } from './pod-annotations.ts'
import { containersByField } from './pod-containers.ts'
import { fractionWarnings } from './resource-validation.ts'
import { volumeWarnings } from './volume-warnings.ts'
import { lookupTable } from '../../platform/encoding/lookup-table.ts'

/** A pod or pod template, with its path in the enclosing object. */
export interface PodInObject {
  /** Empty for a Pod, `spec.template.` for a Deployment. */
  readonly path: string
  readonly metadata: ObjectMeta
  readonly spec: PodSpec
}

const templatePaths = [
  ['template'],
  ['spec', 'template'],
  ['spec', 'jobTemplate', 'spec', 'template'],
] as const

/** Returns the pod or pod template in an object, if any. */
export function podIn(object: KubeObject): PodInObject | undefined {
  if (object.kind === 'Pod')
    return { path: '', metadata: object.metadata, spec: asKind('Pod', object).spec ?? { containers: [] } }
  for (const path of templatePaths) {
    const template = trusted<PodTemplateSpec | undefined>(valueAt(object, path))
    if (template?.spec?.containers === undefined) continue
    return { path: `${path.join('.')}.`, metadata: template.metadata ?? {}, spec: template.spec }
  }
  return undefined
}

const nodeLabels = lookupTable<string>({
  'beta.kubernetes.io/arch': 'deprecated since v1.14; use "kubernetes.io/arch" instead',
  'beta.kubernetes.io/os': 'deprecated since v1.14; use "kubernetes.io/os" instead',
  'beta.kubernetes.io/instance-type':
    'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead',
  'failure-domain.beta.kubernetes.io/region':
    'deprecated since v1.17; use "topology.kubernetes.io/region" instead',
  'failure-domain.beta.kubernetes.io/zone':
    'deprecated since v1.17; use "topology.kubernetes.io/zone" instead',
})

const annotations: Readonly<Record<string, string>> = {
  'scheduler.alpha.kubernetes.io/critical-pod':
    'non-functional in v1.16+; use the "priorityClassName" field instead',
  'security.alpha.kubernetes.io/sysctls': 'non-functional in v1.11+; use the "sysctls" field instead',
  'security.alpha.kubernetes.io/unsafe-sysctls': 'non-functional in v1.11+; use the "sysctls" field instead',
}

const noSeccomp = 'non-functional in v1.27+; use the "seccompProfile" field instead'
const nullSelector = 'a null labelSelector results in matching no pod'

/** Each warning starts with a field path. */
export function podWarnings({ path, metadata, spec }: PodInObject): readonly string[] {
  const at = `${path}spec`
  return [
    ...Object.keys(spec.nodeSelector ?? {}).flatMap((label) =>
      labelWarning(`${at}.nodeSelector[${label}]`, label),
    ),
    ...affinityWarnings(spec.affinity, `${at}.affinity`),
    ...spreadWarnings(spec, at),
    ...annotationWarnings(metadata, spec, `${path}metadata.annotations`),
    ...(spec.volumes ?? []).flatMap((volume, index) => volumeWarnings(volume, `${at}.volumes[${index}]`)),
    ...repeated(spec.hostAliases ?? [], ({ ip }) => ip).map(
      ([index, ip]) => `${at}.hostAliases[${index}].ip: duplicate ip ${JSON.stringify(ip)}`,
    ),
    ...repeated(spec.imagePullSecrets ?? [], ({ name = '' }) => name).map(
      ([index, name]) => `${at}.imagePullSecrets[${index}].name: duplicate name ${JSON.stringify(name)}`,
    ),
    ...(spec.imagePullSecrets ?? [])
      .map(({ name }, index) =>
        name ? undefined : `${at}.imagePullSecrets[${index}].name: invalid empty name ""`,
      )
      .filter(isDefined),
    ...portWarnings(spec, at),
    ...portNameWarnings(spec, at),
    ...fractionWarnings(spec.overhead, `${at}.overhead`),
    ...containersByField(spec).flatMap(([field, container]) =>
      containerWarnings(container, `${at}.${field}`),
    ),
    ...((spec.terminationGracePeriodSeconds ?? 0) < 0
      ? [
          `${at}.terminationGracePeriodSeconds: must be >= 0; negative values are invalid and will be treated as 1`,
        ]
      : []),
  ]
}

function labelWarning(field: string, label: string): readonly string[] {
  const text = nodeLabels[label]
  return text === undefined ? [] : [`${field}: ${text}`]
}

function termWarnings(term: NodeSelectorTerm | undefined, field: string): readonly string[] {
  return (term?.matchExpressions ?? []).flatMap(({ key, values = [] }, index) => {
    const at = `${field}.matchExpressions[${index}]`
    const invalid = values.flatMap((value, valueIndex) =>
      labelValueProblems(value).map((text) => `${at}.values[${valueIndex}]: ${value} is invalid, ${text}`),
    )
    return Object.hasOwn(nodeLabels, key) ? [`${at}.key: ${key} is ${nodeLabels[key]}`, ...invalid] : invalid
  })
}

function affinityWarnings(affinity: Affinity | undefined, at: string): readonly string[] {
  const required = 'requiredDuringSchedulingIgnoredDuringExecution'
  const preferred = 'preferredDuringSchedulingIgnoredDuringExecution'
  const { nodeAffinity } = affinity ?? {}
  const ofPods = (['podAffinity', 'podAntiAffinity'] as const).flatMap((name) => [
    ...(affinity?.[name]?.[required] ?? [])
      .map(({ labelSelector }, index) =>
        labelSelector ? undefined : `${at}.${name}.${required}[${index}].labelSelector: ${nullSelector}`,
      )
      .filter(isDefined),
    ...(affinity?.[name]?.[preferred] ?? [])
      .map(({ podAffinityTerm }, index) =>
        podAffinityTerm.labelSelector
          ? undefined
          : `${at}.${name}.${preferred}[${index}].podAffinityTerm.labelSelector: ${nullSelector}`,
      )
      .filter(isDefined),
  ])
  return [
    ...(nodeAffinity?.[required]?.nodeSelectorTerms ?? []).flatMap((term, index) =>
      termWarnings(term, `${at}.nodeAffinity.${required}.nodeSelectorTerms[${index}]`),
    ),
    ...(nodeAffinity?.[preferred] ?? []).flatMap(({ preference }, index) =>
      termWarnings(preference, `${at}.nodeAffinity.${preferred}[${index}].preference`),
    ),
    ...ofPods,
  ]
}

function spreadWarnings(spec: PodSpec, at: string): readonly string[] {
  return (spec.topologySpreadConstraints ?? []).flatMap(({ topologyKey, labelSelector }, index) => {
    const field = `${at}.topologySpreadConstraints[${index}]`
    const text = nodeLabels[topologyKey]
    return [
      ...(text === undefined ? [] : [`${field}.topologyKey: ${topologyKey} is ${text}`]),
      ...(labelSelector ? [] : [`${field}.labelSelector: ${nullSelector}`]),
    ]
  })
}

function annotationWarnings(metadata: ObjectMeta, spec: PodSpec, at: string): readonly string[] {
  const given = metadata.annotations ?? {}
  const warned = (key: string, text: string) => (key in given ? [`${at}[${key}]: ${text}`] : [])
  const unprofiled = containersByField(spec).filter(
    ([, { securityContext }]) => !securityContext?.seccompProfile,
  )
  return [
    ...Object.entries(annotations).flatMap(([key, text]) => warned(key, text)),
    ...(spec.securityContext?.seccompProfile ? [] : warned(seccompPod, noSeccomp)),
    ...containersByField(spec).flatMap(([, { name }]) =>
      warned(appArmorPrefix + name, 'deprecated since v1.30; use the "appArmorProfile" field instead'),
    ),
    ...unprofiled.flatMap(([, { name }]) => warned(`${seccompContainer}${name}`, noSeccomp)),
  ]
}

function containerWarnings({ resources, env = [] }: Container, at: string): readonly string[] {
  return [
    ...fractionWarnings(resources?.limits, `${at}.resources.limits`),
    ...fractionWarnings(resources?.requests, `${at}.resources.requests`),
    // A redefinition hides the earlier value unless it refers to it, as in `PATH=$(PATH):/more`.
    ...repeated(env, ({ name }) => name)
      .filter(([index, name]) => {
        const value = env[index]?.value ?? ''
        const reference = `$(${name})`
        const extendsEarlierValue = value.includes(reference) && value !== reference
        return !extendsEarlierValue
      })
      .map(
        ([index, name]) =>
          `${at}.env[${index}]: hides previous definition of ${JSON.stringify(name)}, which may be dropped when using apply`,
      ),
  ]
}

/** Returns the index and key of each duplicate item. */
function repeated<T>(
  items: readonly T[],
  keyOf: (item: T) => string,
): readonly (readonly [number, string])[] {
  const seen = new Set<string>()
  return items
    .map((item, index) => {
      const key = keyOf(item)
      if (seen.has(key)) return [index, key] as const
      seen.add(key)
      return undefined
    })
    .filter(isDefined)
}

/** Patches identify ports only by number and protocol. */
function portWarnings(spec: PodSpec, at: string): readonly string[] {
  const seen = new Map<string, { readonly field: string; readonly host: string }>()
  return containersByField(spec).flatMap(([valueIndex, { ports = [] }]) =>
    ports
      .map(({ name = '', containerPort, protocol, hostIP = '', hostPort = 0 }, index) => {
        const own = { field: `${at}.${valueIndex}.ports[${index}]`, host: `${hostIP}:${hostPort}` }
        const key = `${containerPort}/${protocol}`
        const other = seen.get(key)
        seen.set(key, own)
        if (hostIP !== '' && hostPort === 0)
          return `${own.field}: hostIP set without hostPort: {Name:${name} HostPort:0 ContainerPort:${containerPort} Protocol:${protocol} HostIP:${hostIP}}`
        if (other?.host === own.host) return `${own.field}: duplicate port definition with ${other.field}`
        return other && (hostPort === 0 || other.host.endsWith(':0'))
          ? `${own.field}: overlapping port definition with ${other.field}`
          : undefined
      })
      .filter(isDefined),
  )
}

function portNameWarnings(spec: PodSpec, at: string): readonly string[] {
  const seen = new Map<string, string>()
  return containersByField(spec).flatMap(([container, { ports = [] }]) =>
    ports
      .map(({ name = '' }, index) => {
        const field = `${at}.${container}.ports[${index}]`
        const first = seen.get(name)
        if (name !== '' && first === undefined) seen.set(name, field)
        const effect = `services and probes that select ports by name will use ${first}`
        return first === undefined
          ? undefined
          : `${field}: duplicate port name "${name}" with ${first}, ${effect}`
      })
      .filter(isDefined),
  )
}

/** For workloads whose name is used in pod names. */
export function hostnameWarnings({ metadata }: { readonly metadata: ObjectMeta }): readonly string[] {
  return nameWarnings(metadata, 'Pod names and hostnames')
}

export function nameWarnings(metadata: ObjectMeta, use: string): readonly string[] {
  const problems = dns1123LabelProblems(metadata.name ?? '')
  if (problems.length === 0) return []
  return [
    `metadata.name: this is used in ${use}, which can result in surprising behavior; a DNS label is recommended: [${problems.join(' ')}]`,
  ]
}
