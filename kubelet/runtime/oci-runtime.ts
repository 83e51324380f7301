/**
 * The container runtime interface. Containers outlive the kubelet. Implemented by `runtime/oci` (runc or crun
 * under a shim), `runtime/cri` (containerd or CRI-O) and `runtime/fake` (in memory).
 *
 * Guarantees:
 * - `create` fails for an existing id, so a container is never started twice.
 * - Subscribers are notified of an exit promptly, and the exit code survives kubelet restarts.
 * - `list` includes containers created by earlier kubelets.
 *
 * Source: OCI runtime-spec "Runtime and Lifecycle"; CRI's container states.
 */
import type { EnvVariable } from '../containers/environment.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { PressureStalls } from '../stats/pressure.ts'
import type { WantedStreams } from '../streaming/command-streams.ts'
import type { OpenLog } from './log-files.ts'

/** Ephemeral containers are added to a running pod (`kubectl debug`) and never restart. */
export type ContainerKind = 'init' | 'main' | 'ephemeral'

/** Kubernetes metadata that is stored with a container, so that a restarted kubelet can adopt it. */
export interface ContainerOwner {
  readonly podUid: string
  readonly podNamespace: string
  readonly podName: string
  readonly containerName: string
  readonly kind: ContainerKind
  /** Starts at 0 and increases with each restart. Reported as `restartCount`. */
  readonly attempt: number
  /** The sandbox that the container was created in. Init containers run again in a new sandbox. */
  readonly sandboxId: string
  /** A hash of the spec fields whose change requires a restart. */
  readonly specHash: string
  /** The image name from the pod spec. `imageId` is the digest of the image config. */
  readonly image: string
  readonly imageId: string
  /** `registry/repository@sha256:…`, if the image was pulled. Reported as `imageID`. */
  readonly imageRef?: string
  /** The runtime's name for the image, which is reported as `image`. Earlier releases did not store it. */
  readonly imageName?: string
  /** The requests and limits in effect. Changed by `update`. */
  readonly resources?: ResourceTexts
  /** The pod-level limits when the container was created. Earlier releases did not store them. */
  readonly podLimits?: ResourceTexts['limits']
}

export interface ResourceTexts {
  readonly limits?: Readonly<Record<string, string | number>> | undefined
  readonly requests?: Readonly<Record<string, string | number>> | undefined
}

export interface ContainerMount {
  /** Additional flags of a bind mount, such as `nodev`. */
  readonly flags?: readonly string[]
  readonly destination: string
  /** The host path. Ignored for tmpfs. */
  readonly source: string
  readonly type: 'bind' | 'tmpfs'
  readonly isReadOnly: boolean
  /** Mounts below it are read-only too. */
  readonly isRecursiveReadOnly?: boolean
  /** Kubernetes' mountPropagation. */
  readonly propagation?: 'private' | 'rslave' | 'rshared'
}

/** A cgroup's weight and limits in kernel units. Undefined means unlimited. */
export interface GroupResources {
  readonly cpuShares: number
  readonly cpuQuotaUs?: number
  readonly cpuPeriodUs: number
  readonly memoryLimitBytes?: number
  readonly pidsLimit?: number
}

export interface ContainerResources extends GroupResources {
  readonly oomScoreAdj: number
}

export interface HugePageLimit {
  /** As the hugetlb controller names it: `2MB`. */
  readonly pageSize: string
  /** Bytes. */
  readonly limit: number
}

/** A host device that is exposed to a container. */
export interface ContainerDevice {
  /** A device, a link to one, or a directory of them below /dev. */
  readonly hostPath: string
  readonly containerPath: string
  /** Any combination of `r`, `w` and `m` (mknod). */
  readonly permissions: string
}

export interface ContainerSecurity {
  readonly isPrivileged: boolean
  readonly addedCapabilities: readonly string[]
  readonly droppedCapabilities: readonly string[]
  readonly allowsPrivilegeEscalation: boolean
  readonly hasReadOnlyRoot: boolean
  /** True leaves /proc unmasked. */
  readonly isProcUnmasked: boolean
  /** `file` names a Localhost profile. */
  readonly seccomp: 'runtime-default' | 'unconfined' | { readonly file: string }
  /** `profile` must already be loaded on the node. Undefined selects the runtime's default, if any. */
  readonly appArmor: 'unconfined' | 'runtime-default' | { readonly profile: string } | undefined
  readonly sysctls: Readonly<Record<string, string>>
}

/** The input for creating a container, with all Kubernetes references resolved. */
export interface ContainerSpec {
  readonly id: string
  readonly owner: ContainerOwner
  /** Unpacked layers, lowest first. */
  readonly layers: readonly string[]
  readonly arguments: readonly string[]
  readonly environment: readonly EnvVariable[]
  readonly workingDirectory: string
  /** A uid, or a name that is looked up in the image. Empty is root. */
  readonly user: string
  readonly group?: number
  readonly supplementalGroups: readonly number[]
  /** `supplementalGroupsPolicy: Strict`: ignore memberships in the image's /etc/group. */
  readonly hasStrictGroups: boolean
  readonly hostname: string
  readonly namespaces: SandboxNamespaces
  /** The PID namespace to join: the pod's, or that of a running container. */
  readonly sharesPidsWith: 'pod' | { readonly containerId: string } | undefined
  readonly mounts: readonly ContainerMount[]
  readonly devices: readonly ContainerDevice[]
  /** Container Device Interface names, resolved by the runtime. */
  readonly cdiDevices: readonly string[]
  /** For the runtime and its hooks. */
  readonly annotations: Readonly<Record<string, string>>
  readonly hugePageLimits: readonly HugePageLimit[]
  /** The image's VOLUME paths. Each gets a writable directory, initialized from the image. */
  readonly imageVolumes: readonly string[]
  readonly resources: ContainerResources
  readonly security: ContainerSecurity
  /** Relative to the node's cgroup: `kubepods/burstable/pod<uid>`. */
  readonly cgroupParent: string
  /** The container's standard input stays open for `attach`. */
  readonly hasStdin: boolean
  /** Stdin is closed when the first attached client disconnects. */
  readonly isStdinOnce: boolean
  readonly hasTty: boolean
  /** From the pod spec or the image. Defaults to SIGTERM. */
  readonly stopSignal?: string | undefined
  readonly terminationMessagePath: string
  readonly fallsBackToLogs: boolean
}

/** Namespaces shared by a pod's containers. Without `networkPath`, they use the host network. */
export interface SandboxNamespaces {
  readonly networkPath?: string
  readonly ipcPath?: string
  /** If undefined, each container has its own PID namespace. */
  readonly pidPath?: string
  /** Set for a pod with `hostUsers: false`. It owns the other namespaces. */
  readonly user?: PodUserNamespace | undefined
  readonly usesHostIpc: boolean
  readonly usesHostPid: boolean
  /** The RuntimeClass handler. Empty selects the default runtime. */
  readonly runtimeHandler: string
}

export interface PodUserNamespace {
  readonly path: string
  /** The host's user and group ID for the pod's root. */
  readonly hostId: number
}

export interface ResolvedUser {
  readonly uid: number
  readonly gid: number
  readonly additionalGids: readonly number[]
}

export interface ContainerRecord extends ContainerOwner {
  /** The identity of the container's first process, if the runtime reports it. */
  readonly user?: ResolvedUser | undefined
  readonly id: string
  /** The id assigned by a CRI runtime: `containerd://…`. */
  readonly runtimeId?: string
  readonly state: 'created' | 'running' | 'exited'
  /** All times are wall clock milliseconds. */
  readonly createdAtMs: number
  readonly startedAtMs?: number
  readonly finishedAtMs?: number
  /** 128 plus the signal number if the process was killed. */
  readonly exitCode?: number
  readonly wasOomKilled?: boolean
  readonly terminationMessage?: string
  /** The exit code was lost because the machine rebooted or the shim was killed. */
  readonly isExitUnknown?: boolean
  /** The container failed to start; `terminationMessage` has the cause. */
  readonly hasNotStarted?: boolean
  /** A simulated container that is scripted not to be ready, whatever its probes report. */
  readonly isUnready?: boolean
  /** A simulated container's limit for the `initialDelaySeconds` of its probes. */
  readonly probeDelayMsMax?: number
}

export const execOutputMax = 10 * 1024

export interface ExecResult {
  readonly exitCode: number
  /** Combined stdout and stderr, truncated to `execOutputMax`. */
  readonly output: string
}

/** A streaming exec in a container. */
export interface ExecSession {
  /** Undefined at the end of both output streams. One read at a time. */
  read(): Promise<{ readonly stream: 'stdout' | 'stderr'; readonly bytes: Uint8Array } | undefined>
  write(bytes: Uint8Array): Promise<void>
  endInput(): void
  resize(size: { readonly width: number; readonly height: number }): void
  /** Waits for the command to exit. @throws RuntimeError if it could not be started */
  exitCode(): Promise<number>
  /** The command gets SIGHUP, as when a terminal closes. */
  close(): void
}

/** A runtime operation failed. The message is suitable for an event. */
export class RuntimeError extends Error {
  readonly code: string
  constructor(
    code: 'E_RUNTIME_CREATE' | 'E_RUNTIME_UPDATE' | 'E_RUNTIME_START' | 'E_NO_CONTAINER' | 'E_RUNTIME_EXEC',
    message: string,
  ) {
    super(message)
    this.name = 'RuntimeError'
    this.code = code
  }
}

export interface ContainerStats {
  readonly memoryBytes: number
  /** Memory usage minus the inactive page cache. */
  readonly workingSetBytes: number
  readonly cpuNanoseconds: number
  readonly processes: number
  // The following are absent when the runtime does not report them.
  readonly rssBytes?: number | undefined
  readonly cacheBytes?: number
  readonly swapBytes?: number
  /** How many of its processes the kernel has killed for lack of memory. */
  readonly oomKills?: number
  readonly pageFaults?: number | undefined
  readonly majorPageFaults?: number | undefined
  readonly cfs?: Readonly<Record<'periods' | 'throttledPeriods' | 'throttledNanoseconds', number>>
  readonly blockDevices?: readonly BlockDeviceStats[]
  readonly pressure?: PressureStalls | undefined
  /** The interfaces of the pod's network namespace. */
  readonly interfaces?: readonly InterfaceStats[]
}

export interface BlockDeviceStats {
  /** `/dev/sda`, or `major:minor` if the name is unknown. */
  readonly device: string
  readonly reads: number
  readonly writes: number
  readonly readBytes: number
  readonly writeBytes: number
}

export interface InterfaceStats {
  readonly name: string
  readonly receive: Readonly<Record<'bytes' | 'packets' | 'errors' | 'dropped', number>>
  readonly transmit: InterfaceStats['receive']
}

export interface RuntimeInfo {
  /** `runc` */
  readonly name: string
  /** As nodeInfo shows it: `runc://1.1.5`. */
  readonly version: string
  /** Supported RuntimeClass handlers; `''` is the default. Empty if the runtime does not report them. */
  readonly handlers: readonly string[]
  /** False if containers are simulated, which events and node conditions then mention. */
  readonly isReal: boolean
  readonly features?: readonly RuntimeFeature[]
}

type RuntimeFeature = 'userNamespaces' | 'supplementalGroupsPolicy' | 'recursiveReadOnlyMounts'

/** A simulated runtime has nothing to isolate, so it accepts every feature. */
export function hasFeature(runtime: RuntimeInfo, feature: RuntimeFeature): boolean {
  return !runtime.isReal || runtime.features?.includes(feature) === true
}

interface ContainerRuntime {
  info(): Promise<RuntimeInfo>
  /** Receives the current pod before each sync. The fake runtime reads its script from the annotations. */
  observePod?(pod: KubeletPod): void
  /**
   * Prepares the container without starting it. Returns warnings about settings that the node cannot honor.
   * @throws RuntimeError, after cleaning up
   */
  create(spec: ContainerSpec): Promise<readonly string[]>
  /** @throws RuntimeError; the container is then recorded as exited with code 128 */
  start(id: string): Promise<ContainerRecord>
  /** Resizes a running container. @throws RuntimeError if the kernel rejects the new limits */
  update(id: string, resources: ContainerResources, texts: ResourceTexts): Promise<void>
  state(id: string): Promise<ContainerRecord | undefined>
  /** All containers, or those of one pod. */
  list(podUid?: string): Promise<readonly ContainerRecord[]>
  /** Signals the container's init process. Returns false if it has exited. */
  kill(id: string, signal: string): Promise<boolean>
  /** Deletes an exited container and its log. Idempotent. */
  remove(id: string): Promise<void>
  /** Creates or updates a pod or QoS cgroup. `path` is relative to the node's cgroup. */
  setGroup(path: string, resources: GroupResources): Promise<void>
  /** Destroys the pod's shared PID namespace, killing its processes. Idempotent. */
  closePidNamespace(podUid: string): Promise<void>
  /** Deletes the pod's cgroup and log directory. Idempotent. */
  releasePod(podUid: string): Promise<void>
  /**
   * The uids of the pods that have logs on the node. After a power cut, a pod can have logs but no records.
   */
  listPods?(): readonly string[]
  /**
   * Runs a command in a container and waits for it. The command is killed on timeout or abort.
   * @throws RuntimeError
   */
  exec(
    id: string,
    command: readonly string[],
    limits: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<ExecResult>
  /** Opens the CRI-format log. With `onChange`, which is called when it grows, the log is followed. */
  openLog(id: string, onChange?: () => void): OpenLog
  /** The container's resource usage, if available. */
  usage(id: string): Promise<ContainerStats | undefined>
  /** The paths that count as the container's ephemeral storage: its writable layer and its logs. */
  writablePaths(id: string): readonly string[]
  /** The size of the writable layer, for runtimes that measure it and omit it from `writablePaths`. */
  layerBytes?(id: string): Promise<number>
  /** Reports container state changes by pod. `undefined` means that events may have been missed: relist. */
  subscribe(onChange: (podUid: string | undefined) => void): { close(): void }
  /** Stops watching. Containers keep running. */
  close(): Promise<void>
}

/** A runtime for which the kubelet itself serves exec and attach. */
export interface OciRuntime extends ContainerRuntime {
  /** @throws RuntimeError */
  openExec(
    id: string,
    options: { readonly command: readonly string[]; readonly hasTty: boolean; readonly hasStdin: boolean },
  ): Promise<ExecSession>
  /** Writes to the standard input of a container made with `hasStdin`. @throws RuntimeError */
  writeInput(id: string, bytes: Uint8Array): Promise<void>
  /** Closes the container's stdin once buffered input has been delivered. */
  closeInput(id: string): Promise<void>
  /** Sets the size of the terminal of a container made with `hasTty`. */
  resize(id: string, size: { readonly width: number; readonly height: number }): Promise<void>
}

export type StreamRequest =
  | {
      readonly kind: 'exec'
      readonly id: string
      readonly command: readonly string[]
      readonly streams: WantedStreams
    }
  | { readonly kind: 'attach'; readonly id: string; readonly streams: WantedStreams }
  | { readonly kind: 'port-forward'; readonly sandboxId: string; readonly ports: readonly number[] }

/** A runtime with its own streaming server, to which the kubelet proxies exec, attach and port-forward. */
export interface RemoteRuntime extends ContainerRuntime {
  /** Returns a single-use URL for the request. */
  streamUrl(request: StreamRequest): Promise<string>
}
