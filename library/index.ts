/** The package's front door: `import { startCluster } from 'skedia'`. */
export type { Resource } from '../api/kind.ts'
export { ApiError } from '../api/meta/status.ts'
export type * as Kubernetes from '../api/types.ts'
export type { ApiClient, ApiObject, ResourceClient, WatchEvent, WatchStream } from '../client/api-client.ts'
export { version } from '../platform/version.ts'
export * as resources from './resources.ts'
export { startCluster } from './start-cluster.ts'
export type { Cluster, ClusterOptions, Faults, Manifest, ProcessState, WaitOptions } from './types.ts'
