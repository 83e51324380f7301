/** Decides which sysctls a pod may set. Pure. Source: kubelet `sysctl/allowlist.go`, `safe_sysctls.go`. */
import type { PodSpec } from '../../lib/api/types.ts'

/** These are namespaced and cannot affect other pods. */
const safeSysctls = [
  'kernel.shm_rmid_forced',
  'net.ipv4.ip_local_port_range',
  'net.ipv4.ip_local_reserved_ports',
  'net.ipv4.ip_unprivileged_port_start',
  'net.ipv4.ping_group_range',
  'net.ipv4.tcp_fin_timeout',
  'net.ipv4.tcp_keepalive_intvl',
  'net.ipv4.tcp_keepalive_probes',
  'net.ipv4.tcp_keepalive_time',
  'net.ipv4.tcp_rmem',
  'net.ipv4.tcp_syncookies',
  'net.ipv4.tcp_wmem',
] as const

/** Returns why the pod's sysctls are forbidden, if they are. An allowed pattern may end in `*`. */
export function forbiddenSysctl(
  spec: PodSpec | undefined,
  allowedUnsafe: readonly string[],
): string | undefined {
  const patterns = [...safeSysctls, ...allowedUnsafe.map(normalizeSysctl)]
  for (const sysctl of spec?.securityContext?.sysctls ?? []) {
    const name = normalizeSysctl(sysctl.name)
    if (
      !patterns.some((pattern) =>
        pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern,
      )
    )
      return `"${name}" not allowlisted`
    const isNetwork = name.startsWith('net.')
    if (isNetwork ? spec?.hostNetwork : spec?.hostIPC)
      return `"${name}" not allowed with host ${isNetwork ? 'net' : 'ipc'} enabled`
  }
  return undefined
}

/** If the first separator is a slash, dots and slashes swap roles (sysctl.d(5)). */
function normalizeSysctl(name: string): string {
  return /^[^.]*\//.test(name) ? name.replace(/[./]/g, (separator) => (separator === '.' ? '/' : '.')) : name
}
