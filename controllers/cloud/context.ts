/** What the controller manager provides to a cloud controller while it is the leader. */
import type { Resource } from '../../lib/api/kind.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type {
  ApiClient,
  ApiObject,
  EventRecorder,
  Informer,
  InformerScope,
  WorkQueue,
} from '../../lib/client/index.ts'

export interface CloudContext {
  readonly client: ApiClient
  informer<T extends ApiObject>(resource: Resource<T>, scope?: InformerScope): Informer<Persisted<T>>
  recorder(component: string): EventRecorder
  /** A work queue whose workers start once the caches have synced. Failed keys are retried with backoff. */
  reconciler(
    name: string,
    reconciler: { readonly reconcile: (key: string, signal: AbortSignal) => Promise<void> },
  ): WorkQueue
  /** Calls `task` as soon as the caches have synced, and then every `periodMs`. */
  every(name: string, periodMs: number, task: (signal: AbortSignal) => Promise<void>): void
  /** Formatted as metav1.Time. */
  now(): string
}

/** Compatible with the controller manager's catalog. */
export interface CloudController {
  /** The upstream name, as used in `--controllers`. */
  readonly name: string
  readonly start: (context: CloudContext) => void
}
