/** The package's entry point: `import { startCluster } from 'skedia'`. */
export type { Resource } from '../../lib/api/kind.ts'
export { ApiError } from '../../lib/api/meta/status.ts'
export type * as Kubernetes from '../../lib/api/types.ts'
export type { ApiObject, ResourceClient, WatchEvent, WatchStream } from '../../lib/client/api-client.ts'
export { type Informer, keyOf, splitKey } from '../../lib/client/informer.ts'
export type { WorkQueue } from '../../lib/client/work-queue.ts'
export { NetworkError } from '../../lib/platform/network.ts'
export { version } from '../../lib/platform/version.ts'
export { attachCluster, type AttachOptions } from '../../cluster/library/attach-cluster.ts'
export { connectController } from '../../cluster/library/clients/controller-context.ts'
export type * from '../../cluster/library/clients/types.ts'
export { prepareControllerTest, testController } from '../../harness/controller-test/index.ts'
export type * from '../../harness/controller-test/types.ts'
export * as resources from '../../cluster/library/resources.ts'
export { startCluster } from '../../cluster/library/start-cluster.ts'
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
} from '../../cluster/library/types.ts'
