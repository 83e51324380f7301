/** What each isolation implements. `cluster.ts` builds the public API on top of it. */
import type { ApiClient, ClientPlatform } from '../client/index.ts'
import type { Clock } from '../platform/clock.ts'
import type { HttpClient, HttpClientResponse } from '../platform/network.ts'
import type { StoreClient } from '../store/client/store-client.ts'
import type { ProcessState } from './types.ts'

export type ProcessAction = 'kill' | 'start' | 'pause' | 'resume'

/** `url` is a path and query. Without `isAdmin`, the request is authenticated by its own headers. */
export type ApiCall = Parameters<HttpClient['request']>[0] & { readonly isAdmin: boolean }
export type Send = (call: ApiCall) => Promise<HttpClientResponse>

export interface Gateway {
  readonly kubeconfig: string
  kubeconfigPath(): string
  close(): Promise<void>
}

export interface Backend {
  /** For background work. In `sim`, neither these nor `send` and `store` make time pass. */
  readonly platform: ClientPlatform
  readonly send: Send
  store(): StoreClient
  /** Makes time pass until `call` settles, and rejects if the cluster stops first. */
  track<T>(call: Promise<T>): Promise<T>
  /** Applies `track` to every call of a client that is handed to the test. */
  adopt(client: ApiClient): ApiClient
  /** Serves `send` on a real port. Absent in `sim`. */
  openGateway?(send: Send, namespace?: string): Promise<Gateway>
  readonly client: ApiClient
  readonly clock: Pick<Clock, 'monotonicMs'>
  kubeconfig(): string
  kubeconfigPath(): string
  status(): Promise<readonly ProcessState[]>
  act(action: ProcessAction, name: string): Promise<void>
  /** Each group lists store members by name. */
  partition(groups: readonly (readonly string[])[]): Promise<void>
  healLinks(): Promise<void>
  sleep(durationMs: number): Promise<void>
  close(): Promise<void>
}
