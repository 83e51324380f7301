/** What each isolation provides. `cluster.ts` builds the rest on it, the same for all three. */
import type { ApiClient } from '../client/index.ts'
import type { Clock } from '../platform/clock.ts'
import type { ProcessState } from './types.ts'

export type ProcessAction = 'kill' | 'start' | 'pause' | 'resume'

export interface Backend {
  readonly client: ApiClient
  readonly clock: Pick<Clock, 'monotonicMs'>
  kubeconfig(): string
  kubeconfigPath(): string
  status(): Promise<readonly ProcessState[]>
  act(action: ProcessAction, name: string): Promise<void>
  /** Of store members, by name. */
  partition(groups: readonly (readonly string[])[]): Promise<void>
  healLinks(): Promise<void>
  sleep(durationMs: number): Promise<void>
  close(): Promise<void>
}
