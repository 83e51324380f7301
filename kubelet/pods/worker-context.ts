/** The dependencies that all pod workers share. */
import type { Features } from '../../lib/api/features.ts'
import type { Service } from '../../lib/api/persisted.ts'
import type { NetworkPolicy, PodStatus } from '../../lib/api/types.ts'
import type { ComponentClient, EventRecorder, SharedInformer } from '../../lib/client/index.ts'
import type { Address } from '../../lib/platform/network.ts'
import type { Cleanups } from '../state/cleanups.ts'
import type { ClaimedDevices } from '../devices/claimed-devices.ts'
import type { PodFacts } from '../containers/environment.ts'
import type { KubeletConfig } from '../kubelet-config.ts'
import type { NodeHost } from '../host/node-host.ts'
import type { KubeletPod } from './pod.ts'
import type { KubeletMetrics } from '../stats/kubelet-metrics.ts'
import type { ConfigMapReader } from '../volumes/config-map-reader.ts'
import type { NodeStorage } from '../volumes/node-storage.ts'
import type { DeviceManager } from '../devices/device-manager.ts'
import type { HugePagePool } from './huge-pages.ts'
import type { PodSandbox } from '../network/pod-network.ts'
import type { KubeletPlatform } from '../platform.ts'

export interface NodePolicies {
  readonly informer: SharedInformer<NetworkPolicy>
  /** Where the node's proxy reports the policies that it enforces. */
  readonly proxy: Address
}

export interface WorkerContext {
  readonly platform: KubeletPlatform
  readonly config: KubeletConfig
  readonly features: Features
  readonly host: NodeHost
  readonly client: ComponentClient
  readonly readConfigMap: ConfigMapReader
  /** Mounts persistent and CSI volumes. */
  readonly storage: NodeStorage
  /** Undefined where containers are simulated. */
  readonly devices: DeviceManager | undefined
  readonly claims: ClaimedDevices
  readonly cleanups: Cleanups
  readonly metrics: KubeletMetrics
  readonly events: EventRecorder
  /** If true, the Started event says that the container is simulated. */
  readonly isSimulated: boolean
  readonly nodeMemoryBytes: number
  readonly hugePages: readonly HugePagePool[]
  readonly hasAppArmor: boolean
  readonly hasRecursiveReadOnly: boolean
  /** False until the first pod list has arrived, so that nothing is started from a stale checkpoint. */
  readonly mayStart: () => boolean
  readonly services: () => readonly Service[]
  /** Undefined if pods do not wait for their NetworkPolicies. */
  readonly networkPolicies: NodePolicies | undefined
  readonly facts: (sandbox: PodSandbox | undefined) => PodFacts
  /** Queues a status update. `isFinished` means that the pod has fully terminated and may be deleted. */
  readonly report: (pod: KubeletPod, status: PodStatus, isFinished: boolean) => void
}
