/**
 * Computes a container's capabilities. The kubelet can only grant those that it has, and root in a container
 * or a microVM often lacks some.
 * Source: capabilities(7); `names` is indexed as in linux/capability.h; the defaults are containerd's.
 */
import type { Files } from '../../../lib/platform/files.ts'
import { isInUserNamespace } from '../../../lib/platform/host/user-namespace.ts'
import type { ContainerSecurity } from '../oci-runtime.ts'

const names =
  'CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE'
    .split(' ')
    .map((name) => `CAP_${name}`)

const defaults: ReadonlySet<string> = new Set(
  'CHOWN DAC_OVERRIDE FOWNER FSETID KILL SETGID SETUID SETPCAP NET_BIND_SERVICE NET_RAW SYS_CHROOT MKNOD AUDIT_WRITE SETFCAP'
    .split(' ')
    .map((name) => `CAP_${name}`),
)

/** The privileges that the kubelet can grant to containers. */
export interface NodePrivileges {
  /** `CAP_…` names in numeric order. */
  readonly capabilities: readonly string[]
  /** The lowest `oom_score_adj` that the kubelet can set. */
  readonly oomScoreAdjMin: number
}

/** Reads the privileges of the current process. */
export function nodePrivileges(files: Files): NodePrivileges {
  const [, mask = ''] = /^CapEff:\s*([0-9a-f]+)$/m.exec(files.readText('/proc/self/status')) ?? []
  const bits = BigInt(`0x${mask || '0'}`)
  const capabilities = names.filter((_, number) => (bits >> BigInt(number)) & 1n)
  const mayLowerScore = capabilities.includes('CAP_SYS_RESOURCE') && !isInUserNamespace(files)
  const own = Number(files.readText('/proc/self/oom_score_adj'))
  return { capabilities, oomScoreAdjMin: mayLowerScore ? -1000 : own }
}

/** Applies `add` and `drop` to the default bounding set. `ALL` means every available capability. */
export function capabilitiesOf(
  security: ContainerSecurity,
  available: readonly string[],
): {
  readonly granted: readonly string[] /** Requested but unavailable. */
  readonly missing: readonly string[]
} {
  if (security.isPrivileged) return { granted: available, missing: [] }
  // containerd adds the prefix even to a name that has it, which then grants nothing.
  const added = security.addedCapabilities.map((name) => `CAP_${name.toUpperCase()}`)
  const dropped = security.droppedCapabilities.map(fullName)
  const isWanted = (name: string) => {
    if (dropped.includes(name)) return false
    if (added.includes(name)) return true
    return !dropped.includes('CAP_ALL') && (defaults.has(name) || added.includes('CAP_ALL'))
  }
  return {
    granted: available.filter(isWanted),
    missing: added.filter((name) => name !== 'CAP_ALL' && !available.includes(name)),
  }
}

function fullName(name: string): string {
  const upper = name.toUpperCase()
  return upper.startsWith('CAP_') ? upper : `CAP_${upper}`
}
