/**
 * Everything that the kubelet needs from its machine. This state outlives the kubelet: a restarted kubelet
 * finds the same containers. Implemented by `createLinuxNodeHost`, `createCriNodeHost` and
 * `createFakeNodeHost`.
 */
import type { DeviceGrant } from '../devices/messages.ts'
import type { ImageService } from '../images/image-service.ts'
import type { PodNetwork } from '../network/pod-network.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { ContainerStats, OciRuntime, RemoteRuntime } from '../runtime/oci-runtime.ts'
import type { StorageHost } from '../volumes/storage-host.ts'
import type { CsiHost } from '../csi/csi-host.ts'
import type { VolumeHost } from '../volumes/volume-host.ts'
import type { HugePagePool } from '../pods/huge-pages.ts'
import type { PullRecords } from '../images/pull-records.ts'
import type { PressureStalls } from '../stats/pressure.ts'

/**
 * The last known pod specs, used when the kubelet starts while the apiserver is unreachable. They are not
 * synced: after a power cut no container runs, and the first pod list replaces them.
 */
export interface PodCheckpoints {
  /** The uids of all checkpoints, including damaged ones. */
  list(): Promise<readonly string[]>
  load(): Promise<readonly KubeletPod[]>
  save(pod: KubeletPod): Promise<void>
  /**
   * Records that the pod was evicted. This works on a full disk, where writing a checkpoint or the pod's
   * status may fail.
   */
  markEvicted(podUid: string): Promise<void>
  isEvicted(podUid: string): boolean
  remove(podUid: string): Promise<void>
}

/** The source of the Node's `capacity` and `nodeInfo`. */
export interface MachineFacts {
  readonly cpuMillis: number
  readonly memoryBytes: number
  readonly hugePages: readonly HugePagePool[]
  readonly ephemeralStorageBytes: number
  readonly architecture: string
  readonly operatingSystem: string
  readonly kernelVersion: string
  readonly osImage: string
  readonly machineId: string
  readonly bootId: string
  readonly systemUuid: string
  readonly hasAppArmor: boolean
}

/** Current usage, for node conditions and image garbage collection. */
export interface MachineUsage {
  readonly memoryAvailableBytes: number
  readonly rssBytes?: number
  readonly diskAvailableBytes: number
  readonly diskCapacityBytes: number
  /** Free and total inodes. */
  readonly filesAvailable: number
  readonly filesCapacity: number
  readonly processesAvailable: number
  readonly processesCapacity: number
  /** CPU time used by the whole machine since boot. */
  readonly cpuNanoseconds: number
  readonly pressure?: PressureStalls | undefined
}

export interface NodeHost<Runtime = OciRuntime | RemoteRuntime> {
  readonly runtime: Runtime
  readonly images: ImageService
  /** Absent if pulls are simulated. */
  readonly pullRecords?: PullRecords
  readonly network: PodNetwork
  readonly volumes: VolumeHost
  readonly storage: StorageHost
  /** Undefined if the host does not support CSI. */
  readonly csi: CsiHost | undefined
  readonly checkpoints: PodCheckpoints
  /** Replaces CDI device names with what they stand for. Absent if the runtime does that itself. */
  resolveCdi?(grant: DeviceGrant): DeviceGrant
  /** Whether an injected fault keeps the pod down or frozen. No container of such a pod may start. */
  isPodHeld(pod: KubeletPod): boolean
  facts(): Promise<MachineFacts>
  usage(): Promise<MachineUsage>
  /** The usage of all the node's pods. Absent unless the node shares its host, and has cgroups. */
  readonly podsUsage?: (() => Partial<ContainerStats>) | undefined
  /** The node's /etc/resolv.conf, for pods with dnsPolicy Default. */
  resolvConf(): string
  /** The node's /etc/hosts, for `hostNetwork` pods. */
  hosts(): string
}
