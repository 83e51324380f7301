/**
 * The programs that real containers need, the packages that provide them, and how they are found. The setup
 * script, `doctor`, the supervisor and the kubelet all use this table. The control plane needs none of them.
 *
 * The table omits the tools of optional parts of a host, such as systemd, firewalld or a block device's file
 * system. Skedia runs those tools only on a host that has the part.
 */
import { canonicalPath } from './canonical-path.ts'
import type { Files } from '../files.ts'
import { systemDirectories } from '../processes.ts'

type Environment = Readonly<Record<string, string | undefined>>

export interface HostProgram {
  /** `cni` stands for the CNI plugins. */
  readonly name: string
  /**
   * - `kubelet`: no kubelet starts without it
   * - `cluster`, `rootless`: `skedia up` also needs it, always or for an ordinary user
   * - `core`: part of every base system, and BusyBox's version is enough
   * - `feature`: pods start without it
   */
  readonly need: 'kubelet' | 'cluster' | 'rootless' | 'core' | 'feature'
  readonly purpose: string
  /** The package name for each of `managers`, or a single name that is valid for all of them. */
  readonly packages: readonly string[]
}

const managers = [
  { name: 'apt-get', install: 'install', reinstall: 'install --reinstall' },
  { name: 'dnf', install: 'install', reinstall: 'reinstall' },
  { name: 'pacman', install: '-S', reinstall: '-S' },
  { name: 'apk', install: 'add', reinstall: 'fix' },
] as const
const cniPackages = 'containernetworking-plugins containernetworking-plugins cni-plugins cni-plugins'

const rows: readonly (readonly [
  names: string,
  need: HostProgram['need'],
  purpose: string,
  packages: string,
])[] = [
  ['runc', 'kubelet', 'containers', 'runc'],
  ['ip', 'kubelet', 'the network of nodes and pods', 'iproute2 iproute iproute2 iproute2'],
  ['nft', 'cluster', 'Services', 'nftables'],
  ['nsenter unshare', 'kubelet', 'namespaces', 'util-linux'],
  ['mount umount', 'kubelet', 'volumes', 'mount util-linux util-linux util-linux'],
  ['perl', 'kubelet', 'the container shim', 'perl-base perl-interpreter perl perl'],
  ['tar', 'kubelet', 'image archives', 'tar'],
  ['cni', 'cluster', 'the network of pods', cniPackages],
  ['slirp4netns', 'rootless', 'outbound traffic', 'slirp4netns'],
  ['newuidmap newgidmap', 'rootless', 'subordinate ids', 'uidmap shadow-utils shadow shadow-subids'],
  ['cat chgrp chmod env id ln mkdir mkfifo mktemp', 'core', 'containers', 'coreutils'],
  ['rm rmdir sha256sum sleep stat sync true', 'core', 'containers', 'coreutils'],
  ['gzip', 'core', 'image layers', 'gzip'],
  ['busybox', 'feature', 'the built-in images', 'busybox-static busybox busybox busybox-static'],
  [
    'conntrack',
    'feature',
    'failover of UDP Services',
    'conntrack conntrack-tools conntrack-tools conntrack-tools',
  ],
  ['iptables', 'feature', 'hostPort', 'iptables iptables-nft iptables iptables'],
  ['zstd', 'feature', 'zstd-compressed images', 'zstd'],
  ['du', 'feature', 'eviction under disk pressure', 'coreutils'],
  ['find', 'feature', 'fsGroup and moved volumes', 'findutils'],
]

export const hostPrograms: readonly HostProgram[] = rows.flatMap(([names, need, purpose, packages]) =>
  names.split(' ').map((name) => ({ name, need, purpose, packages: packages.split(' ') })),
)

/** The directories in which `Processes` looks for a program. */
export function searchPath(env: Environment): readonly string[] {
  const own = (env['PATH'] ?? '/usr/local/bin:/usr/bin:/bin').split(':')
  return [...new Set([...own, ...systemDirectories])].filter((directory) => directory !== '')
}

/** Every program of that name, starting with the one that `Processes` would run. */
function pathsOf(files: Files, env: Environment, name: string): readonly string[] {
  return searchPath(env)
    .map((directory) => `${directory}/${name}`)
    .filter((path) => files.exists(path))
}

export function hasProgram(files: Files, env: Environment, name: string): boolean {
  return pathsOf(files, env, name).length > 0
}

/**
 * Returns the directories that may hold the CNI plugins. Nix puts the plugins on the PATH, where their
 * directory is recognized by `host-local`, because iproute2 also has a program named `bridge`.
 */
export function cniDirectories(files: Files, env: Environment): readonly string[] {
  const onPath = searchPath(env).filter((directory) => files.exists(`${directory}/host-local`))
  return ['/usr/lib/cni', '/usr/libexec/cni', '/opt/cni/bin', ...onPath]
}

export function findCniPlugin(files: Files, env: Environment, name: string): string | undefined {
  return cniDirectories(files, env)
    .map((directory) => `${directory}/${name}`)
    .find((path) => files.exists(path))
}

/** The programs with one of these needs that the machine lacks, or has only in an unusable version. */
export function missingPrograms(
  files: Files,
  env: Environment,
  ...needs: readonly HostProgram['need'][]
): readonly HostProgram[] {
  const isUsable = ({ name, need }: HostProgram): boolean => {
    if (name === 'cni') return findCniPlugin(files, env, 'bridge') !== undefined
    if (name === 'busybox') return findStaticBusybox(files, env) !== undefined
    // BusyBox's versions of tar, ip and others, as on Alpine, lack options that the kubelet uses.
    const [path] = pathsOf(files, env, name)
    return path !== undefined && (need === 'core' || !canonicalPath(files, path).endsWith('/busybox'))
  }
  return hostPrograms.filter((program) => needs.includes(program.need) && !isUsable(program))
}

/** Undefined if the machine has none of the known package managers. */
export function installCommand(
  files: Files,
  env: Environment,
  wanted: readonly HostProgram[],
  action: 'install' | 'reinstall' = 'install',
): string | undefined {
  const column = managers.findIndex(({ name }) => hasProgram(files, env, name))
  const manager = managers[column]
  const names = new Set(wanted.map(({ packages }) => packages[column] ?? packages[0]))
  return manager && [manager.name, manager[action], ...names].join(' ')
}

/** The built-in images contain no libraries, so a dynamically linked busybox cannot run in them. */
export function findStaticBusybox(files: Files, env: Environment): string | undefined {
  const found = ['busybox', 'busybox.static', 'busybox-static']
    .flatMap((name) => pathsOf(files, env, name))
    .filter((path) => isStaticExecutable(files, path))
  return found.find((path) => hasHttpd(files, path)) ?? found[0]
}

/** Some builds of BusyBox leave out httpd. The binary lists its applets, separated by NUL. */
export function hasHttpd(files: Files, busyboxPath: string): boolean {
  return Buffer.from(files.readBytes(busyboxPath)).includes('\0httpd\0')
}

/** Whether the file is a 64-bit little-endian ELF file without a PT_INTERP program header. See elf(5). */
export function isStaticExecutable(files: Files, path: string): boolean {
  const elfMagic = 0x7f454c46
  const elf64LittleEndian = 0x0201
  const interpreterType = 3
  const bytes = files.readBytes(path, { position: 0, length: 4096 })
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  if (bytes.length < 64 || view.getUint32(0) !== elfMagic || view.getUint16(4) !== elf64LittleEndian)
    return false
  const offset = view.getUint32(32, true)
  const size = view.getUint16(54, true)
  const count = view.getUint16(56, true)
  return Array.from({ length: count }, (_, index) => offset + index * size).every(
    (at) => at + 4 <= bytes.length && view.getUint32(at, true) !== interpreterType,
  )
}
