/**
 * Seccomp profiles.
 *
 * `RuntimeDefault` is a denylist of system calls that containers do not need or that have enabled escapes;
 * containerd's profile is an allowlist. As in containerd, a capability unblocks the calls that it governs.
 * The runtime ignores names that libseccomp does not know.
 *
 * `Localhost` is a file on the node in the format of OCI's `linux.seccomp`.
 *
 * Source: containerd `contrib/seccomp/seccomp_default.go`; kubelet `--seccomp-profile-root`.
 */
import type { Files } from '../../../lib/platform/files.ts'
import type { ContainerSecurity } from '../oci-runtime.ts'

/** The system calls that each capability unblocks. */
const allowedWith: Readonly<Record<string, readonly string[]>> = {
  CAP_BPF: ['bpf'],
  CAP_DAC_READ_SEARCH: ['open_by_handle_at'],
  CAP_PERFMON: ['perf_event_open'],
  CAP_SYS_ADMIN: [
    'bpf',
    'fsconfig',
    'fsmount',
    'fsopen',
    'fspick',
    'lookup_dcookie',
    'mount',
    'mount_setattr',
    'move_mount',
    'open_tree',
    'perf_event_open',
    'quotactl',
    'quotactl_fd',
    'setns',
    'syslog',
    'umount',
    'umount2',
    'unshare',
  ],
  CAP_SYS_BOOT: ['reboot'],
  CAP_SYS_MODULE: ['delete_module', 'init_module', 'finit_module'],
  CAP_SYS_NICE: ['get_mempolicy', 'mbind', 'set_mempolicy'],
  CAP_SYS_PACCT: ['acct'],
  CAP_SYS_PTRACE: ['kcmp', 'pidfd_getfd', 'process_madvise'],
  CAP_SYS_RAWIO: ['iopl', 'ioperm'],
  CAP_SYS_TIME: ['settimeofday', 'stime', 'clock_settime', 'clock_adjtime'],
  CAP_SYSLOG: ['syslog'],
}

const refused = [
  'acct',
  'add_key',
  'bpf',
  'clock_adjtime',
  'clock_settime',
  'create_module',
  'delete_module',
  'finit_module',
  'fsconfig',
  'fsmount',
  'fsopen',
  'fspick',
  'get_kernel_syms',
  'get_mempolicy',
  'init_module',
  'io_uring_enter',
  'io_uring_register',
  'io_uring_setup',
  'ioperm',
  'iopl',
  'kcmp',
  'kexec_file_load',
  'kexec_load',
  'keyctl',
  'lookup_dcookie',
  'mbind',
  'migrate_pages',
  'mount',
  'mount_setattr',
  'move_mount',
  'move_pages',
  'nfsservctl',
  'open_by_handle_at',
  'open_tree',
  'perf_event_open',
  'pidfd_getfd',
  'pivot_root',
  'process_madvise',
  'query_module',
  'quotactl',
  'quotactl_fd',
  'reboot',
  'request_key',
  'set_mempolicy',
  'setns',
  'settimeofday',
  'stime',
  'swapoff',
  'swapon',
  'sysfs',
  'syslog',
  'umount',
  'umount2',
  'unshare',
  'uselib',
  'userfaultfd',
  'ustat',
  'vm86',
  'vm86old',
] as const

/**
 * Returns `linux.seccomp`, or undefined if unconfined. Localhost profiles are looked up in `directories`.
 * @throws Error if the profile is missing or invalid
 */
export function seccompOf(
  files: Files,
  directories: readonly string[],
  security: Pick<ContainerSecurity, 'seccomp' | 'isPrivileged'>,
  capabilities: readonly string[],
  architecture: string,
): object | undefined {
  const { seccomp, isPrivileged } = security
  if (seccomp === 'unconfined' || isPrivileged) return undefined
  if (seccomp === 'runtime-default') return runtimeDefault(capabilities, architecture)
  const path = seccompPathOf(files, directories, seccomp.file)
  const profile: unknown = JSON.parse(files.readText(path))
  if (typeof profile !== 'object' || profile === null || !('defaultAction' in profile))
    throw new Error(`cannot load seccomp profile ${path}: it has no defaultAction`)
  return profile
}

/** A program built for an architecture that is not listed is killed at its first system call. */
const architectures: Readonly<Record<string, readonly string[]>> = {
  amd64: ['SCMP_ARCH_X86_64', 'SCMP_ARCH_X86', 'SCMP_ARCH_X32'],
  arm64: ['SCMP_ARCH_AARCH64', 'SCMP_ARCH_ARM'],
}

const errno = { EPERM: 1, ENOSYS: 38 } as const
/** CLONE_NEWNS, NEWCGROUP, NEWUTS, NEWIPC, NEWUSER, NEWPID and NEWNET. */
const namespaceFlags = [0x20000, 0x2000000, 0x4000000, 0x8000000, 0x10000000, 0x20000000, 0x40000000] as const
const vsockFamily = 40

function deny(names: readonly string[], errnoRet: number = errno.EPERM): object {
  return { names, action: 'SCMP_ACT_ERRNO', errnoRet }
}

/** Denies a call when its first argument, masked with `mask`, equals `value`. */
function denyMasked(name: string, mask: number, value: number): object {
  return { ...deny([name]), args: [{ index: 0, op: 'SCMP_CMP_MASKED_EQ', value: mask, valueTwo: value }] }
}

function runtimeDefault(capabilities: readonly string[], architecture: string): object {
  const allowed = new Set(capabilities.flatMap((name) => allowedWith[name] ?? []))
  const names = refused.filter((name) => !allowed.has(name))
  // seccomp cannot read clone3's flags. ENOSYS makes libc fall back to clone.
  const namespaceRules = [
    ...namespaceFlags.map((flag) => denyMasked('clone', flag, flag)),
    deny(['clone3'], errno.ENOSYS),
  ]
  return {
    defaultAction: 'SCMP_ACT_ALLOW',
    architectures: architectures[architecture],
    syscalls: [
      deny(names),
      denyMasked('socket', 0xffffffff, vsockFamily),
      ...(allowed.has('unshare') ? [] : namespaceRules),
    ],
  }
}

/** Localhost profiles are read from the kubelet's directory, then from Kubernetes' default location. */
export function seccompDirsOf(rootDir: string): readonly string[] {
  return [`${rootDir}/seccomp`, '/var/lib/kubelet/seccomp']
}

/** Finds a Localhost profile. @throws Error if it does not exist */
export function seccompPathOf(files: Files, directories: readonly string[], name: string): string {
  const path = directories.map((directory) => `${directory}/${name}`).find((one) => files.exists(one))
  if (path !== undefined) return path
  throw new Error(
    `cannot load seccomp profile "${name}": it is not in ${directories.join(' or ')} of this node`,
  )
}
