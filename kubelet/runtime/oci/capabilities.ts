/**
 * Which rights a container's processes get, given what the kubelet itself has: root in a container or in a
 * small virtual machine often lacks some, and cannot hand on what it does not have.
 * Source: capabilities(7), linux/capability.h (the order is the numbers); defaults as containerd's.
 */
import type { Files } from '../../../platform/files.ts'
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

/** What this process may hand on to containers. */
export interface NodeRights {
  /** `CAP_…`, by number. */
  readonly capabilities: readonly string[]
  /** The lowest out-of-memory score that it may give a process. */
  readonly oomScoreAdjMin: number
}

/** Of this very process. */
export function nodeRights(files: Files): NodeRights {
  const [, mask = ''] = /^CapEff:\s*([0-9a-f]+)$/m.exec(files.readText('/proc/self/status')) ?? []
  const bits = BigInt(`0x${mask || '0'}`)
  const capabilities = names.filter((_, number) => (bits >> BigInt(number)) & 1n)
  const mayLowerScore = capabilities.includes('CAP_SYS_RESOURCE')
  const own = Number(files.readText('/proc/self/oom_score_adj'))
  return { capabilities, oomScoreAdjMin: mayLowerScore ? -1000 : own }
}

/**
 * The bounding set: the defaults, less what is dropped, plus what is added; `ALL` means all that the node
 * has.
 */
export function capabilitiesOf(
  security: ContainerSecurity,
  available: readonly string[],
): { readonly granted: readonly string[] /** Asked for by name. */; readonly missing: readonly string[] } {
  if (security.isPrivileged) return { granted: available, missing: [] }
  const added = security.addedCapabilities.map(fullName)
  const dropped = security.droppedCapabilities.map(fullName)
  const isWanted = (name: string) => {
    if (added.includes(name)) return true
    if (dropped.includes(name)) return false
    return added.includes('CAP_ALL') || (defaults.has(name) && !dropped.includes('CAP_ALL'))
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
