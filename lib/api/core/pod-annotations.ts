/**
 * Validates well-known pod annotations and converts AppArmor annotations to fields.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidatePodSpecificAnnotations),
 * pkg/registry/core/pod/strategy.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import { collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField, invalidValue } from '../meta/field-error.ts'
import { deepEqual, withFields } from '../meta/json.ts'
import type { AppArmorProfile, Container, ObjectMeta, Pod, PodSpec, PodTemplateSpec } from '../types.ts'
import { mirrorAnnotation } from './pod-conditions.ts'
import { containersByField } from './pod-containers.ts'

export const appArmorPrefix = 'container.apparmor.security.beta.kubernetes.io/'
export const seccompPod = 'seccomp.security.alpha.kubernetes.io/pod'
export const seccompContainer = 'container.seccomp.security.alpha.kubernetes.io/'

export function podAnnotationProblems(field: string, { metadata, spec }: PodTemplateSpec): FieldErrors {
  return Object.entries(metadata?.annotations ?? {})
    .map(([key, value]) => {
      const problem = spec && problemOf(key, value, spec)
      return problem ? invalidValue(`${field}[${key}]`, value, problem) : undefined
    })
    .filter(isDefined)
}

/** A new pod's profile annotations must agree with the fields that replaced them. */
export function profileMismatchProblems({ metadata: { annotations }, spec }: Pod): FieldErrors {
  if (annotations === undefined || spec === undefined) return []
  const compare = (
    at: string,
    sort: string,
    key: string,
    profile: AppArmorProfile | undefined,
  ): FieldErrors => {
    const text = annotations[key]
    if (text === undefined || profile === undefined) return []
    const annotated = profileOf(text === 'docker/default' ? 'runtime/default' : text)
    const mismatch = (field: string, what: string) => [
      forbiddenField(`${at}.${field}`, `${sort} ${what} in annotation and field must match`),
    ]
    if (annotated?.type !== profile.type) return mismatch('type', 'type')
    return annotated.localhostProfile === profile.localhostProfile
      ? []
      : mismatch('localhostProfile', 'profile')
  }
  const { seccompProfile, appArmorProfile } = spec.securityContext ?? {}
  return collect(
    compare('spec.securityContext.seccompProfile', 'seccomp', seccompPod, seccompProfile),
    containersByField(spec).flatMap(([field, { name, securityContext: own }]) => {
      const at = `spec.${field}.securityContext`
      return collect(
        compare(`${at}.seccompProfile`, 'seccomp', seccompContainer + name, own?.seccompProfile),
        compare(
          `${at}.appArmorProfile`,
          'apparmor',
          appArmorPrefix + name,
          own?.appArmorProfile ?? appArmorProfile,
        ),
      )
    }),
  )
}

/** AppArmor annotations are immutable, like the corresponding fields. */
export function appArmorChangeProblems(next: Pod, previous: Pod): FieldErrors {
  const after = next.metadata.annotations ?? {}
  const before = previous.metadata.annotations ?? {}
  return Object.keys({ ...after, ...before })
    .filter((key) => key.startsWith(appArmorPrefix) && after[key] !== before[key])
    .map((key) =>
      forbiddenField(
        `metadata.annotations[${key}]`,
        `may not ${key in before ? 'remove or update' : 'add'} AppArmor annotations`,
      ),
    )
}

/** Copies AppArmor profiles from annotations to containers that do not set one. */
export function withAnnotatedProfiles({ annotations }: ObjectMeta, spec: PodSpec): PodSpec {
  if (annotations === undefined || spec.os?.name === 'windows') return spec
  const profiled = (container: Container): Container => {
    const appArmorProfile = profileOf(annotations[appArmorPrefix + container.name] ?? '')
    if (!appArmorProfile || deepEqual(appArmorProfile, spec.securityContext?.appArmorProfile))
      return container
    return { ...container, securityContext: { appArmorProfile, ...container.securityContext } }
  }
  return withFields(spec, {
    containers: spec.containers.map(profiled),
    initContainers: spec.initContainers?.map(profiled),
  })
}

function profileOf(text: string): AppArmorProfile | undefined {
  if (text === 'runtime/default') return { type: 'RuntimeDefault' }
  if (text === 'unconfined') return { type: 'Unconfined' }
  return text.startsWith('localhost/')
    ? { type: 'Localhost', localhostProfile: text.slice('localhost/'.length) }
    : undefined
}

function problemOf(key: string, value: string, spec: PodSpec): string | undefined {
  if (key === 'controller.kubernetes.io/pod-deletion-cost')
    return String(Number(value) | 0) === value ? undefined : 'must be a 32bit integer'
  if (key === mirrorAnnotation)
    return spec.nodeName ? undefined : 'must set spec.nodeName if mirror pod annotation is set'
  if (key === seccompPod || key.startsWith(seccompContainer))
    return value === 'docker/default' || profileOf(value) ? undefined : 'must be a valid seccomp profile'
  if (!key.startsWith(appArmorPrefix)) return undefined
  if (!containersByField(spec).some(([, { name }]) => appArmorPrefix + name === key))
    return 'container not found'
  return value === '' || profileOf(value)
    ? undefined
    : `invalid AppArmor profile name: ${JSON.stringify(value)}`
}
