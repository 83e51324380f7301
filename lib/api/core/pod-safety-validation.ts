/**
 * Validates security-sensitive and easily misconfigured pod fields: security profiles, privileges, mount
 * propagation, host namespaces, DNS settings and host aliases. Runs after defaulting.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go, including the messages.
 */
import { isDefined } from '../../platform/narrowing.ts'
import {
  checkEach,
  checkEnum,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
  type TextRule,
} from '../meta/field-checks.ts'
import { duplicate, type FieldError, forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { ipAddressProblems } from '../meta/ip-validation.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import type { Container, EphemeralContainer, PodSpec, SeccompProfile, SecurityContext } from '../types.ts'
import { localPathProblems } from './path-validation.ts'
import { containersByField } from './pod-containers.ts'
import { operatingSystemProblems } from './pod-os-validation.ts'

const nameserversMax = 3
const searchesMax = 32
const searchCharactersMax = 2048
const profileNameLengthMax = 4095
const userIdMax = 2_147_483_647
const profileTypes = ['Localhost', 'RuntimeDefault', 'Unconfined'] as const
const procMounts = ['Default', 'Unmasked'] as const
const groupChangePolicies = ['Always', 'OnRootMismatch'] as const

const sysctlName = /^([a-z0-9]([-_a-z0-9]*[a-z0-9])?[./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?$/

/** Complements the checks in `pod-spec-validation.ts`. */
export function podSafetyProblems(spec: PodSpec, field: string): readonly FieldError[] {
  const context = spec.securityContext ?? {}
  const at = `${field}.securityContext`
  return [
    ...profileProblems(context.seccompProfile, `${at}.seccompProfile`, 'seccomp'),
    ...profileProblems(context.appArmorProfile, `${at}.appArmorProfile`, 'AppArmor'),
    ...checkEnum(`${at}.fsGroupChangePolicy`, context.fsGroupChangePolicy, groupChangePolicies),
    ...checkEnum(`${at}.supplementalGroupsPolicy`, context.supplementalGroupsPolicy, ['Merge', 'Strict']),
    ...checkEnum(`${at}.seLinuxChangePolicy`, context.seLinuxChangePolicy, ['Recursive']),
    ...sysctlProblems(spec, `${at}.sysctls`),
    ...operatingSystemProblems(spec, field),
    ...namespaceProblems(spec, field),
    ...dnsProblems(spec, field),
    ...aliasProblems(spec, `${field}.hostAliases`),
    ...spreadProblems(spec, `${field}.topologySpreadConstraints`),
    ...containersByField(spec).flatMap(([itemPath, container]) =>
      containerProblems(container, `${field}.${itemPath}`),
    ),
  ]
}

/** Seccomp and AppArmor profiles share the same rules. */
function profileProblems(
  profile: Partial<SeccompProfile> | undefined,
  at: string,
  sort: 'seccomp' | 'AppArmor',
): readonly FieldError[] {
  if (profile === undefined) return []
  const { type = '', localhostProfile } = profile
  const profileField = `${at}.localhostProfile`
  if (type === '') return [required(`${at}.type`)]
  if (type !== 'Localhost') {
    return [
      ...checkEnum(`${at}.type`, type, profileTypes),
      ...(localhostProfile === undefined
        ? []
        : [invalidValue(profileField, localhostProfile, `can only be set when ${sort} type is Localhost`)]),
    ]
  }
  if (localhostProfile === undefined || (localhostProfile === '' && sort === 'AppArmor'))
    return [required(profileField, `must be set when ${sort} type is Localhost`)]
  return checkText(
    profileField,
    localhostProfile,
    sort === 'seccomp' ? localPathProblems : appArmorNameProblems,
  )
}

function appArmorNameProblems(name: string): readonly string[] {
  if (name !== name.trim()) return ['must not be padded with whitespace']
  return name.length > profileNameLengthMax ? [`may not be more than ${profileNameLengthMax} bytes`] : []
}

function namespaceProblems(spec: PodSpec, field: string): FieldErrors {
  const unmasked = containersByField(spec).filter(
    ([, { securityContext }]) => securityContext?.procMount === 'Unmasked',
  )
  return collect(
    spec.shareProcessNamespace &&
      spec.hostPID &&
      invalidValue(
        `${field}.shareProcessNamespace`,
        true,
        'ShareProcessNamespace and HostPID cannot both be enabled',
      ),
    spec.hostUsers === false
      ? (['hostNetwork', 'hostPID', 'hostIPC'] as const)
          .filter((name) => spec[name])
          .map((name) => forbiddenField(`${field}.${name}`, 'when `hostUsers` is false'))
      : unmasked.map(([at]) =>
          invalidValue(
            `${field}.${at}.securityContext.procMount`,
            'Unmasked',
            '`hostUsers` must be false to use `Unmasked`',
          ),
        ),
  )
}

function dnsProblems({ dnsConfig, dnsPolicy }: PodSpec, field: string): FieldErrors {
  const { nameservers = [], searches = [], options } = dnsConfig ?? {}
  const at = `${field}.dnsConfig`
  const searchProblems: TextRule = (name) =>
    name === '.' ? [] : dns1123SubdomainProblems(name.replace(/\.$/, '').replaceAll('_', 'a'))
  return collect(
    dnsPolicy === 'None' &&
      nameservers.length === 0 &&
      required(
        dnsConfig ? `${at}.nameservers` : at,
        'must provide at least one DNS nameserver when `dnsPolicy` is None',
      ),
    nameservers.length > nameserversMax &&
      invalidValue(`${at}.nameservers`, nameservers, `must not have more than ${nameserversMax} nameservers`),
    searches.length > searchesMax &&
      invalidValue(`${at}.searches`, searches, `must not have more than ${searchesMax} search paths`),
    searches.join(' ').length > searchCharactersMax &&
      invalidValue(
        `${at}.searches`,
        searches,
        `must not have more than ${searchCharactersMax} characters (including spaces) in the search list`,
      ),
    checkEach(`${at}.nameservers`, nameservers, ipAddressProblems),
    checkEach(`${at}.searches`, searches, (itemPath, name) => checkText(itemPath, name, searchProblems)),
    checkEach(`${at}.options`, options, (itemPath, { name }) => requireText(itemPath, name)),
  )
}

function aliasProblems(spec: PodSpec, at: string): readonly FieldError[] {
  return (spec.hostAliases ?? []).flatMap(({ ip, hostnames = [] }, index) => [
    ...ipAddressProblems(`${at}[${index}].ip`, ip),
    ...hostnames.flatMap((name, nameIndex) =>
      dns1123SubdomainProblems(name).map((text) =>
        invalidValue(`${at}[${index}].hostnames[${nameIndex}]`, name, text),
      ),
    ),
  ])
}

function spreadProblems(spec: PodSpec, at: string): readonly FieldError[] {
  const seen = new Set<string>()
  return (spec.topologySpreadConstraints ?? []).flatMap(
    ({ topologyKey, whenUnsatisfiable, minDomains }, index) => {
      const key = `{${topologyKey}, ${whenUnsatisfiable}}`
      const isRepeated = seen.has(key)
      seen.add(key)
      const text = 'can only use minDomains if whenUnsatisfiable=DoNotSchedule, not ScheduleAnyway'
      return [
        ...(isRepeated ? [duplicate(`${at}[${index}].{topologyKey, whenUnsatisfiable}`, key)] : []),
        ...(minDomains !== undefined && whenUnsatisfiable === 'ScheduleAnyway'
          ? [invalidValue(`${at}[${index}].minDomains`, minDomains, text)]
          : []),
      ]
    },
  )
}

function containerProblems(container: Container | EphemeralContainer, at: string): readonly FieldError[] {
  const context = container.securityContext ?? {}
  const mounts = container.volumeMounts ?? []
  return [
    ...contextProblems(context, `${at}.securityContext`),
    ...mounts
      .map(({ mountPropagation }, index) =>
        mountPropagation === 'Bidirectional' && context.privileged !== true
          ? forbiddenField(
              `${at}.volumeMounts[${index}].mountPropagation`,
              'Bidirectional mount propagation is available only to privileged containers',
            )
          : undefined,
      )
      .filter(isDefined),
  ]
}

function contextProblems(context: SecurityContext, at: string): readonly FieldError[] {
  const forbidsEscalation = context.allowPrivilegeEscalation === false
  const hasAdmin = context.capabilities?.add?.includes('CAP_SYS_ADMIN')
  const ids = (['runAsUser', 'runAsGroup'] as const).flatMap((name) =>
    userIdProblems(`${at}.${name}`, context[name]),
  )
  return [
    ...ids,
    ...checkEnum(`${at}.procMount`, context.procMount, procMounts),
    ...profileProblems(context.seccompProfile, `${at}.seccompProfile`, 'seccomp'),
    ...profileProblems(context.appArmorProfile, `${at}.appArmorProfile`, 'AppArmor'),
    ...(forbidsEscalation && context.privileged === true
      ? [invalidValue(at, 'false', 'cannot set `allowPrivilegeEscalation` to false and `privileged` to true')]
      : []),
    ...(forbidsEscalation && hasAdmin
      ? [
          invalidValue(
            at,
            'false',
            'cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN',
          ),
        ]
      : []),
  ]
}

/** A sysctl in a host namespace would affect the whole node. */
function sysctlProblems({ securityContext, hostNetwork, hostIPC }: PodSpec, field: string): FieldErrors {
  const rule: TextRule = (name) => {
    if (name.length > 253 || !sysctlName.test(name))
      return [`must have at most 253 characters and match regex ${sysctlName.source}`]
    if (hostNetwork && /^net[./]/.test(name)) return ["may not be specified when 'hostNetwork' is true"]
    return hostIPC && /^(kernel[./](sem|shm|msg)|fs[./]mqueue[./])/.test(name)
      ? ["may not be specified when 'hostIPC' is true"]
      : []
  }
  const sysctls = securityContext?.sysctls
  return collect(
    checkUnique(field, sysctls, 'name'),
    checkEach(field, sysctls, (at, { name }) => requireText(`${at}.name`, name, rule)),
  )
}

/** Checks a user or group id. */
export function userIdProblems(at: string, id: number | undefined): FieldError[] {
  if (id === undefined || (id >= 0 && id <= userIdMax)) return []
  return [invalidValue(at, id, `must be between 0 and ${userIdMax}, inclusive`)]
}
