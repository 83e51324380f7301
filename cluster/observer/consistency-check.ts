/** The dashboard's live consistency check. The harness implements it, and the caller of `bringUp` loads it. */
import type { Verdict } from '../../dashboard/index.ts'
import type { Powers } from '../../platform/powers.ts'
import type { StoreClient } from '../../store/client/index.ts'

export interface ConsistencyCheck {
  readonly verdict: Verdict
  runRound(signal: AbortSignal): Promise<void>
  /** Deletes the keys that the rounds wrote. */
  cleanUp(): Promise<void>
}

export type ConsistencyCheckClass = new (powers: Powers, clients: StoreClients) => ConsistencyCheck

export interface StoreClients {
  /** Finds the leader. */
  readonly store: StoreClient
  /** Each talks to the named member alone, so that a member with stale data is asked and found out. */
  readonly members: ReadonlyMap<string, StoreClient>
}
