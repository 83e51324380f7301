/** What each isolation implements. `cluster.ts` builds the public API on top of it. */
import type { ComponentClient, ClientPlatform } from '../../lib/client/index.ts'
import type { ProcessAction } from '../../lib/faults/actions.ts'
import type { GroupNames } from '../../lib/faults/active/partition.ts'
import type { InjectionTarget } from '../../lib/faults/target.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { ByteConnection, HttpClient, HttpClientResponse } from '../../lib/platform/network.ts'
import type { StoreClient } from '../../store/client/store-client.ts'
import type { ProcessState } from './types.ts'

/** `url` is a path and query. Without `isAdmin`, the request is authenticated by its own headers. */
export type ApiCall = Parameters<HttpClient['request']>[0] & { readonly isAdmin: boolean }
export type SendApiCall = (call: ApiCall) => Promise<ApiResponse>

/** If the request had an `upgrade` header and the status is 101, the body is the whole connection. */
export interface ApiResponse extends HttpClientResponse {
  readonly connection?: ByteConnection
}

export async function sendOver(http: HttpClient, call: Omit<ApiCall, 'isAdmin'>): Promise<ApiResponse> {
  const { headers = {} } = call
  if (headers['upgrade'] === undefined) return http.request(call)
  const response = await http.upgrade({ ...call, headers })
  return 'connection' in response ? { ...response, body: response.connection } : response
}

export interface Gateway {
  readonly kubeconfig: string
  readonly certificateAuthority: string
  kubeconfigPath(): string
  close(): Promise<void>
}

export interface ClusterBackend {
  /** For background work. In `sim`, calls through `platform`, `send` and `store` do not make time pass. */
  readonly platform: ClientPlatform
  readonly send: SendApiCall
  store(): StoreClient
  /** Makes time pass until `call` settles, and rejects if the cluster stops first. */
  track<T>(call: Promise<T>): Promise<T>
  /** Applies `track` to every call of a client that is handed to the test. */
  adopt(client: ComponentClient): ComponentClient
  /** Serves `send` on a real port. Absent in `sim`. */
  openGateway?(send: SendApiCall, namespace?: string): Promise<Gateway>
  readonly client: ComponentClient
  readonly clock: Pick<Clock, 'monotonicMs'>
  kubeconfig(): string
  kubeconfigPath(): string
  status(): Promise<readonly ProcessState[]>
  /** Hits all targets at one instant. The caller has already resolved roles such as `leader` to names. */
  act(
    action: ProcessAction,
    names: readonly string[],
  ): Promise<readonly { name: string; changed?: boolean }[]>
  partition(groups: GroupNames): Promise<unknown>
  /** Begins a fault of a schedule. */
  readonly inject: InjectionTarget['inject']
  /** Ends every fault. */
  heal(): Promise<unknown>
  /** Only in `sim`, because a real client would keep its own clock. */
  stepClock?(offsetMs: number): void
  /**
   * Only for a cluster that outlives `close`. That calls them, the last first, while `client` still works.
   */
  readonly cleanups?: Set<() => Promise<void>>
  /** Only in `sim`: the new cluster is Ready, so idle time may be skipped from now on. */
  noteReady?(): void
  sleep(durationMs: number): Promise<void>
  close(): Promise<void>
}
