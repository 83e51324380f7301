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
import { sleep, type Clock } from '../../platform/clock.ts'
import type { Log } from '../../platform/log.ts'
import type { StoreClient } from '../../store/client/store-client.ts'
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
    await sleep(platform.clock, options.intervalMs, signal)
    try {
      state = await compactOnce(options.store, state)
    } catch (error) {
      platform.log.warn('compaction failed, retrying in the next round', { error: String(error) })
    }
  }
}
