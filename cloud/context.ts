/** What a cloud controller is handed by the manager that runs it, while it leads. */
import type { Resource } from '../api/kind.ts'
import type { Persisted } from '../api/persisted.ts'
import type {
  ApiClient,
  ApiObject,
  EventRecorder,
  Informer,
  InformerScope,
  WorkQueue,
} from '../client/index.ts'

export interface CloudContext {
  readonly client: ApiClient
  informer<T extends ApiObject>(resource: Resource<T>, scope?: InformerScope): Informer<Persisted<T>>
  recorder(component: string): EventRecorder
  /** A queue whose workers begin once the caches are filled. A failed key comes again with back-off. */
  reconciler(
    name: string,
    reconciler: { readonly reconcile: (key: string, signal: AbortSignal) => Promise<void> },
  ): WorkQueue
  /** Calls `task` every `periodMs`, first at once, once the caches are filled. */
  every(name: string, periodMs: number, task: (signal: AbortSignal) => Promise<void>): void
  /** As metav1.Time. */
  now(): string
}

/** Fits the controller manager's catalogue. */
export interface CloudController {
  /** Upstream's name, as `--controllers` takes it. */
  readonly name: string
  readonly start: (context: CloudContext) => void
}
