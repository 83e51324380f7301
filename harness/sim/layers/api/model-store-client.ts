/** A client of the model store, with the failures that the real client can report. */
import {
  type StoreCallOptions,
  type StoreClient,
  StoreError,
  type StoreErrorCode,
  type Watch,
  type WatchBatch,
  type WatchRequest,
} from '../../../../store/client/index.ts'
import { containsOf } from '../../../../store/model/key-space.ts'
import type { ModelStore } from '../../../../store/model/model-store.ts'
import { type ModelLink, Notifier } from '../../run/model-link.ts'

const timeoutMsDefault = 5000

export interface ModelStoreOptions {
  /** While the gate is closed, the client's watches deliver nothing. */
  readonly gate: { readonly isClosed: boolean }
  /** False for the versions of etcd that cannot report a watch's progress. */
  readonly hasProgress: boolean
}

export function modelStoreClient(
  store: ModelStore,
  link: ModelLink,
  options: ModelStoreOptions,
): StoreClient {
  /**
   * Whether a response was lost since the last request was served. A leader change loses responses and then
   * refuses requests, so a refusal is made more likely after a loss.
   */
  let hasLost = false
  const isRefused = (): boolean => {
    const followsLoss = hasLost && link.faults.isActive('refuse') && link.faults.random.int(2) === 0
    hasLost = false
    return followsLoss || link.faults.occurs('refuse')
  }
  const call = <T>(
    lostAs: StoreErrorCode,
    { signal, timeoutMs = timeoutMsDefault }: StoreCallOptions,
    serve: () => T,
  ): Promise<T> =>
    link.call({
      serve: () => {
        if (isRefused()) throw new StoreError('no-leader', 'there is no leader')
        return serve()
      },
      timeoutMs,
      signal,
      lost: () => {
        hasLost = true
        return new StoreError(lostAs, 'the response was lost')
      },
    })
  return {
    range: (request, given = {}) => call('timeout', given, () => store.range(request)),
    txn: (request, given = {}) => call('unknown-outcome', given, () => store.txn(request)),
    compact: (revision, given = {}) => call('unknown-outcome', given, () => store.compact(revision)),
    leaseGrant: (_ttlSeconds, given = {}) => call('unknown-outcome', given, () => store.grantLease()),
    leaseRevoke: () => Promise.reject(new Error('the model store cannot revoke leases')),
    watch: (request) => openWatch(store, link, request, options),
    status: async () => [],
    close: async () => {},
  }
}

function openWatch(
  store: ModelStore,
  link: ModelLink,
  request: WatchRequest,
  { gate, hasProgress }: ModelStoreOptions,
): Watch {
  const matches = containsOf(request)
  const notifier = new Notifier()
  /** The revision up to which the watch has delivered everything. */
  let position = (request.startRevision ?? store.revision + 1) - 1
  /** 'due' means that there may be something to deliver. */
  let state: 'idle' | 'due' | 'cancelled' = 'due'
  let wantsProgress = false
  const markDue = (): void => {
    if (state === 'idle') state = 'due'
    notifier.notify()
  }
  const listener = ({ key, revision }: { readonly key: string; readonly revision: number }): void => {
    if (matches(key)) markDue()
    // Move an idle watch past the changes of other keys, so that a compaction does not affect it.
    else if (state === 'idle') position = Math.max(position, revision - 1)
  }
  store.listeners.add(listener)
  const next = (): WatchBatch | undefined => {
    const { faults } = link
    // Compact the store, as if the connection had been down meanwhile. Tell the invariants that caches may be
    // a second late because of that.
    if (faults.occurs('expire') && store.revision > store.compactRevision) {
      faults.noteDelay(1000)
      store.compact(store.revision)
    }
    const all = store.eventsAfter(request, position)
    // Half of the batches end after their first revision.
    const end = faults.random.int(2) === 0 ? (all[0]?.kv.modRevision ?? Infinity) : Infinity
    const events = all.filter(({ kv }) => kv.modRevision <= end)
    const isProgress = events.length === 0 && wantsProgress && store.revision >= position
    position = events.at(-1)?.kv.modRevision ?? Math.max(position, store.revision)
    if (events.length === 0) wantsProgress = false
    if (events.length === all.length && !wantsProgress) state = 'idle'
    return events.length > 0 || isProgress ? { revision: position, events } : undefined
  }
  const isCancelled = (): boolean => state === 'cancelled'
  return {
    read: async () => {
      for (;;) {
        while (state === 'idle') await notifier.wait()
        if (isCancelled()) return undefined
        // Wait for the gate before reading the events, so that a compaction can overtake a stalled watch.
        if (gate.isClosed) await link.deliver(() => gate.isClosed && !isCancelled())
        const batch = isCancelled() || !link.process.isAlive ? undefined : next()
        if (!batch && link.process.isAlive) continue
        // The batch is on its way, so only the link can delay it, and not the gate.
        await link.deliver(() => false)
        if (!isCancelled()) return batch
      }
    },
    requestProgress: () => {
      wantsProgress = hasProgress
      if (hasProgress) markDue()
      return hasProgress
    },
    cancel: () => {
      state = 'cancelled'
      store.listeners.delete(listener)
      notifier.notify()
    },
  }
}
