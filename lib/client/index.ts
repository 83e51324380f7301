/** The entry point of the API client. */
export {
  type AccountClients,
  type AccountClientsOptions,
  createAccountClients,
} from './account-clients.ts'
export {
  type ComponentClient,
  type ApiClientConfig,
  type ApiObject,
  type CallOptions,
  type ClientPlatform,
  type DeleteCallOptions,
  type GetOptions,
  type ListOptions,
  type ListResult,
  type PatchOptions,
  type RawRequest,
  type RawResponse,
  type ResourceClient,
  type SelectorOptions,
  type WatchEvent,
  type WatchOptions,
  type WatchStream,
  type WriteOptions,
} from './api-client.ts'
export { coalesceReads } from './coalesced-reads.ts'
export { createApiClient, type PooledApiClient } from './create-client.ts'
export { type ReviewAttributes, DelegatedAuth } from './delegated-auth.ts'
export {
  createEventRecorder,
  EventCorrelator,
  type EventRecorder,
  type EventSourceOptions,
  referenceTo,
} from './event-recorder.ts'
export {
  Cache,
  type CacheChange,
  type Informer,
  type InformerHandler,
  type IndexFunction,
  keyOf,
  objectKey,
  splitKey,
} from './informer.ts'
export {
  createInformers,
  type DiscoveredInformer,
  type Informers,
  type InformerScope,
  type Syncable,
} from './informers.ts'
export {
  formatKubeconfig,
  type FormatKubeconfigOptions,
  type KubeconfigContext,
  KubeconfigError,
  parseKubeconfig,
  type ParseKubeconfigOptions,
} from './kubeconfig.ts'
export {
  type LeaderElection,
  type LeaderElectionOptions,
  type LeaderElectionSettings,
  runLeaderElection,
} from './leadership/leader-election.ts'
export { type LeaderElectionTimings, leaderElectionTimings } from './leadership/lease-timing.ts'
export { NextTerm, runReplica } from './leadership/replica.ts'
export { fencedClient, type LeaderTerm } from './leadership/term.ts'
export { listAll, pageLimit } from './pages.ts'
export { type ReflectorTarget, runReflector } from './reflector.ts'
export type { SharedInformer, StallDegree } from './reflected-cache.ts'
export { type RateLimit, TokenBucket } from './token-bucket.ts'
export { WorkQueue, type WorkQueueOptions } from './work-queue.ts'
