/** A node host that uses the built-in runtime: runc, overlayfs, CNI plugins and volumes on disk. */
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import type { Files } from '../../lib/platform/files.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import {
  cniDirectories,
  hasProgram,
  installCommand,
  hostPrograms,
  searchPath,
} from '../../lib/platform/host/programs.ts'
import { resolverText } from '../../lib/platform/host/resolver-file.ts'
import { LinuxCsiHost } from '../csi/linux-csi-host.ts'
import { resolveCdi } from '../devices/cdi.ts'
import type { DeviceGrant } from '../devices/messages.ts'
import { readHeldPods } from '../state/held-pods.ts'
import { isPodUid } from '../state/ids.ts'
import { openImageStore } from '../images/index.ts'
import { PullRecords } from '../images/pull-records.ts'
import type { RegistryOptions } from '../images/registry.ts'
import { createCniNetwork } from '../network/cni-network.ts'
import type { MachineFacts, MachineUsage, NodeHost, PodCheckpoints } from './node-host.ts'
import { ownFacts } from '../state/own-state.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { type Cgroups, openCgroups } from '../runtime/oci/cgroups.ts'
import { logViews } from '../runtime/oci/container-logs.ts'
import { connectInside } from '../runtime/oci/inside-connection.ts'
import { openLinuxRuntime } from '../runtime/oci/linux-runtime.ts'
import { isOnOverlayfs, machineFacts, machineUsage } from '../runtime/oci/machine.ts'
import type { OciRuntime } from '../runtime/oci-runtime.ts'
import type { RuntimePrograms } from '../runtime/oci/runc.ts'
import { readState } from '../state/state-files.ts'
import { LinuxStorageHost } from '../volumes/linux-storage-host.ts'
import { LinuxVolumeHost } from '../volumes/linux-volume-host.ts'

export interface LinuxNodeHostOptions
  extends Pick<RegistryOptions, 'environment' | 'hostGateway' | 'hostLoopback'> {
  /** The kubelet's state directory. */
  readonly rootDir: string
  readonly podCidr: string
  /** May be shared by the nodes of a machine. Default `<rootDir>/images`. */
  readonly imagesDir?: string | undefined
  /** The runtime's state directory. Defaults to `/run/runc`, so that `runc list` shows the containers. */
  readonly runtimeRoot?: string | undefined
  /** Additional runtimes by RuntimeClass handler: `{ crun: '/usr/bin/crun' }`. */
  readonly runtimeHandlers?: Readonly<Record<string, string>> | undefined
  /** The parent cgroup of the node's pods: `/skedia/<cluster>/<node>`. */
  readonly cgroupRoot: string
  readonly cniBinDirs?: readonly string[] | undefined
  /** The pods' bridge. Default `cni0`. The kernel tests share a network namespace, so each has its own. */
  readonly bridge?: string | undefined
  /** Where log collectors look for containers' logs. Default `/var/log`. */
  readonly logDir?: string | undefined
  /** The DNS server for `dnsPolicy: Default` when the host's resolvers listen only on loopback. */
  readonly dnsRelay?: string | undefined
  readonly registryMirrors?: RegistryOptions['mirrors'] | undefined
  readonly registryCa?: string | undefined
  /** Set if the node shares its host with others, and has state of its own. See `own-state.ts`. */
  readonly localNodeId?: string | undefined
  /** Whether new local-path volumes get a disk of their own. */
  readonly createsDisks?: boolean | undefined
}

export type LinuxNodePlatform = Pick<
  Platform,
  'clock' | 'crypto' | 'disk' | 'files' | 'log' | 'network' | 'processes'
>

/** What the node needs of the kernel besides files and programs. The simulation replaces it. */
export interface LinuxKernel {
  readonly cgroups: Cgroups
  isOnOverlayfs(directory: string): boolean
  facts(directory: string): Promise<MachineFacts>
  usage(directory: string): Promise<MachineUsage>
}

function realKernel(platform: LinuxNodePlatform): LinuxKernel {
  return {
    cgroups: openCgroups(platform.files, platform.log),
    isOnOverlayfs,
    facts: (directory) => machineFacts(platform, directory),
    usage: (directory) => machineUsage(platform, directory),
  }
}

export const logDirDefault = '/var/log'

/** @throws Error if a prerequisite is missing */
export async function createLinuxNodeHost(
  platform: LinuxNodePlatform,
  options: LinuxNodeHostOptions,
  kernel: LinuxKernel = realKernel(platform),
): Promise<NodeHost<OciRuntime>> {
  const { clock, files, processes, log, network } = platform
  const { rootDir, logDir = logDirDefault, imagesDir = `${rootDir}/images`, environment = {} } = options
  checkPrograms(files, environment)
  files.makeDirectory(rootDir, { mode: 0o711 })
  if (kernel.isOnOverlayfs(rootDir))
    throw new Error(
      `cannot run containers from ${rootDir}: it is on overlayfs, which cannot be nested; use a directory on a volume (docker run -v)`,
    )
  const facts = await kernel.facts(rootDir)
  const runtime = await openLinuxRuntime({
    clock,
    processes,
    files,
    log,
    cgroups: kernel.cgroups,
    rootDir,
    logDir,
    runtimes: runtimesOf(options),
    cgroupRoot: options.cgroupRoot,
    architecture: facts.architecture,
  })
  const images = openImageStore(platform, {
    directory: imagesDir,
    architecture: facts.architecture,
    registryMirrors: options.registryMirrors,
    certificateAuthority: options.registryCa,
    environment: options.environment,
    hostGateway: options.hostGateway,
    hostLoopback: options.hostLoopback,
    loginFiles: [`${rootDir}/config.json`, `${imagesDir}/config.json`],
  })
  await images.removeLeftovers()
  const machine = linuxMachineOf(platform, options, facts)
  return {
    runtime,
    pullRecords: new PullRecords(platform, `${imagesDir}/pulled-with`),
    images,
    network: createCniNetwork({
      clock,
      files,
      processes,
      network,
      rootDir,
      pluginDirs: options.cniBinDirs ?? cniDirectories(files, environment),
      programDirs: searchPath(environment),
      podCidr: options.podCidr,
      bridge: options.bridge ?? 'cni0',
      mtu: await uplinkMtu(processes),
      connectInside,
    }),
    resolveCdi: (grant) => resolveGrant(files, machine.volumes, grant),
    ...machine,
    usage: () => kernel.usage(rootDir),
    podsUsage:
      options.localNodeId && kernel.cgroups.has('memory')
        ? () => kernel.cgroups.usage(options.cgroupRoot) ?? {}
        : undefined,
  }
}

/**
 * Resolves CDI device names. A driver that runs in a pod writes its files through hostPath volumes, so their
 * paths are mapped to the node's own directories.
 */
function resolveGrant(files: Files, volumes: NodeHost['volumes'], grant: DeviceGrant): DeviceGrant {
  const locate = (path: string) => volumes.viewOf(path).source
  const resolved = resolveCdi(files, grant, ['/etc/cdi', locate('/var/run/cdi')])
  const mounts = (resolved.mounts ?? []).map((mount) => ({
    ...mount,
    hostPath: locate(mount.hostPath ?? ''),
  }))
  return { ...resolved, mounts }
}

/**
 * Returns the MTU of the node's default route. Pods must use it too, or their first large datagram to each
 * address would be lost.
 */
async function uplinkMtu(processes: LinuxNodePlatform['processes']): Promise<number | undefined> {
  const ip = async (...args: readonly string[]) =>
    (await processes.run({ command: 'ip', args, timeoutMs: 60_000, allowFailure: true })).stdout
  const device = / dev (\S+)/.exec(await ip('-4', 'route', 'show', 'default'))?.[1]
  return Number(device && / mtu (\d+)/.exec(await ip('link', 'show', 'dev', device))?.[1]) || undefined
}

/** The parts of a Linux machine that are the same with every runtime. */
export function linuxMachineOf(
  platform: LinuxNodePlatform,
  options: Pick<LinuxNodeHostOptions, 'rootDir' | 'logDir' | 'dnsRelay' | 'createsDisks' | 'localNodeId'>,
  hostFacts: MachineFacts,
): Omit<NodeHost, 'runtime' | 'images' | 'network'> {
  const { clock, files, processes } = platform
  const { rootDir, logDir = logDirDefault, localNodeId: nodeId } = options
  const facts = nodeId ? ownFacts(platform, { nodeId, rootDir }, hostFacts) : hostFacts
  const ownState = nodeId ? { rootDir, bootId: facts.bootId } : undefined
  const views = logViews({ rootDir, logDir })
  return {
    volumes: new LinuxVolumeHost({ clock, files, processes, rootDir, views, ownState }),
    storage: new LinuxStorageHost({ files, processes, rootDir, createsDisks: options.createsDisks }),
    csi: new LinuxCsiHost({ files, processes, rootDir }),
    checkpoints: createFileCheckpoints(platform, `${rootDir}/checkpoints`),
    isPodHeld: ({ metadata }) => readHeldPods(files, rootDir).includes(metadata.uid),
    facts: async () => facts,
    usage: () => machineUsage(platform, rootDir),
    resolvConf: () => resolverText(files, options.dnsRelay),
    hosts: () => (files.exists('/etc/hosts') ? files.readText('/etc/hosts') : ''),
  }
}

/**
 * The default runtime is also a handler under its own name. Each other handler has its own state directory.
 */
function runtimesOf(options: LinuxNodeHostOptions): RuntimePrograms {
  const { runtimeRoot = '/run/runc', runtimeHandlers = {} } = options
  const defaultRuntime = { program: 'runc', root: runtimeRoot }
  const others = Object.entries(runtimeHandlers).map(([handler, program]) => {
    const root = `${runtimeRoot.slice(0, runtimeRoot.lastIndexOf('/'))}/skedia-${handler}`
    return [handler, { program, root }] as const
  })
  return { runc: defaultRuntime, ...Object.fromEntries(others), '': defaultRuntime }
}

/** @throws Error that names every missing program and its package */
function checkPrograms(files: Files, env: Readonly<Record<string, string | undefined>>): void {
  const missing = hostPrograms.filter(({ name, need }) => need === 'kubelet' && !hasProgram(files, env, name))
  if (missing.length === 0) return
  const names = missing.map(({ name }) => name).join(', ')
  const fix = installCommand(files, env, missing) ?? 'add them to the PATH'
  throw new Error(`cannot run containers on this machine: ${names} missing; ${fix}, or use the fake runtime`)
}

/** Stores one file per pod, replaced atomically. */
export function createFileCheckpoints(
  { disk, files }: Pick<Platform, 'disk' | 'files'>,
  directory: string,
): PodCheckpoints {
  files.makeDirectory(directory, { mode: 0o700 })
  const saved = new Map<string, string>()
  const markerOf = (uid: string): string => `${directory}/${uid}.json.evicted`
  const uids = (): readonly string[] => [
    ...new Set(
      files
        .list(directory)
        .map((name) => /^(.+?)\.json/.exec(name)?.[1])
        .filter(isDefined),
    ),
  ]
  return {
    list: async () => uids().filter(isPodUid),
    load: async () =>
      uids()
        .map((uid) => {
          const pod =
            readState<KubeletPod>(files, `${directory}/${uid}.json`) ??
            readState<KubeletPod>(files, markerOf(uid))
          return pod?.metadata?.uid === uid ? pod : undefined
        })
        .filter(isDefined),
    // The checkpoint is renamed to the marker, because a rename needs no free block and no inode.
    markEvicted: async (uid) => {
      if (files.exists(`${directory}/${uid}.json`)) files.rename(`${directory}/${uid}.json`, markerOf(uid))
      else files.write(markerOf(uid), '', { mode: 0o600, append: true })
      disk.syncDirectory(directory)
    },
    isEvicted: (uid) => files.exists(markerOf(uid)),
    save: async (pod) => {
      const uid = pod.metadata.uid
      const text = stringifyJson(pod)
      if (saved.get(uid) === text) return
      files.write(`${directory}/${uid}.json`, text, { mode: 0o600 })
      saved.set(uid, text)
    },
    remove: async (podUid) => {
      saved.delete(podUid)
      // A crash can leave a temporary file beside the checkpoint.
      for (const name of files.list(directory))
        if (name.startsWith(`${podUid}.json`)) files.remove(`${directory}/${name}`)
    },
  }
}
