/**
 * The lock that lets one machine at a time run an operation. It is a key in the store, which its holder
 * rewrites every few seconds. As with client-go's leader election, another machine takes it over after seeing
 * no change for a while on its own clock, so clocks need not agree.
 *
 * The lock orders operations; safety does not rest on it. A holder that was paused can perform one more step,
 * so the store validates every membership change itself.
 */
import { sleep } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { type StoreClient, StoreError } from '../../store/client/index.ts'
import { isWorker } from '../definition/cluster-file.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { openStoreOf } from '../state/store/open-store.ts'
import { storeKeyOf } from '../definition/machine-list.ts'
import { longStepTimeoutMs, type Wait, waitFor } from './step.ts'

interface Holder {
  readonly machine: number
  readonly address: string
  readonly operation: string
}

const renewMs = 5_000
const expiryMs = 30_000
const releaseTimeoutMs = 3_000

/**
 * Returns undefined on a single machine, which needs no lock, and on a worker, which cannot reach the store.
 */
export function openStoreLock(
  platform: Platform,
  found: FoundCluster,
  operation: string,
): StoreLock | undefined {
  const { cluster } = found
  if (cluster.machine === undefined || isWorker(cluster)) return undefined
  const { number: machine, address } = cluster.machine
  const key = storeKeyOf(platform.crypto, cluster, 'operation')
  return new StoreLock(platform, openStoreOf(platform, found), key, { machine, address, operation })
}

export class StoreLock {
  readonly #clock: Platform['clock']
  readonly #store: StoreClient
  readonly #key: Uint8Array
  readonly #self: Holder
  readonly #tasks: TaskGroup
  #isRenewing = false
  /** When the latest successful write began. */
  #renewedMs: number | undefined
  /** Another holder's revision, and since when the store has returned it without interruption. */
  #seen: { readonly revision: number; readonly sinceMs: number } | undefined

  constructor({ clock, fatal }: Platform, store: StoreClient, key: Uint8Array, self: Holder) {
    this.#clock = clock
    this.#store = store
    this.#key = key
    this.#self = self
    this.#tasks = new TaskGroup(fatal)
  }

  /** Takes or keeps the lock. Returns what to wait for if another machine has it. @throws StoreError */
  async hold(timeoutMs: number): Promise<Wait | undefined> {
    // An upgrade restarts this machine's member, which can interrupt the store for a moment.
    if (this.#renewedMs !== undefined && this.#clock.monotonicMs() - this.#renewedMs < expiryMs / 2)
      return undefined
    const holder = await this.#write(timeoutMs)
    if (holder !== undefined) {
      sometimes('operations: an operation waits for that of another machine')
      const found = `machine ${holder.address} runs ${holder.operation}`
      return waitFor('another operation', { found, timeoutMs: longStepTimeoutMs })
    }
    if (!this.#isRenewing) this.#tasks.run('renew the lock', (signal) => this.#renew(signal))
    this.#isRenewing = true
    return undefined
  }

  /** Idempotent. If the store is unavailable, the lock expires instead. */
  async release(): Promise<void> {
    if (this.#tasks.isClosed) return
    await this.#tasks.close()
    const key = this.#key
    const value = Buffer.from(JSON.stringify(this.#self))
    const compare = [{ key, target: 'value', operator: '=', value } as const]
    if (this.#isRenewing)
      await this.#store
        .txn({ compare, success: [{ type: 'delete', key }], failure: [] }, { timeoutMs: releaseTimeoutMs })
        .catch(ignoreUnavailable)
    await this.#store.close()
  }

  async #renew(signal: AbortSignal): Promise<void> {
    for (;;) {
      await sleep(this.#clock, renewMs, signal)
      await this.#write(expiryMs / 2, signal).catch(ignoreUnavailable)
    }
  }

  /** Returns the other holder, if there is one. */
  async #write(timeoutMs: number, signal?: AbortSignal): Promise<Holder | undefined> {
    const key = this.#key
    const startMs = this.#clock.monotonicMs()
    const seen = this.#seen
    // The holder cannot renew the lock while the store is unavailable, so that time does not count.
    this.#seen = undefined
    const [stored] = (await this.#store.range({ key }, { timeoutMs, signal })).kvs
    const holder: Holder | undefined = stored && JSON.parse(Buffer.from(stored.value).toString())
    // An earlier holder on this machine is ignored. It has ended, because this process has the local lock.
    if (stored && holder && holder.machine !== this.#self.machine) {
      this.#renewedMs = undefined
      const { modRevision: revision } = stored
      this.#seen = seen?.revision === revision ? seen : { revision, sinceMs: this.#clock.monotonicMs() }
      if (startMs - this.#seen.sinceMs < expiryMs) return holder
      sometimes('operations: the lock of a lost machine expires')
    }
    const { succeeded } = await this.#store.txn(
      {
        compare: [{ key, target: 'mod', operator: '=', value: stored?.modRevision ?? 0 }],
        success: [{ type: 'put', key, value: Buffer.from(JSON.stringify(this.#self)) }],
        failure: [],
      },
      { timeoutMs, signal },
    )
    if (!succeeded) throw new StoreError('unavailable', 'another machine took the lock first')
    this.#renewedMs = startMs
    return undefined
  }
}

function ignoreUnavailable(error: unknown): void {
  if (!(error instanceof StoreError)) throw error
}
