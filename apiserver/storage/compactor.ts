/**
 * Compacts the store every five minutes, which retains five to ten minutes of history. Every API server runs
 * the compactor, and a compare-and-swap on `compact_rev_key` picks one winner per round:
 *
 *     Txn(version == last seen → put current revision)
 *       success: compact to the revision recorded in the previous round
 *       failure: record the winner's version and revision, and wait for the next round
 *
 * Source: k8s.io/apiserver/pkg/storage/etcd3/compact.go.
 */
import { type Clock, pollingClock, sleep } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { type StoreClient, StoreError } from '../../store/client/store-client.ts'
import { keyBytes } from './keys.ts'

/** The same key as kube-apiserver's, so both can share a store. */
export const compactRevKey = 'compact_rev_key'

export interface CompactorState {
  /** Version of `compact_rev_key` as this apiserver last saw it. */
  readonly version: number
  /** The store's revision in the previous round, or 0 before the first. */
  readonly revision: number
}

/** Runs one round and returns the state for the next. @throws StoreError */
export async function compactOnce(store: StoreClient, state: CompactorState): Promise<CompactorState> {
  const key = keyBytes(compactRevKey)
  const response = await store.txn({
    compare: [{ key, operator: '=', target: 'version', value: state.version }],
    success: [{ type: 'put', key, value: keyBytes(String(state.revision)) }],
    failure: [{ type: 'range', key }],
  })
  if (!response.succeeded) {
    const found = response.results[0]
    const version = found?.type === 'range' ? (found.kvs[0]?.version ?? 0) : 0
    return { version, revision: response.revision }
  }
  if (state.revision > 0) await store.compact(state.revision)
  return { version: state.version + 1, revision: response.revision }
}

/** Runs until the signal aborts. Failures are logged and retried in the next round. */
export async function runCompactor(
  platform: { readonly clock: Clock; readonly log: Log },
  options: { readonly store: StoreClient; readonly intervalMs: number },
  signal: AbortSignal,
): Promise<void> {
  let state: CompactorState = { version: 0, revision: 0 }
  while (!signal.aborted) {
    await sleep(pollingClock(platform.clock), options.intervalMs, signal)
    try {
      state = await compactOnce(options.store, state)
    } catch (error) {
      platform.log.warn('compaction failed, retrying in the next round', { error: String(error) })
    }
  }
}

const reclaimPauseMs = 2000

/**
 * Returns a function to call with each store error. If the store is out of space, that function compacts all
 * history at once. Deleted objects free no space until they are compacted, and a regular round of compaction
 * cannot run, because the full store refuses its initial put. Watchers that are behind must then list again.
 */
export function reclaimingSpace(
  { clock, log }: { readonly clock: Clock; readonly log: Log },
  store: StoreClient,
  tasks: TaskGroup,
): (error: unknown) => void {
  let isReclaiming = false
  let compactedRevision = 0
  const reclaim = async (): Promise<void> => {
    const { revision } = await store.range({ key: keyBytes(compactRevKey) })
    if (revision === compactedRevision) return
    await store.compact(revision).catch((error: unknown) => {
      // Another apiserver has compacted first.
      if (!(error instanceof StoreError && error.code === 'compacted')) throw error
    })
    compactedRevision = revision
    log.warn('the store is out of space, so its history has been compacted', { revision })
  }
  return (error) => {
    if (isReclaiming || !(error instanceof StoreError) || error.code !== 'no-space') return
    isReclaiming = true
    tasks.run('reclaim space', async (signal) => {
      await reclaim().catch((cause: unknown) => log.warn('compaction failed', { error: String(cause) }))
      await sleep(clock, reclaimPauseMs, signal)
      isReclaiming = false
    })
  }
}
