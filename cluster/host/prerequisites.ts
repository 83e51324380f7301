/** Decides whether pods are real containers, as root or rootless, or simulated. */
import { canonicalPath } from '../../platform/canonical-path.ts'
import type { Files } from '../../platform/files.ts'
import { systemDirectories } from '../../platform/processes.ts'
import { CliError } from '../../component/cli-error.ts'
import type { ClusterFile, RuntimeChoice } from '../definition/cluster-file.ts'
import { type NetworkPlatform, tryTool } from './network-tools.ts'
import { installCommand, type Prerequisite } from './packages.ts'
import { readIdMaps } from './user-namespace.ts'
import type { Shell } from './shell.ts'
import { sudoCommand } from './sudo-user.ts'

/** A reason why real containers cannot run, and a command that removes it. */
export interface Obstacle {
  readonly reason: string
  readonly fix?: string | undefined
}

const required: readonly Prerequisite[] = [
  'runc',
  'ip',
  'nft',
  'nsenter',
  'unshare',
  'mount',
  'perl',
  'tar',
  'cni',
]
const requiredRootless: readonly Prerequisite[] = ['slirp4netns', 'newuidmap']

/** Pods start without these. The values are the features that need them. */
const optional: readonly (readonly [Prerequisite, string])[] = [
  ['busybox', 'the built-in images'],
  ['conntrack', 'failover of UDP Services'],
  ['iptables', 'hostPort'],
  ['script', 'kubectl exec -it'],
  ['zstd', 'zstd-compressed images'],
]
const unsupportedFileSystems = ['overlayfs', 'nfs', 'ecryptfs', 'v9fs']
const pluginDirs = ['/opt/cni/bin', '/usr/lib/cni', '/usr/libexec/cni']

/**
 * An existing cluster keeps its runtime unless `requested` (`auto`, `runc` or `fake`) is set.
 * @throws CliError if runc is requested or already in use, and cannot run
 */
export async function chooseRuntime(
  shell: Shell,
  platform: NetworkPlatform,
  options: {
    readonly dir: string
    readonly requested: string | undefined
    readonly existing: ClusterFile | undefined
  },
): Promise<RuntimeChoice> {
  const { dir, requested, existing } = options
  if (existing?.runtime.rootless && shell.uid === 0) {
    throw new CliError({
      code: 'E_PERMISSION',
      message: `root cannot start the rootless cluster ${existing.name}`,
      found: 'its images and volumes use the subordinate ids of its owner',
      fixes: [{ command: 'skedia up', why: 'as the owner' }],
    })
  }
  if (requested === undefined && existing?.runtime.kind === 'fake') return existing.runtime
  if (requested === 'fake') return { kind: 'fake', reason: 'asked for with --runtime fake' }
  const obstacles = await findObstacles(shell, platform, dir)
  if (obstacles.length === 0) return shell.uid === 0 ? { kind: 'runc' } : { kind: 'runc', rootless: true }
  const reason = obstacles.map((obstacle) => obstacle.reason).join('; ')
  const fixes = obstacles.flatMap(({ fix }) => fix ?? [])
  if ((requested ?? existing?.runtime.kind) !== 'runc') return { kind: 'fake', reason, fixes }
  throw new CliError({
    code: 'E_PERMISSION',
    message: 'cannot run pods with runc',
    found: reason,
    fixes: [
      ...fixes.map((command) => ({ command })),
      ...(shell.uid === 0 || existing ? [] : [{ command: sudoCommand(shell, ['up']), why: 'run as root' }]),
      { command: 'skedia up --runtime fake', why: 'use simulated pods' },
    ],
  })
}

/** Empty if this user can run real containers whose files are in the existing directory `dir`. */
export async function findObstacles(
  shell: Shell,
  platform: NetworkPlatform,
  dir: string,
): Promise<readonly Obstacle[]> {
  if (!shell.platform.startsWith('linux')) return [{ reason: 'real containers need Linux' }]
  const { files } = platform
  const obstacles: Obstacle[] = []
  const needed = [...required, ...(shell.uid === 0 ? [] : requiredRootless)]
  const missing = needed.filter((name) => !isInstalled(shell, files, name))
  if (missing.length > 0) {
    const extras = optional.map(([name]) => name).filter((name) => !isInstalled(shell, files, name))
    const names = missing.map((name) => (name === 'cni' ? 'CNI plugins' : name))
    obstacles.push({
      reason: `${names.join(', ')} missing`,
      fix: install(shell, files, [...missing, ...extras]),
    })
  }
  if (!files.exists('/sys/fs/cgroup')) obstacles.push({ reason: '/sys/fs/cgroup is not mounted' })
  const fileSystem = (await tryTool(platform, ['stat', '-f', '-c', '%T', dir]))?.trim() ?? ''
  if (unsupportedFileSystems.includes(fileSystem))
    obstacles.push({
      reason: `${dir} is on ${fileSystem}, which cannot hold the writable layer of a container`,
      fix: 'export XDG_STATE_HOME=/a/directory/on/a/local/disk',
    })
  if (missing.includes('unshare')) return obstacles
  if (shell.uid !== 0) return [...obstacles, ...(await rootlessObstacles(shell, platform))]
  if ((await tryTool(platform, ['unshare', '--net', '--mount', 'true'])) === undefined)
    obstacles.push({ reason: 'root cannot create namespaces here, as in an unprivileged container' })
  return obstacles
}

/** Features of real containers that lack a program. */
export function findMissingFeatures(shell: Shell, files: Files): readonly Obstacle[] {
  return optional
    .filter(([name]) => !isInstalled(shell, files, name))
    .map(([name, feature]) => ({
      reason: `${name === 'busybox' ? 'a static busybox' : name} is missing, needed for ${feature}`,
      fix: install(shell, files, [name]),
    }))
}

/** Whether `Processes` would find the program. */
export function hasProgram(shell: Shell, files: Files, name: string): boolean {
  return pathsOf(shell, files, name).length > 0
}

/** The built-in images contain no libraries, so a dynamically linked busybox cannot run in them. */
export function findStaticBusybox(shell: Shell, files: Files): string | undefined {
  return ['busybox', 'busybox.static', 'busybox-static']
    .flatMap((name) => pathsOf(shell, files, name))
    .find((path) => isStaticExecutable(files, path))
}

/** Whether it is a 64-bit little-endian ELF file without a PT_INTERP program header. See elf(5). */
export function isStaticExecutable(files: Files, path: string): boolean {
  const [elfMagic, elf64LittleEndian, interpreterType] = [0x7f454c46, 0x0201, 3]
  const bytes = files.readBytes(path, { position: 0, length: 4096 })
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  if (bytes.length < 64 || view.getUint32(0) !== elfMagic || view.getUint16(4) !== elf64LittleEndian)
    return false
  const [offset, size, count] = [view.getUint32(32, true), view.getUint16(54, true), view.getUint16(56, true)]
  return Array.from({ length: count }, (_, index) => offset + index * size).every(
    (at) => at + 4 <= bytes.length && view.getUint32(at, true) !== interpreterType,
  )
}

async function rootlessObstacles(shell: Shell, platform: NetworkPlatform): Promise<readonly Obstacle[]> {
  const read = (path: string): string =>
    platform.files.exists(path) ? platform.files.readText(path).trim() : ''
  const succeeds = async (command: string, ...args: readonly string[]): Promise<boolean> =>
    (await tryTool(platform, [command, ...args])) !== undefined
  const obstacles: Obstacle[] = []
  const [major = 0, minor = 0] = read('/proc/sys/kernel/osrelease').split(/\D/).map(Number)
  if (major * 1000 + minor < 5011) obstacles.push({ reason: 'rootless overlayfs needs Linux 5.11 or newer' })
  // Mounting /proc also fails inside a container that masks parts of it, and runc would fail the same way.
  if (!(await succeeds('unshare', '--map-root-user', '--net', '--pid', '--fork', '--mount-proc', 'true'))) {
    const restriction = [
      { sysctl: 'kernel.apparmor_restrict_unprivileged_userns', denies: '1', allows: '0' },
      { sysctl: 'kernel.unprivileged_userns_clone', denies: '0', allows: '1' },
      { sysctl: 'user.max_user_namespaces', denies: '0', allows: '15000' },
    ].find(({ sysctl, denies }) => read(`/proc/sys/${sysctl.replace('.', '/')}`) === denies)
    obstacles.push({
      reason: 'unprivileged user namespaces are restricted',
      fix: restriction && `sudo sysctl ${restriction.sysctl}=${restriction.allows}`,
    })
  }
  if ((await readIdMaps(platform)) === undefined) {
    const ranges = [...`${read('/etc/subuid')}\n${read('/etc/subgid')}`.matchAll(/:(\d+):(\d+)$/gm)]
    const first = Math.max(100_000, ...ranges.map(([, start, count]) => Number(start) + Number(count)))
    const range = `${first}-${first + 65_535}`
    obstacles.push({
      reason: 'this user has no subordinate ids',
      fix: `sudo usermod --add-subuids ${range} --add-subgids ${range} ${shell.env['USER'] ?? '"$(id -un)"'}`,
    })
  }
  if (!(await succeeds('test', '-w', '/dev/net/tun')))
    obstacles.push({
      reason: '/dev/net/tun is not writable',
      fix: 'sudo modprobe tun; sudo chmod 666 /dev/net/tun',
    })
  return obstacles
}

function isInstalled(shell: Shell, files: Files, name: Prerequisite): boolean {
  if (name === 'cni') return pluginDirs.some((directory) => files.exists(`${directory}/bridge`))
  if (name === 'busybox') return findStaticBusybox(shell, files) !== undefined
  // BusyBox's versions of tar, ip and others, as on Alpine, lack options that the kubelet uses.
  const [path] = pathsOf(shell, files, name)
  return path !== undefined && !canonicalPath(files, path).endsWith('/busybox')
}

function install(shell: Shell, files: Files, names: readonly Prerequisite[]): string | undefined {
  const command = installCommand((manager) => hasProgram(shell, files, manager), names)
  return command && `${shell.uid === 0 ? '' : 'sudo '}${command}`
}

function pathsOf(shell: Shell, files: Files, name: string): readonly string[] {
  return [...(shell.env['PATH'] ?? '/usr/bin:/bin').split(':'), ...systemDirectories]
    .filter((directory) => directory !== '')
    .map((directory) => `${directory}/${name}`)
    .filter((path) => files.exists(path))
}
