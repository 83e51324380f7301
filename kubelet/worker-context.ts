/** What all pod workers of a kubelet share. */
import type { Pod, PodStatus, Service } from '../api/types.ts'
import type { ApiClient, EventRecorder } from '../client/index.ts'
import type { PodFacts } from './environment.ts'
import type { KubeletConfig } from './kubelet-config.ts'
import type { NodeHost } from './node-host.ts'
import type { ConfigMapReader } from './volumes/config-map-reader.ts'
import type { NodeStorage } from './volumes/node-storage.ts'
import type { DeviceManager } from './devices/device-manager.ts'
import type { HugePagePool } from './huge-pages.ts'
import type { Sandbox } from './network/pod-network.ts'
import type { KubeletPlatform } from './platform.ts'

export interface WorkerContext {
  readonly platform: KubeletPlatform
  readonly config: KubeletConfig
  readonly host: NodeHost
  readonly client: ApiClient
  readonly readConfigMap: ConfigMapReader
  /** Claims, and the drivers behind them. */
  readonly storage: NodeStorage
  /** Undefined where containers are simulated. */
  readonly devices: DeviceManager | undefined
  readonly events: EventRecorder
  /** Appended to a pod's first event where containers are simulated. */
  readonly isSimulated: boolean
  readonly nodeMemoryBytes: number
  readonly hugePages: readonly HugePagePool[]
  readonly hasAppArmor: boolean
  /** False until the API has been heard: what runs goes on, nothing is started from an old belief. */
  readonly mayStart: () => boolean
  readonly services: () => readonly Service[]
  readonly facts: (sandbox: Sandbox | undefined) => PodFacts
  /** Has a pod's status written; `isFinished`: nothing of it runs, it may be deleted for good. */
  readonly report: (pod: Pod, status: PodStatus, isFinished: boolean) => void
}
