/**
 * PodSecurity enforces the Pod Security Standard set by a namespace's labels. It rejects violating pods and
 * warns about violating workloads. When a namespace's level is raised, it warns about existing pods that
 * violate it.
 * Source: k8s.io/pod-security-admission admission/admission.go.
 */
import { pods } from '../../../lib/api/core/pod.ts'
import { podIn } from '../../../lib/api/core/pod-warnings.ts'
import type { Features } from '../../../lib/api/features.ts'
import type { KubeObject } from '../../../lib/api/kind.ts'
import { asKind } from '../../../lib/api/meta/as-kind.ts'
import { forbidden, invalid } from '../../../lib/api/meta/status.ts'
import type { Named } from '../../../lib/api/persisted.ts'
import type { Pod, PodSpec } from '../../../lib/api/types.ts'
import type { Log } from '../../../lib/platform/log.ts'
import { listObjectsOf, type Lookup } from '../lookup.ts'
import { requestNamespaceOf } from '../matching/selectors.ts'
import { type AdmissionPlugin, type Attributes, isCore } from '../plugin.ts'
import { type PodLike, type PodSecurityViolation, violationsOf, violationText } from './checks.ts'
import {
  podSecurityLevels,
  type LevelVersion,
  type Policy,
  podSecurityPolicyOf,
  policyText,
  privilegedPolicy,
} from './policy.ts'

/** The exemptions, and the default policy for unlabeled namespaces. */
export interface PodSecurityConfig {
  readonly defaults?: Policy | undefined
  readonly exemptions?: {
    readonly usernames?: readonly string[]
    readonly namespaces?: readonly string[]
    readonly runtimeClasses?: readonly string[]
  }
}

/** The maximum number of pods checked when a namespace's level is raised. */
const podsMax = 3000
/** Subresources that cannot change security-relevant fields. */
const ignoredSubresources = new Set([
  'exec',
  'attach',
  'binding',
  'eviction',
  'log',
  'portforward',
  'proxy',
  'status',
])

export function podSecurity(
  parts: Lookup & { readonly log: Log; readonly features: Features },
  config: PodSecurityConfig = {},
): AdmissionPlugin {
  const { defaults = privilegedPolicy, exemptions = {} } = config
  const isExempt = ({ namespace, user }: Attributes): boolean =>
    (exemptions.namespaces ?? []).includes(namespace) || (exemptions.usernames ?? []).includes(user.name)
  return {
    name: 'PodSecurity',
    async validate(attributes) {
      const { operation, object } = attributes
      if (object === undefined || (operation !== 'CREATE' && operation !== 'UPDATE')) return
      if (isCore(attributes, 'namespaces')) {
        await validateNamespace(parts, attributes, {
          defaults,
          isExempt: isExempt({ ...attributes, namespace: attributes.name }),
        })
        return
      }
      const subject = subjectOf(attributes, object)
      if (subject === undefined || isExempt(attributes)) return
      if ((exemptions.runtimeClasses ?? []).includes(subject.spec.runtimeClassName ?? '')) return
      const namespace = await requestNamespaceOf(parts, attributes)
      const { policy } = podSecurityPolicyOf(namespace?.metadata.labels ?? {}, defaults)
      validatePod(parts, attributes, subject, policy)
    },
  }
}

/** Extracts the pod or pod template to evaluate. */
function subjectOf(attributes: Attributes, object: KubeObject): PodLike | undefined {
  const { kind, subresource, oldObject } = attributes
  if (isCore(attributes, 'pods')) {
    if (ignoredSubresources.has(subresource) || object.kind !== 'Pod') return undefined
    const pod = asKind('Pod', object)
    if (pod.spec === undefined || (oldObject && !isSignificant(pod.spec, asKind('Pod', oldObject).spec))) {
      return undefined
    }
    return { metadata: pod.metadata, spec: pod.spec }
  }
  return kind.schema === undefined && subresource === '' ? podIn(object) : undefined
}

/** A pod update needs evaluation only if it changes an image or adds a container. */
function isSignificant(next: PodSpec, before: PodSpec | undefined): boolean {
  const imagesOf = (spec: PodSpec | undefined): string =>
    [...(spec?.containers ?? []), ...(spec?.initContainers ?? []), ...(spec?.ephemeralContainers ?? [])]
      .map(({ name, image = '' }) => `${name}=${image}`)
      .join('\n')
  return imagesOf(next) !== imagesOf(before)
}

/** The prefix of audit annotation keys. */
const auditPrefix = 'pod-security.kubernetes.io'

function validatePod(
  { log, features }: { readonly log: Log; readonly features: Features },
  attributes: Attributes,
  subject: PodLike,
  { enforce, audit, warn }: Policy,
): void {
  const { kind, name, namespace, warnings, annotations = {} } = attributes
  if (isCore(attributes, 'pods')) {
    annotations[`${auditPrefix}/enforce-policy`] = policyText(enforce)
    const found = violationsOf(subject, enforce, features.minor)
    if (found.length > 0) {
      throw forbidden(
        kind,
        name,
        `violates PodSecurity ${JSON.stringify(policyText(enforce))}: ${violationText(found)}`,
      )
    }
  }
  const wouldViolate = (policy: LevelVersion, found: readonly PodSecurityViolation[]): string =>
    `would violate PodSecurity ${JSON.stringify(policyText(policy))}: ${violationText(found)}`
  const warned = violationsOf(subject, warn, features.minor)
  if (warned.length > 0) warnings?.push(wouldViolate(warn, warned))
  const audited = violationsOf(subject, audit, features.minor)
  if (audited.length === 0) return
  annotations[`${auditPrefix}/audit-violations`] = wouldViolate(audit, audited)
  const object = { resource: kind.resource, namespace, name }
  log.info('PodSecurity notes', { ...object, violation: wouldViolate(audit, audited) })
}

/** Rejects newly invalid labels, and checks existing pods against a stricter level. */
async function validateNamespace(
  parts: Lookup & { readonly features: Features },
  attributes: Attributes,
  { defaults, isExempt }: { readonly defaults: Policy; readonly isExempt: boolean },
): Promise<void> {
  const { object, oldObject, subresource, name, warnings } = attributes
  if (subresource !== '') return
  const next = podSecurityPolicyOf(object?.metadata.labels ?? {}, defaults)
  const before = podSecurityPolicyOf(oldObject?.metadata.labels ?? {}, defaults)
  const known = new Set(before.problems.map(({ key, value }) => `${key}=${value}`))
  const fresh = next.problems.filter(
    ({ key, value }) => oldObject === undefined || !known.has(`${key}=${value}`),
  )
  if (fresh.length > 0) {
    const problems = fresh.map(({ key, value, message }) => ({
      type: 'FieldValueInvalid' as const,
      field: `metadata.labels[${key}]`,
      message: `Invalid value: ${JSON.stringify(value)}: ${message}`,
    }))
    throw invalid({ group: '', resource: 'Namespace' }, name, problems)
  }
  const { enforce } = next.policy
  const isStricter =
    podSecurityLevels.indexOf(enforce.level) > podSecurityLevels.indexOf(before.policy.enforce.level)
  if (oldObject === undefined || !isStricter || isExempt) return
  const running = await listObjectsOf(parts, pods, name)
  warnings?.push(...namespaceWarnings(name, enforce, running, parts.features.minor))
}

/** Lists the pods that violate the new level, grouping those with identical violations. */
export function namespaceWarnings(
  namespace: string,
  enforce: LevelVersion,
  running: readonly Named<Pod>[],
  minor: number,
): readonly string[] {
  const checked = running.slice(0, podsMax)
  const names = new Map<string, string[]>()
  for (const { metadata, spec } of checked) {
    const found = spec === undefined ? [] : violationsOf({ metadata, spec }, enforce, minor)
    if (found.length === 0) continue
    const reasons = found.map(({ reason }) => reason).join(', ')
    names.set(reasons, [...(names.get(reasons) ?? []), metadata.name])
  }
  const others = (count: number): string =>
    count === 0 ? '' : ` (and ${count} other ${count === 1 ? 'pod' : 'pods'})`
  const lines = Array.from(
    names,
    ([reasons, all]) => `${all.sort()[0] ?? ''}${others(all.length - 1)}: ${reasons}`,
  )
  const text = JSON.stringify(namespace)
  const level = JSON.stringify(policyText(enforce))
  return [
    ...(checked.length === running.length
      ? []
      : [
          `new PodSecurity enforce level only checked against the first ${checked.length} of ${running.length} existing pods`,
        ]),
    ...(lines.length === 0
      ? []
      : [`existing pods in namespace ${text} violate the new PodSecurity enforce level ${level}`]),
    ...lines.sort(),
  ]
}
