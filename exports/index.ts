/** The package's entry point: `import { startCluster } from 'skedia'`. */
export type { Resource } from '../api/kind.ts'
export { ApiError } from '../api/meta/status.ts'
export type * as Kubernetes from '../api/types.ts'
export type { ApiObject, ResourceClient, WatchEvent, WatchStream } from '../client/api-client.ts'
export { type Informer, keyOf, splitKey } from '../client/informer.ts'
export type { WorkQueue } from '../client/work-queue.ts'
export { NetworkError } from '../platform/network.ts'
export { version } from '../platform/version.ts'
export { connectController } from '../library/clients/controller-context.ts'
export type * from '../library/clients/types.ts'
export { prepareControllerTest, testController } from '../harness/controller-test/index.ts'
export type * from '../harness/controller-test/types.ts'
export * as resources from '../library/resources.ts'
export { startCluster } from '../library/start-cluster.ts'
export type {
  Cluster,
  ClusterOptions,
  ClusterSnapshot,
  Faults,
  KubernetesVersion,
  Manifest,
  ProcessState,
  SnapshotSource,
  WaitOptions,
} from '../library/types.ts'
