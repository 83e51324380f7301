/**
 * The Pod Security Standards controls.
 *
 * Each control is a function that returns a violation with upstream's message, or undefined. `minor` is the
 * namespace's policy version, such as 29 for v1.29. All versions read the seccomp field, because the
 * annotations used before v1.19 no longer have any effect.
 * Source: k8s.io/pod-security-admission policy/check_*.go.
 */
import type {
  Container,
  ObjectMeta,
  PodSecurityContext,
  PodSpec,
  SecurityContext,
} from '../../../lib/api/types.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { PodSecurityLevel, LevelVersion } from './policy.ts'

/** A pod or a pod template. */
export interface PodLike {
  readonly metadata?: ObjectMeta | undefined
  readonly spec: PodSpec
}

export interface PodSecurityViolation {
  readonly reason: string
  readonly detail: string
}

interface Control {
  readonly check: (pod: PodLike, minor: number) => PodSecurityViolation | undefined
  /** The minor version that introduced the control. */
  readonly since?: number
  /** A weaker baseline control that this one supersedes. */
  readonly replaces?: Control['check']
}

type AnyContainer = Pick<
  Container,
  'name' | 'securityContext' | 'ports' | 'lifecycle' | `${'liveness' | 'readiness' | 'startup'}Probe`
>

function containersOf({ spec }: PodLike): readonly AnyContainer[] {
  return [...(spec.initContainers ?? []), ...spec.containers, ...(spec.ephemeralContainers ?? [])]
}

function quoted(texts: readonly string[]): string {
  return texts.map((text) => JSON.stringify(text)).join(', ')
}

function distinct(texts: readonly string[]): readonly string[] {
  return [...new Set(texts)].sort()
}

function plural(one: string, many: string, count: number): string {
  return count === 1 ? one : many
}

function named(containers: readonly AnyContainer[]): string {
  return `${plural('container', 'containers', containers.length)} ${quoted(containers.map(({ name }) => name))}`
}

/** Describes where a forbidden value is set, such as `pod and containers "a", "b"`. Undefined if nowhere. */
function setters(
  pod: PodLike,
  isBad: (context: SecurityContext | PodSecurityContext) => boolean,
): string | undefined {
  const { securityContext } = pod.spec
  const isPodBad = securityContext !== undefined && isBad(securityContext)
  const bad = containersOf(pod).filter(
    (each) => each.securityContext !== undefined && isBad(each.securityContext),
  )
  const parts = [...(isPodBad ? ['pod'] : []), ...(bad.length === 0 ? [] : [named(bad)])]
  return parts.length === 0 ? undefined : parts.join(' and ')
}

/** Collects a field's defined values from the pod and container security contexts. */
function valuesOf(
  pod: PodLike,
  read: (context: SecurityContext | PodSecurityContext) => string | undefined,
): readonly string[] {
  const contexts = [pod.spec.securityContext, ...containersOf(pod).map((each) => each.securityContext)]
  return distinct(
    contexts
      .filter((context) => context !== undefined)
      .map((context) => read(context))
      .filter(isDefined),
  )
}

const profileTypes = ['RuntimeDefault', 'Localhost']

function appArmor(pod: PodLike): PodSecurityViolation | undefined {
  const isBad = (type: string | undefined): boolean => type !== undefined && !profileTypes.includes(type)
  const annotations = Object.entries(pod.metadata?.annotations ?? {})
    .filter(([key]) => key.startsWith('container.apparmor.security.beta.kubernetes.io/'))
    .filter(([, value]) => value !== '' && value !== 'runtime/default' && !value.startsWith('localhost/'))
    .map(([key, value]) => `${key}=${JSON.stringify(value)}`)
  const by = setters(pod, ({ appArmorProfile }) => isBad(appArmorProfile?.type))
  const who = [
    by ?? [],
    annotations.length === 0 ? [] : plural('annotation', 'annotations', annotations.length),
  ].flat()
  if (who.length === 0) return undefined
  const types = valuesOf(pod, ({ appArmorProfile }) => appArmorProfile?.type).filter(isBad)
  const values = [...types, ...annotations.sort()]
  return {
    reason: plural('forbidden AppArmor profile', 'forbidden AppArmor profiles', values.length),
    detail: `${who.join(' and ')} must not set AppArmor profile type to ${quoted(values)}`,
  }
}

const defaultCapabilities = new Set(
  'AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT'.split(
    ' ',
  ),
)

function addedCapabilities(pod: PodLike, isAllowed: (name: string) => boolean): string | undefined {
  const added = ({ securityContext }: AnyContainer): readonly string[] =>
    (securityContext?.capabilities?.add ?? []).filter((name) => !isAllowed(name))
  const bad = containersOf(pod).filter((container) => added(container).length > 0)
  if (bad.length === 0) return undefined
  return `${named(bad)} must not include ${quoted(distinct(bad.flatMap(added)))} in securityContext.capabilities.add`
}

function baselineCapabilities(pod: PodLike): PodSecurityViolation | undefined {
  const detail = addedCapabilities(pod, (name) => defaultCapabilities.has(name))
  return detail === undefined ? undefined : { reason: 'non-default capabilities', detail }
}

function hostNamespaces({ spec }: PodLike): PodSecurityViolation | undefined {
  const used = (['hostIPC', 'hostNetwork', 'hostPID'] as const).filter((name) => spec[name] === true)
  if (used.length === 0) return undefined
  return { reason: 'host namespaces', detail: used.map((name) => `${name}=true`).join(', ') }
}

function hostPaths({ spec }: PodLike): PodSecurityViolation | undefined {
  const names = (spec.volumes ?? []).filter(({ hostPath }) => hostPath !== undefined).map(({ name }) => name)
  if (names.length === 0) return undefined
  return {
    reason: 'hostPath volumes',
    detail: `${plural('volume', 'volumes', names.length)} ${quoted(names)}`,
  }
}

function hostPorts(pod: PodLike): PodSecurityViolation | undefined {
  const portsOf = ({ ports }: AnyContainer): readonly string[] =>
    (ports ?? []).filter(({ hostPort = 0 }) => hostPort !== 0).map(({ hostPort = 0 }) => String(hostPort))
  const bad = containersOf(pod).filter((container) => portsOf(container).length > 0)
  if (bad.length === 0) return undefined
  const ports = distinct(bad.flatMap(portsOf))
  const verb = plural('uses', 'use', bad.length)
  const detail = `${named(bad)} ${verb} ${plural('hostPort', 'hostPorts', ports.length)} ${ports.join(', ')}`
  return { reason: 'hostPort', detail }
}

function privileged(pod: PodLike): PodSecurityViolation | undefined {
  const bad = containersOf(pod).filter(({ securityContext }) => securityContext?.privileged === true)
  if (bad.length === 0) return undefined
  return { reason: 'privileged', detail: `${named(bad)} must not set securityContext.privileged=true` }
}

function procMount(pod: PodLike): PodSecurityViolation | undefined {
  const mountOf = ({ securityContext }: AnyContainer): string => securityContext?.procMount ?? 'Default'
  const bad = containersOf(pod).filter((container) => mountOf(container) !== 'Default')
  if (bad.length === 0) return undefined
  const values = quoted(distinct(bad.map(mountOf)))
  return { reason: 'procMount', detail: `${named(bad)} must not set securityContext.procMount to ${values}` }
}

const seLinuxTypes = ['', 'container_t', 'container_init_t', 'container_kvm_t']

function seLinux(pod: PodLike, minor: number): PodSecurityViolation | undefined {
  const allowed = minor >= 31 ? [...seLinuxTypes, 'container_engine_t'] : seLinuxTypes
  const isBadType = (type: string | undefined): boolean => !allowed.includes(type ?? '')
  const by = setters(pod, ({ seLinuxOptions: options }) => {
    if (options === undefined) return false
    return isBadType(options.type) || (options.user ?? '') !== '' || (options.role ?? '') !== ''
  })
  if (by === undefined) return undefined
  const types = valuesOf(pod, ({ seLinuxOptions }) => seLinuxOptions?.type).filter(isBadType)
  const setsField = (field: 'user' | 'role'): boolean =>
    valuesOf(pod, ({ seLinuxOptions }) => seLinuxOptions?.[field]).some((value) => value !== '')
  const found = [
    ...(types.length === 0 ? [] : [`${plural('type', 'types', types.length)} ${quoted(types)}`]),
    ...(setsField('user') ? ['user may not be set'] : []),
    ...(setsField('role') ? ['role may not be set'] : []),
  ]
  const detail = `${by} set forbidden securityContext.seLinuxOptions: ${found.join('; ')}`
  return { reason: 'seLinuxOptions', detail }
}

function badSeccomp(pod: PodLike): PodSecurityViolation | undefined {
  const isBad = (type: string | undefined): boolean => type !== undefined && !profileTypes.includes(type)
  const by = setters(pod, ({ seccompProfile }) => isBad(seccompProfile?.type))
  if (by === undefined) return undefined
  const values = valuesOf(pod, ({ seccompProfile }) => seccompProfile?.type).filter(isBad)
  const detail = `${by} must not set securityContext.seccompProfile.type to ${quoted(values)}`
  return { reason: 'seccompProfile', detail }
}

/** Maps each sysctl to the minor version that first allowed it. */
const safeSysctls = new Map([
  ['kernel.shm_rmid_forced', 0],
  ['net.ipv4.ip_local_port_range', 0],
  ['net.ipv4.tcp_syncookies', 0],
  ['net.ipv4.ping_group_range', 0],
  ['net.ipv4.ip_unprivileged_port_start', 0],
  ['net.ipv4.ip_local_reserved_ports', 27],
  ['net.ipv4.tcp_keepalive_time', 29],
  ['net.ipv4.tcp_fin_timeout', 29],
  ['net.ipv4.tcp_keepalive_intvl', 29],
  ['net.ipv4.tcp_keepalive_probes', 29],
  ['net.ipv4.tcp_rmem', 32],
  ['net.ipv4.tcp_wmem', 32],
])

function sysctls({ spec }: PodLike, minor: number): PodSecurityViolation | undefined {
  const names = (spec.securityContext?.sysctls ?? []).map(({ name }) => name)
  const unsafe = names.filter((name) => minor < (safeSysctls.get(name) ?? Infinity))
  return unsafe.length === 0 ? undefined : { reason: 'forbidden sysctls', detail: unsafe.join(', ') }
}

function windowsHostProcess(pod: PodLike): PodSecurityViolation | undefined {
  const by = setters(pod, ({ windowsOptions }) => windowsOptions?.hostProcess === true)
  if (by === undefined) return undefined
  return {
    reason: 'hostProcess',
    detail: `${by} must not set securityContext.windowsOptions.hostProcess=true`,
  }
}

/**
 * Forbids `host` in probes and hooks, with which a pod could make the kubelet send requests to any address
 * that the node can reach.
 */
function probeHosts(pod: PodLike): PodSecurityViolation | undefined {
  const hostsOf = ({ livenessProbe, readinessProbe, startupProbe, lifecycle }: AnyContainer) =>
    [livenessProbe, readinessProbe, startupProbe, lifecycle?.postStart, lifecycle?.preStop]
      .flatMap((handler) => [handler?.httpGet?.host ?? '', handler?.tcpSocket?.host ?? ''])
      .filter((host) => host !== '')
  const bad = containersOf(pod).filter((container) => hostsOf(container).length > 0)
  if (bad.length === 0) return undefined
  const reason = 'probe or lifecycle host'
  const hosts = distinct(bad.flatMap(hostsOf))
  return {
    reason,
    detail: `${named(bad)} ${plural('uses', 'use', bad.length)} ${plural(reason, `${reason}s`, hosts.length)} ${quoted(hosts)}`,
  }
}

/** From v1.35, root in a user namespace does not count as root. */
function unlessUserNamespace(check: Control['check']): Control['check'] {
  return (pod, minor) => (minor >= 35 && pod.spec.hostUsers === false ? undefined : check(pod, minor))
}

const baselineProcMount = unlessUserNamespace(procMount)

/** Violations are reported in this order. */
const baseline: readonly Control[] = [
  { check: appArmor },
  { check: baselineCapabilities },
  { check: hostNamespaces },
  { check: hostPaths },
  { check: hostPorts },
  { check: probeHosts, since: 34 },
  { check: privileged },
  { check: baselineProcMount },
  { check: seLinux },
  { check: badSeccomp },
  { check: sysctls },
  { check: windowsHostProcess },
]

/** Skips a Linux-only check for Windows pods. */
function unlessWindows(check: Control['check']): Control['check'] {
  return (pod, minor) => (minor >= 25 && pod.spec.os?.name === 'windows' ? undefined : check(pod, minor))
}

function privilegeEscalation(pod: PodLike): PodSecurityViolation | undefined {
  const bad = containersOf(pod).filter(
    ({ securityContext }) => securityContext?.allowPrivilegeEscalation !== false,
  )
  if (bad.length === 0) return undefined
  const detail = `${named(bad)} must set securityContext.allowPrivilegeEscalation=false`
  return { reason: 'allowPrivilegeEscalation != false', detail }
}

function restrictedCapabilities(pod: PodLike): PodSecurityViolation | undefined {
  const keeping = containersOf(pod).filter(
    ({ securityContext }) => !(securityContext?.capabilities?.drop ?? []).includes('ALL'),
  )
  const added = addedCapabilities(pod, (name) => name === 'NET_BIND_SERVICE')
  const found = [
    ...(keeping.length === 0 ? [] : [`${named(keeping)} must set securityContext.capabilities.drop=["ALL"]`]),
    ...(added === undefined ? [] : [added]),
  ]
  return found.length === 0 ? undefined : { reason: 'unrestricted capabilities', detail: found.join('; ') }
}

const allowedVolumes = new Set([
  'configMap',
  'csi',
  'downwardAPI',
  'emptyDir',
  'ephemeral',
  'image',
  'persistentVolumeClaim',
  'projected',
  'secret',
])

function restrictedVolumes({ spec }: PodLike): PodSecurityViolation | undefined {
  const bad = (spec.volumes ?? [])
    .map(({ name, ...sources }) => {
      const types = Object.entries(sources)
        .filter(([, value]) => value !== undefined)
        .map(([type]) => type)
      return types.some((type) => allowedVolumes.has(type))
        ? undefined
        : { name, type: types[0] ?? 'unknown' }
    })
    .filter(isDefined)
  if (bad.length === 0) return undefined
  const types = distinct(bad.map(({ type }) => type))
  const detail = [
    plural('volume', 'volumes', bad.length),
    quoted(bad.map(({ name }) => name)),
    plural('uses', 'use', bad.length),
    plural('restricted volume type', 'restricted volume types', types.length),
    quoted(types),
  ].join(' ')
  return { reason: 'restricted volume types', detail }
}

/** Describes the containers for which a required field is set on neither the container nor the pod. */
function containersMissing(
  pod: PodLike,
  isSet: (context: SecurityContext | PodSecurityContext) => boolean,
): string | undefined {
  const { securityContext } = pod.spec
  if (securityContext !== undefined && isSet(securityContext)) return undefined
  const found = containersOf(pod).filter(
    (each) => each.securityContext === undefined || !isSet(each.securityContext),
  )
  return found.length === 0 ? undefined : `pod or ${named(found)}`
}

function nonRoot(pod: PodLike): PodSecurityViolation | undefined {
  const reason = 'runAsNonRoot != true'
  const by = setters(pod, ({ runAsNonRoot }) => runAsNonRoot === false)
  if (by !== undefined) return { reason, detail: `${by} must not set securityContext.runAsNonRoot=false` }
  const open = containersMissing(pod, ({ runAsNonRoot }) => runAsNonRoot === true)
  return open === undefined
    ? undefined
    : { reason, detail: `${open} must set securityContext.runAsNonRoot=true` }
}

function rootUser(pod: PodLike): PodSecurityViolation | undefined {
  const by = setters(pod, ({ runAsUser }) => runAsUser === 0)
  return by === undefined ? undefined : { reason: 'runAsUser=0', detail: `${by} must not set runAsUser=0` }
}

function seccomp(pod: PodLike): PodSecurityViolation | undefined {
  const bad = badSeccomp(pod)
  if (bad !== undefined) return bad
  const open = containersMissing(pod, ({ seccompProfile }) => seccompProfile !== undefined)
  if (open === undefined) return undefined
  const detail = `${open} must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost"`
  return { reason: 'seccompProfile', detail }
}

const restricted: readonly Control[] = [
  { check: unlessWindows(privilegeEscalation), since: 8 },
  { check: unlessWindows(restrictedCapabilities), since: 22, replaces: baselineCapabilities },
  { check: restrictedVolumes, replaces: hostPaths },
  { check: procMount, since: 35, replaces: baselineProcMount },
  { check: unlessUserNamespace(nonRoot) },
  { check: unlessUserNamespace(rootUser), since: 23 },
  { check: unlessWindows(seccomp), since: 19, replaces: badSeccomp },
]

const controls: Readonly<Record<PodSecurityLevel, readonly Control[]>> = {
  privileged: [],
  baseline,
  restricted: [...baseline, ...restricted],
}

export function violationsOf(
  pod: PodLike,
  { level, version }: LevelVersion,
  latestMinor: number,
): readonly PodSecurityViolation[] {
  const minor =
    version === 'latest' ? latestMinor : Math.min(latestMinor, Number(version.slice('v1.'.length)))
  const inForce = controls[level].filter(({ since = 0 }) => since <= minor)
  return inForce
    .filter(({ check }) => !inForce.some(({ replaces }) => replaces === check))
    .map(({ check }) => check(pod, minor))
    .filter(isDefined)
}

/** Formats violations as `host namespaces (hostPID=true), privileged (…)`. */
export function violationText(violations: readonly PodSecurityViolation[]): string {
  return violations.map(({ reason, detail }) => `${reason} (${detail})`).join(', ')
}
