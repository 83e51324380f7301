/** The live consistency check of the dashboard. The harness implements it; `skedia up` passes it in. */
import type { LiveVerdict } from '../dashboard/index.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { StoreClient } from '../../store/client/index.ts'

export interface ConsistencyCheck {
  readonly verdict: LiveVerdict
  runRound(signal: AbortSignal): Promise<void>
  /** Deletes the keys that the rounds wrote. */
  cleanUp(): Promise<void>
}

export type ConsistencyCheckClass = new (platform: Platform, clients: StoreClients) => ConsistencyCheck

export interface StoreClients {
  /** A client that finds the leader. */
  readonly store: StoreClient
  /** One client per member, so that stale reads are detected. */
  readonly members: ReadonlyMap<string, StoreClient>
}
