/**
 * The virtual host of a rootless cluster: user, mount, network, IPC and cgroup namespaces in which the user
 * is root. Inside it, the bridge, nodes and kubelets are the same as those of a cluster that root started.
 *
 * An idle process holds the namespaces, so containers survive a crash of the supervisor. `run/enter` is a
 * script that runs a command inside. The PID namespace is the host's, so pids mean the same on both sides.
 */
import { sleep } from '../../../lib/platform/clock.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { type Processes, systemDirectories } from '../../../lib/platform/processes.ts'
import { clusterPaths } from '../../definition/cluster-file.ts'
import { quoted } from '../../../lib/platform/encoding/shell-words.ts'
import { type ToolCommand, runTool, tryTool } from '../../host/network-tools.ts'
import { holdUserNamespace, type NamespacePlatform } from '../../host/user-namespace.ts'

/** `run/virtual-host.json` */
interface VirtualHost {
  readonly pid: number
  readonly startTicks: number
  /** The cgroup v2 controllers that systemd delegated. */
  readonly controllers: readonly string[]
}

interface Scope {
  /** Runs its arguments in a new scope. */
  readonly command: ToolCommand
  /** The cgroup of the holder's scope. */
  readonly path: string
}

const cgroupMount = '/sys/fs/cgroup'
const inUserScope = ['systemd-run', '--user', '--scope', '--quiet', '--collect'] as const
const delegation = ['--property=Delegate=yes', '--description=Skedia nodes'] as const
const exitTimeoutMs = 30_000
const pollMs = 10

/** The runtime writes to /run and /var/log. Other entries of /run, such as resolv.conf, stay visible. */
const mountScript = (isDelegated: boolean): string => `
  mount -n -t tmpfs -o mode=755 skedia /var/log
  cd /var/log && mkdir .host && mount -n --rbind /run .host
  for entry in .host/*; do
    case \${entry#*/} in netns | runc | crun | skedia-* | cni | lock | xtables.lock | mount) ;; *) set -- "$@" "$entry" ;; esac
  done
  [ $# = 0 ] || ln -s "$@" .
  mount -n --move /var/log /run
  mount -n -t tmpfs -o mode=755 skedia /var/log
  ${isDelegated ? `mount -n -t tmpfs skedia ${cgroupMount} && mount -n -t cgroup2 cgroup2 ${cgroupMount}` : ''}
  mount -n --make-rshared /`

/** Returns the running virtual host, or creates it. @throws CliError */
export async function ensureVirtualHost(platform: NamespacePlatform, dir: string): Promise<VirtualHost> {
  const running = findVirtualHost(platform, dir)
  if (running !== undefined) return running
  await removeVirtualHost(platform, dir)
  const { files, processes } = platform
  const scoped = await userScopeCommand(platform)
  const isDelegated = scoped !== undefined
  const kinds = ['--user', '--mount', '--net', '--ipc', ...(isDelegated ? ['--cgroup'] : [])]
  const unshare: ToolCommand = ['unshare', ...kinds, '--propagation=slave']
  const holder = await holdUserNamespace(
    platform,
    scoped ? [...scoped, ...delegation, ...unshare] : unshare,
    {
      dieWithParent: false,
    },
  )
  try {
    const { pid } = holder
    const scope = scoped && { command: scoped, path: prepareScope(files, pid) }
    files.write(clusterPaths(dir).enterScript, enterScript(pid, kinds, scope), { mode: 0o700 })
    await runTool(insideVirtualHost(platform, dir), ['sh', '-e'], { input: mountScript(isDelegated) })
    const controllers = scope ? files.readText(`${scope.path}/cgroup.controllers`).trim().split(' ') : []
    const host = { pid, startTicks: processes.find(pid)?.startTicks ?? 0, controllers }
    files.write(clusterPaths(dir).virtualHost, `${JSON.stringify(host)}\n`)
    return host
  } catch (error) {
    holder.kill('SIGKILL')
    throw error
  }
}

/**
 * Undefined if systemd delegates no cgroup. From version 258, systemd-run expands variables in a scope's
 * arguments unless it is told not to. Before 254, it does not know that option.
 */
export async function userScopeCommand(platform: NamespacePlatform): Promise<ToolCommand | undefined> {
  if (!platform.files.exists(`${cgroupMount}/cgroup.controllers`)) return undefined
  for (const command of [[...inUserScope, '--expand-environment=no'], inUserScope] as const)
    if ((await tryTool(platform, [...command, ...delegation, 'true'])) !== undefined) return command
  return undefined
}

/** Undefined if it is not running. */
export function findVirtualHost(
  { files, processes }: Pick<NamespacePlatform, 'files' | 'processes'>,
  dir: string,
): VirtualHost | undefined {
  try {
    const host: VirtualHost = JSON.parse(files.readText(clusterPaths(dir).virtualHost))
    return processes.find(host.pid)?.startTicks === host.startTicks ? host : undefined
  } catch {
    return undefined // never created, or truncated by a power failure
  }
}

/** Returns a platform whose `processes.run` runs commands inside. */
export function insideVirtualHost<P extends { readonly processes: Processes }>(platform: P, dir: string): P {
  const { processes } = platform
  const run: Processes['run'] = (options) =>
    processes.run({
      ...options,
      command: 'sh',
      args: [clusterPaths(dir).enterScript, options.command, ...options.args],
    })
  return { ...platform, processes: { ...processes, run } }
}

/**
 * Kills every process inside. The kernel then frees all mounts, interfaces and rules, and systemd removes the
 * cgroups. Idempotent.
 */
export async function removeVirtualHost(platform: NamespacePlatform, dir: string): Promise<void> {
  const { clock, files, processes } = platform
  const ownNamespace = userNamespaceOf(files, processes.pid)
  const anchor = findVirtualHost(platform, dir)?.pid ?? (await findShim(platform, dir))
  const namespace = anchor === undefined ? undefined : userNamespaceOf(files, anchor)
  const deadlineMs = clock.monotonicMs() + exitTimeoutMs
  // The anchor is the process that identifies the namespace. The kernel reuses namespace ids, so the anchor
  // is killed last, which keeps the id from being freed meanwhile.
  while (anchor !== undefined && namespace !== ownNamespace && processes.find(anchor) !== undefined) {
    const others = files
      .list('/proc')
      .map(Number)
      .filter((pid) => pid > 0 && pid !== anchor && userNamespaceOf(files, pid) === namespace)
      .filter((pid) => processes.find(pid) !== undefined)
    if (namespace === undefined || userNamespaceOf(files, anchor) !== namespace) break
    for (const pid of others.length > 0 ? others : [anchor]) processes.kill(pid, 'SIGKILL')
    if (clock.monotonicMs() > deadlineMs) throw new Error(`processes ${others.join(' ')} survived SIGKILL`)
    await sleep(clock, pollMs)
  }
  files.remove(clusterPaths(dir).enterScript)
  files.remove(clusterPaths(dir).virtualHost)
}

/** Finds a shim, which identifies the namespace if the holder was killed and its containers live on. */
async function findShim(platform: NamespacePlatform, dir: string): Promise<number | undefined> {
  const pathsIn = (path: string): readonly string[] =>
    platform.files.exists(path) ? platform.files.list(path).map((name) => `${path}/${name}`) : []
  const bundles = pathsIn(clusterPaths(dir).nodes).flatMap((node) => pathsIn(`${node}/containers`))
  if (bundles.length === 0) return undefined
  const { runningShimOf } = await import('../../../kubelet/index.ts')
  return bundles.map((bundle) => runningShimOf(platform, bundle)).find((pid) => pid !== undefined)
}

/** Moves the holder into a leaf: a cgroup with processes cannot enable controllers for its children. */
function prepareScope(files: Files, pid: number): string {
  const scope = `${cgroupMount}${/^0::(.*)$/m.exec(files.readText(`/proc/${pid}/cgroup`))?.[1]}`
  files.makeDirectory(`${scope}/system`)
  files.write(`${scope}/system/cgroup.procs`, `${pid}`, { append: true })
  return scope
}

/** Every step is an exec, so the command keeps the script's pid. */
function enterScript(pid: number, kinds: readonly string[], scope: Scope | undefined): string {
  const joinScope = ({ command, path }: Scope): readonly string[] => [
    "# A process can move only within the user's own cgroups, and a login session's cgroup belongs to root.",
    `[ "$1" = --in-user-scope ] || exec ${command.join(' ')} sh "$0" --in-user-scope "$@"`,
    'shift',
    `echo $$ > ${quoted(`${path}/system/cgroup.procs`)} || exit`,
  ]
  return [
    '#!/bin/sh',
    "# Runs a command in the namespaces of this cluster's nodes.",
    ...(scope === undefined ? [] : joinScope(scope)),
    `export PATH="$PATH:${systemDirectories.join(':')}"`,
    `exec nsenter --target=${pid} ${kinds.join(' ')} --preserve-credentials -- "$@"\n`,
  ].join('\n')
}

function userNamespaceOf(files: Files, pid: number): string | undefined {
  try {
    return files.readLink(`/proc/${pid}/ns/user`)
  } catch {
    return undefined // it has exited, or belongs to another user
  }
}
