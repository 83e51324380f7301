/** What one candidate knows of its Lease, from its reads, its writes and a watch. */
import { fencingHeader, type TermRecord, termRecordOf } from '../../api/coordination/leader-term.ts'
import { ApiError, isNotFound } from '../../api/meta/status.ts'
import type { Lease } from '../../api/types.ts'
import { messageOf } from '../../platform/assert.ts'
import { sleep } from '../../platform/clock.ts'
import { Backoff, backoffs, deadlinesMs } from '../../platform/timeouts/liveness.ts'
import type { CallOptions, ClientPlatform, Fence, ResourceClient } from '../api-client.ts'

const watchSeconds = 3600
/** The status codes with which admission refuses a write. */
const refusalCodes = [400, 403, 422]

type ViewPlatform = Pick<ClientPlatform, 'clock' | 'log'>

export class LeaseView {
  lease: Lease | undefined
  record: TermRecord | undefined
  /** The monotonic time at which `lease` last changed. */
  changedMs = 0
  /** Whether every apiserver can fence, according to the last one that responded. */
  canAllFence = false
  readonly #platform: ViewPlatform
  readonly #leases: ResourceClient<Lease>
  readonly #name: string
  readonly #waiters = new Set<() => void>()

  constructor(platform: ViewPlatform, leases: ResourceClient<Lease>, name: string) {
    this.#platform = platform
    this.#leases = leases
    this.#name = name
  }

  get holder(): string | undefined {
    return this.lease?.spec?.holderIdentity || undefined
  }

  /** A consistent read. @throws ApiError, NetworkError */
  read(options: CallOptions): Promise<Lease | undefined> {
    return this.#request(options, (all) =>
      this.#leases.get(this.#name, all).catch((error: unknown) => {
        if (isNotFound(error)) return undefined
        throw error
      }),
    )
  }

  /**
   * Writes `next` on the condition of its resourceVersion. While admission refuses the write, the `fallbacks`
   * are tried in turn.
   * @returns the Lease as it was stored, which admission may have changed
   * @throws ApiError, NetworkError
   */
  async write(next: Lease, options: CallOptions, fallbacks: readonly Lease[] = []): Promise<Lease> {
    try {
      return await this.#request(options, (all) =>
        next.metadata.resourceVersion ? this.#leases.update(next, all) : this.#leases.create(next, all),
      )
    } catch (error) {
      const [fallback, ...rest] = fallbacks
      if (!fallback || !(error instanceof ApiError && refusalCodes.includes(error.code))) throw error
      return await this.write(fallback, options, rest)
    }
  }

  /**
   * Resolves when `isDone` returns true, after `delayMs`, or when `signal` aborts. `isDone` is called again
   * after each `wake` and each change of the Lease.
   */
  wait(delayMs: number, signal: AbortSignal, isDone: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel()
        this.#waiters.delete(check)
        signal.removeEventListener('abort', finish)
        resolve()
      }
      const check = (): void => (signal.aborted || isDone() ? finish() : undefined)
      const timer = this.#platform.clock.setTimer(Math.max(delayMs, 0), finish)
      this.#waiters.add(check)
      signal.addEventListener('abort', finish)
      check()
    })
  }

  wake(): void {
    for (const check of [...this.#waiters]) check()
  }

  /**
   * Watches the Lease until `signal` aborts, while the apiservers can fence. A leader passes its `fence`, and
   * the apiserver then marks the Lease when this watch breaks (apiserver/leadership/presence.ts). A missed
   * event only delays a failover, because candidates also read the Lease.
   */
  async follow(signal: AbortSignal, fence?: Fence): Promise<void> {
    const { clock, log } = this.#platform
    const backoff = new Backoff({ ...backoffs.reconnect, maxMs: deadlinesMs.request })
    const canWatch = (): boolean => this.canAllFence && (fence === undefined || fence.term !== undefined)
    while (!signal.aborted) {
      await this.wait(watchSeconds * 1000, signal, canWatch)
      try {
        if (canWatch()) await this.#watch(signal, fence, backoff)
      } catch (error) {
        log.debug('the watch of the Lease has ended', { lease: this.#name, error: messageOf(error) })
      }
      await sleep(clock, backoff.nextMs(), signal).catch(() => {})
    }
  }

  async #watch(signal: AbortSignal, fence: Fence | undefined, backoff: Backoff): Promise<void> {
    const fieldSelector = `metadata.name=${this.#name}`
    const stream = await this.#leases.watch({
      fieldSelector,
      resourceVersion: '0',
      timeoutSeconds: watchSeconds,
      signal,
      fence,
    })
    backoff.reset()
    for (let event = await stream.read(); event; event = await stream.read())
      if (event.type !== 'BOOKMARK' && this.#isNewer(event.object))
        this.#set(event.type === 'DELETED' ? undefined : event.object)
  }

  async #request<T extends Lease | undefined>(
    options: CallOptions,
    send: (options: CallOptions) => Promise<T>,
  ): Promise<T> {
    const before = this.lease
    const onHeaders: CallOptions['onHeaders'] = (headers) => {
      this.canAllFence = headers[fencingHeader] === 'all'
    }
    const found = await send({ ...options, onHeaders })
    // If the watch has delivered a version meanwhile, the newer one wins. Otherwise the response is current
    // even if its resourceVersion is lower, which happens after the store was restored from a backup.
    if (this.lease === before || (found && this.#isNewer(found))) this.#set(found)
    return found
  }

  #isNewer({ metadata }: Lease): boolean {
    return Number(metadata.resourceVersion) > Number(this.lease?.metadata.resourceVersion ?? 0)
  }

  #set(lease: Lease | undefined): void {
    if (lease?.metadata.resourceVersion !== this.lease?.metadata.resourceVersion) {
      this.lease = lease
      this.record = termRecordOf(lease)
      this.changedMs = this.#platform.clock.monotonicMs()
    }
    this.wake()
  }
}
