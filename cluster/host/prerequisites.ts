/** Decides whether pods are real containers, as root or rootless, or simulated. */
import type { Files } from '../../lib/platform/files.ts'
import { openFilesLimit, raiseOpenFilesCommand } from '../../lib/platform/connections/open-files.ts'
import {
  findStaticBusybox,
  hasHttpd,
  installCommand,
  missingPrograms,
  type HostProgram,
  hostPrograms,
} from '../../lib/platform/host/programs.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type ClusterFile, clusterPaths, type RuntimeChoice } from '../definition/cluster-file.ts'
import { type NetworkPlatform, tryTool } from './network-tools.ts'
import { localDiskFix, tryContainers } from './container-trial.ts'
import { type NamespacePlatform, readIdMaps } from './user-namespace.ts'
import type { Shell } from './shell.ts'
import { sudoCommand } from './sudo-user.ts'

/** A reason why real containers cannot run, and a command that removes it. */
export interface MissingPrerequisite {
  readonly reason: string
  readonly fix?: string | undefined
}

const unsupportedFileSystems = ['overlayfs', 'nfs', 'ecryptfs', 'v9fs']
/** The lowest limit on open files with which the smallest cluster is tested. */
const openFilesMin = 128

/**
 * An existing cluster keeps its runtime unless `requested` (`auto`, `runc` or `fake`) is set.
 * @throws CliError if runc is requested or already in use, and cannot run
 */
export async function chooseRuntime(
  shell: Shell,
  platform: NamespacePlatform,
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
  const { run } = clusterPaths(dir)
  const scratch = platform.files.exists(run) ? run : dir
  const obstacles = await (existing?.runtime.kind === 'runc' && requested !== 'auto'
    ? findObstaclesToRestart(shell, platform, dir)
    : findObstacles(shell, platform, dir, scratch))
  if (obstacles.length === 0) return shell.uid === 0 ? { kind: 'runc' } : { kind: 'runc', rootless: true }
  const reason = obstacles.map((obstacle) => obstacle.reason).join('; ')
  const fixes = obstacles.map(({ fix }) => fix).filter(isDefined)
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

/**
 * Returns the reasons why this user cannot run real containers whose files are in the existing directory
 * `dir`.
 * @param scratch where the trial may create files
 */
export async function findObstacles(
  shell: Shell,
  platform: NamespacePlatform,
  dir: string,
  scratch: string = dir,
): Promise<readonly MissingPrerequisite[]> {
  const obstacles = await inspectMachine(shell, platform, dir)
  const failure = obstacles.length === 0 ? await tryContainers(shell, platform, scratch) : undefined
  if (failure === undefined) return obstacles
  const { reason, fix, program } = failure
  return [{ reason, fix: program ? reinstall(shell, platform.files, program) : fix }]
}

/**
 * A quicker check than `findObstacles`, for a cluster that already uses real containers. It skips the trial.
 */
async function findObstaclesToRestart(
  shell: Shell,
  platform: NetworkPlatform,
  dir: string,
): Promise<readonly MissingPrerequisite[]> {
  const obstacles = await inspectMachine(shell, platform, dir)
  if (obstacles.length > 0 || shell.uid !== 0) return obstacles
  return (await tryTool(platform, ['unshare', '--net', '--mount', 'sh', '-c', ':'])) === undefined
    ? [{ reason: 'root cannot create namespaces here, as in an unprivileged container' }]
    : []
}

async function inspectMachine(
  shell: Shell,
  platform: NetworkPlatform,
  dir: string,
): Promise<readonly MissingPrerequisite[]> {
  if (!shell.platform.startsWith('linux')) return [{ reason: 'real containers need Linux' }]
  const { files } = platform
  const obstacles: MissingPrerequisite[] = []
  const missing = [
    ...missingPrograms(files, shell.env, 'kubelet', 'cluster'),
    ...(shell.uid === 0 ? [] : missingPrograms(files, shell.env, 'rootless')),
  ]
  const names = missing.map(({ name }) => (name === 'cni' ? 'CNI plugins' : name))
  if (missing.length > 0)
    obstacles.push({
      reason: `${names.join(', ')} missing`,
      fix: install(shell, files, [...missing, ...missingPrograms(files, shell.env, 'feature')]),
    })
  if (!files.exists('/sys/fs/cgroup')) obstacles.push({ reason: '/sys/fs/cgroup is not mounted' })
  const fileSystem = (await tryTool(platform, ['stat', '-f', '-c', '%T', dir]))?.trim() ?? ''
  if (unsupportedFileSystems.includes(fileSystem))
    obstacles.push({
      reason: `${dir} is on ${fileSystem}, which cannot hold the writable layer of a container`,
      fix: localDiskFix,
    })
  if (shell.uid === 0 || names.includes('unshare')) return obstacles
  return [...obstacles, ...(await rootlessObstacles(shell, platform))]
}

/** @throws CliError if the components would run out of file descriptors */
export function requireOpenFiles(files: Files, fakeNodes = 0): void {
  const limit = openFilesLimit((path) => files.readText(path))
  // All fake nodes share one process. Each has a listening socket, and a hundred share a connection.
  const needed = Math.max(openFilesMin, Math.ceil(fakeNodes * 1.02) + 64)
  if (limit >= needed) return
  throw new CliError({
    code: 'E_PERMISSION',
    message: `a cluster needs at least ${needed} open files for each process`,
    found: `the limit is ${limit}`,
    fixes: [{ command: raiseOpenFilesCommand }],
  })
}

/** The optional features of real containers for which a program is missing. */
export function findMissingFeatures(shell: Shell, files: Files): readonly MissingPrerequisite[] {
  const missing = missingPrograms(files, shell.env, 'feature').map((program) => ({
    reason: `${program.name === 'busybox' ? 'a static busybox' : program.name} is missing, needed for ${program.purpose}`,
    fix: install(shell, files, [program]),
  }))
  const busybox = findStaticBusybox(files, shell.env)
  if (busybox === undefined || hasHttpd(files, busybox)) return missing
  const reason = `${busybox} lacks httpd, needed for the built-in images; put a static busybox that has it on the PATH before you create a cluster`
  return [...missing, { reason }]
}

async function rootlessObstacles(
  shell: Shell,
  platform: NetworkPlatform,
): Promise<readonly MissingPrerequisite[]> {
  const read = (path: string): string =>
    platform.files.exists(path) ? platform.files.readText(path).trim() : ''
  const succeeds = async (command: string, ...args: readonly string[]): Promise<boolean> =>
    (await tryTool(platform, [command, ...args])) !== undefined
  const obstacles: MissingPrerequisite[] = []
  const [major = 0, minor = 0] = read('/proc/sys/kernel/osrelease').split(/\D/).map(Number)
  if (major * 1000 + minor < 5011) obstacles.push({ reason: 'rootless overlayfs needs Linux 5.11 or newer' })
  // Mounting /proc also fails inside a container that masks parts of it, and runc would fail the same way.
  if (
    !(await succeeds(
      'unshare',
      '--map-root-user',
      '--net',
      '--pid',
      '--fork',
      '--mount-proc',
      'sh',
      '-c',
      ':',
    ))
  ) {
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
  if (!(await succeeds('sh', '-c', 'test -w /dev/net/tun')))
    obstacles.push({
      reason: '/dev/net/tun is not writable',
      fix: 'sudo modprobe tun; sudo chmod 666 /dev/net/tun',
    })
  if (obstacles.length === 0) return []
  // The checks above run `id` and `unshare`, and would blame the machine if one of those programs were
  // broken.
  for (const [program, flag] of [
    ['id', '-u'],
    ['unshare', '--version'],
  ] as const)
    if (!(await succeeds(program, flag)))
      return [{ reason: `${program} does not run`, fix: reinstall(shell, platform.files, program) }]
  return obstacles
}

function reinstall(shell: Shell, files: Files, program: string): string {
  return install(
    shell,
    files,
    hostPrograms.filter(({ name }) => name === program),
    'reinstall',
  )
}

function install(shell: Shell, files: Files, wanted: readonly HostProgram[], action?: 'reinstall'): string {
  const command = installCommand(files, shell.env, wanted, action)
  if (command !== undefined) return `${shell.uid === 0 ? '' : 'sudo '}${command}`
  return `export PATH=/a/directory/with/${wanted.map(({ name }) => name).join(',')}:$PATH`
}
