/**
 * The runtime as the kubelet sees it: OCI's verbs over containers that outlive the kubelet. Bodies:
 * `runtime/oci` (runc or crun below a shim), `runtime/cri` (containerd or another daemon), `runtime/fake` (in
 * memory).
 *
 * What is promised: `create` of an id that exists fails, so a container is never started twice; a
 * container that exits is announced to subscribers at once, and its exit code is known after any number
 * of kubelet restarts; `list` gives everything that exists, whoever made it.
 *
 * Source: OCI runtime-spec "Runtime and Lifecycle"; CRI's container states.
 */
import type { Pod } from '../../api/types.ts'
import type { EnvVariable } from '../environment.ts'
import type { WantedStreams } from '../streaming/command-streams.ts'

/** Ephemeral ones come to a pod that runs (`kubectl debug`) and run once. */
export type ContainerKind = 'init' | 'main' | 'ephemeral'

/** Whose container it is. Kept beside the container, so that a restarted kubelet knows it again. */
export interface ContainerOwner {
  readonly podUid: string
  readonly podNamespace: string
  readonly podName: string
  readonly containerName: string
  readonly kind: ContainerKind
  /** 0 for the first, one more with every restart: the status' restartCount. */
  readonly attempt: number
  /** The sandbox below which it was made: init containers run again in a new sandbox. */
  readonly sandboxId: string
  /** Changes when the container's spec changes so that it must be restarted. */
  readonly specHash: string
  /** The image as the pod names it, and the digest of its configuration. */
  readonly image: string
  readonly imageId: string
  /** `registry/repository@sha256:…` where it came from a registry, as the status shows it. */
  readonly imageRef?: string
  /** What it may use, in Kubernetes' words; changes with `update`. */
  readonly resources?: ResourceTexts
}

export interface ResourceTexts {
  readonly limits?: Readonly<Record<string, string | number>> | undefined
  readonly requests?: Readonly<Record<string, string | number>> | undefined
}

export interface ContainerMount {
  readonly destination: string
  /** Host path; for tmpfs unused. */
  readonly source: string
  readonly type: 'bind' | 'tmpfs'
  readonly isReadOnly: boolean
  /** Kubernetes' mountPropagation. */
  readonly propagation?: 'private' | 'rslave' | 'rshared'
}

/** Weight and limits of a control group, as the kernel counts them. Undefined: no limit. */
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

/** A device of the machine in a container. */
export interface ContainerDevice {
  /** A device, a link to one, or a directory of them below /dev. */
  readonly hostPath: string
  readonly containerPath: string
  /** Of `r`, `w` and `m` (mknod). */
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
  /** The runtime's list of system calls that are refused, a profile of the node by its name, or none. */
  readonly seccomp: 'runtime-default' | 'unconfined' | { readonly file: string }
  /** `profile`: one that the node's AppArmor has loaded. Undefined: the runtime's, if it has one. */
  readonly appArmor: 'unconfined' | 'runtime-default' | { readonly profile: string } | undefined
  readonly sysctls: Readonly<Record<string, string>>
}

/** Everything that a runtime needs to make one container; nothing in it is Kubernetes' own. */
export interface ContainerSpec {
  readonly id: string
  readonly owner: ContainerOwner
  /** Unpacked layers, lowest first. */
  readonly layers: readonly string[]
  readonly arguments: readonly string[]
  readonly environment: readonly EnvVariable[]
  readonly workingDirectory: string
  /** `user`, `uid`, `user:group`, `uid:gid` as images write it; names are looked up in the image. */
  readonly user: string
  readonly group?: number
  readonly supplementalGroups: readonly number[]
  /** The groups that the image gives its user are left out. */
  readonly hasStrictGroups: boolean
  readonly hostname: string
  readonly namespaces: SandboxNamespaces
  /** Whose processes it sees beside its own: all of the pod, or those of one running container. */
  readonly sharesPidsWith: 'pod' | { readonly containerId: string } | undefined
  readonly mounts: readonly ContainerMount[]
  readonly devices: readonly ContainerDevice[]
  /** Names by the Container Device Interface, which the runtime looks up. */
  readonly cdiDevices: readonly string[]
  /** For the runtime and its hooks. */
  readonly annotations: Readonly<Record<string, string>>
  readonly hugePageLimits: readonly HugePageLimit[]
  /** Directories of the image that get a place of their own, writable, with what the image has there. */
  readonly imageVolumes: readonly string[]
  readonly resources: ContainerResources
  readonly security: ContainerSecurity
  /** Below the node's own: `kubepods/burstable/pod<uid>`. */
  readonly cgroupParent: string
  /** The container's standard input stays open for `attach`. */
  readonly hasStdin: boolean
  /** It is closed when the first client has gone. */
  readonly isStdinOnce: boolean
  /** A terminal instead of three streams. */
  readonly hasTty: boolean
  /** As the pod or the image names it; default SIGTERM. */
  readonly stopSignal?: string | undefined
  /** Where in the container it may leave a last word. */
  readonly terminationMessagePath: string
  readonly fallsBackToLogs: boolean
}

/** Namespaces shared by a pod's containers. Undefined network: the node's own. */
export interface SandboxNamespaces {
  readonly networkPath?: string
  readonly ipcPath?: string
  /** Undefined: one of the container's own. */
  readonly pidPath?: string
  readonly usesHostIpc: boolean
  readonly usesHostPid: boolean
  /** Which of the node's runtimes makes the pod's containers (RuntimeClass); empty: the usual one. */
  readonly runtimeHandler: string
}

export interface ContainerRecord extends ContainerOwner {
  readonly id: string
  /** `containerd://…`, where the runtime has an id of its own for it. */
  readonly runtimeId?: string
  readonly state: 'created' | 'running' | 'exited'
  /** All times are wall clock milliseconds. */
  readonly createdAtMs: number
  readonly startedAtMs?: number
  readonly finishedAtMs?: number
  /** 128 + signal for a killed process, as shells have it. */
  readonly exitCode?: number
  readonly wasOomKilled?: boolean
  readonly terminationMessage?: string
  /** The exit code could not be known (machine restarted, shim killed). */
  readonly isExitUnknown?: boolean
  /** Its first process could not be started; `terminationMessage` says why. */
  readonly hasNotStarted?: boolean
  /** A simulated container that is scripted not to be ready, whatever its probes report. */
  readonly isUnready?: boolean
}

export const execOutputMax = 10 * 1024

export interface ExecResult {
  readonly exitCode: number
  /** Standard output and error together, cut at `execOutputMax`. */
  readonly output: string
}

/** A process inside a container with its three streams. */
export interface ExecSession {
  /** Undefined at the end of both output streams. One read at a time. */
  read(): Promise<{ readonly stream: 'stdout' | 'stderr'; readonly bytes: Uint8Array } | undefined>
  write(bytes: Uint8Array): Promise<void>
  endInput(): void
  resize(size: { readonly width: number; readonly height: number }): void
  readonly exited: Promise<number>
  /** Ends it by SIGKILL. */
  close(): void
}

/** A verb failed. `message` is what the runtime said, fit for an event. */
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
  /** Without cached files that nobody has read for a while. */
  readonly workingSetBytes: number
  readonly cpuNanoseconds: number
  readonly processes: number
  // The following are absent when the runtime does not report them.
  readonly rssBytes?: number | undefined
  readonly cacheBytes?: number
  readonly swapBytes?: number
  readonly pageFaults?: number | undefined
  readonly majorPageFaults?: number | undefined
  readonly cfs?: Readonly<Record<'periods' | 'throttledPeriods' | 'throttledNanoseconds', number>>
  readonly blockDevices?: readonly BlockDeviceStats[]
  /** The interfaces of the pod's network namespace. */
  readonly interfaces?: readonly InterfaceStats[]
}

export interface BlockDeviceStats {
  /** `major:minor` */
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
  /** Names that a RuntimeClass may give; '' is the usual one. Empty: the runtime does not tell. */
  readonly handlers: readonly string[]
  /** False where containers are simulated: events and node conditions then say so. */
  readonly isReal: boolean
}

interface ContainerRuntime {
  info(): Promise<RuntimeInfo>
  /** Receives the current pod before each sync. The fake runtime reads its script from the annotations. */
  observePod?(pod: Pod): void
  /**
   * Makes the container's root file system and all that its first process will see. Gives what the node
   * cannot do as it was asked, in sentences for events. @throws RuntimeError; nothing is left then
   */
  create(spec: ContainerSpec): Promise<readonly string[]>
  /** Runs its first process. @throws RuntimeError; the record then says that it has ended with 128 */
  start(id: string): Promise<ContainerRecord>
  /** Changes what a running container may use. @throws RuntimeError when the kernel refuses */
  update(id: string, resources: ContainerResources, texts: ResourceTexts): Promise<void>
  state(id: string): Promise<ContainerRecord | undefined>
  /** All containers, or those of one pod. */
  list(podUid?: string): Promise<readonly ContainerRecord[]>
  /** Sends a signal to the container's first process; false when it has ended. */
  kill(id: string, signal: string): Promise<boolean>
  /** Frees all that belongs to an ended container, its log too. Nothing happens when there is none. */
  remove(id: string): Promise<void>
  /** Makes a control group above containers, below the node's own, and sets its weight and limits. */
  setGroup(path: string, resources: GroupResources): Promise<void>
  /** Ends the PID namespace that a pod's containers shared, and whatever lives in it. Idempotent. */
  closePidNamespace(podUid: string): Promise<void>
  /** Frees what the pod's containers shared: its cgroup, its log directory. Idempotent. */
  releasePod(podUid: string): Promise<void>
  /**
   * Runs a command in a running container to its end; past its time or aborted, the command ends too.
   * @throws RuntimeError
   */
  exec(
    id: string,
    command: readonly string[],
    limits: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<ExecResult>
  /** The log in CRI's format, from a byte position; empty at its present end. */
  readLog(id: string, position: number, lengthMax: number): Uint8Array
  /** Its present length; shrinks when the log is rotated. */
  logLength(id: string): number
  /** Calls back after the log grew or the container ended. */
  watchLog(id: string, onChange: () => void): { close(): void }
  /** What the container has used, where known. */
  usage(id: string): Promise<ContainerStats | undefined>
  /** Where on the disk lies what it has written outside of volumes: its layer and its logs. */
  writablePaths(id: string): readonly string[]
  /** The size of its layer, where that is not among those paths because the runtime measures it. */
  layerBytes?(id: string): Promise<number>
  /**
   * Hears of every container that changes by itself. `undefined`: something may have been missed, list again.
   */
  subscribe(onChange: (podUid: string | undefined) => void): { close(): void }
  /** Releases watches; containers go on. */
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
  /** Ends the standard input of such a container, once what was written has been read. */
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

/** A runtime with a streaming server of its own, to which the kubelet passes its clients. */
export interface RemoteRuntime extends ContainerRuntime {
  /** Where one client may connect for this request. */
  streamUrl(request: StreamRequest): Promise<string>
}
