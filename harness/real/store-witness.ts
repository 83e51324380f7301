/**
 * Watches the store of a running cluster directly, so that a check of the API need not trust an apiserver.
 */
import { ObjectLog } from '../../lib/client/model/object-log.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { prefixEnd, type StoreClient } from '../../store/client/index.ts'

const root = new TextEncoder().encode('/registry/')
const text = new TextDecoder()
const pollMs = 50

export class StoreWitness {
  readonly objects: ObjectLog
  /** Why the watch of the store has ended early, if it has. */
  failure: string | undefined
  readonly #clock: Clock
  readonly #store: StoreClient
  /** The store's revision at each poll. */
  readonly #readings: number[] = []
  #watchedRevision = 0

  constructor(clock: Clock, store: StoreClient) {
    this.objects = new ObjectLog(() => clock.monotonicMs())
    this.#clock = clock
    this.#store = store
  }

  /** Records the objects whose namespace or name begins with `prefix`, which must not exist yet. */
  async run(prefix: string, startRevision: number, signal: AbortSignal): Promise<void> {
    const watch = this.#store.watch({ key: root, rangeEnd: prefixEnd(root), startRevision })
    const follow = async (): Promise<void> => {
      for (let batch = await watch.read(); batch; batch = await watch.read()) {
        for (const { type, kv } of batch.events)
          if (text.decode(kv.key).includes(`/${prefix}`)) this.objects.recordKey(kv, type === 'delete')
        this.#watchedRevision = batch.revision
      }
    }
    const poll = async (): Promise<void> => {
      while (!signal.aborted && this.failure === undefined) {
        this.#readings.push(await this.readRevision())
        watch.requestProgress()
        await sleep(this.#clock, pollMs)
      }
    }
    const fail = (error: unknown): void => {
      this.failure ??=
        error instanceof SyntaxError
          ? 'the objects are encrypted in the store'
          : `the store could not be followed: ${messageOf(error)}`
    }
    await Promise.all([
      follow().catch(fail),
      poll()
        .catch(fail)
        .finally(() => watch.cancel()),
    ])
  }

  async readRevision(): Promise<number> {
    return (await this.#store.range({ key: root }, { timeoutMs: 30_000 })).revision
  }

  /** Returns a function that later gives an upper bound on the store's revision at this call. */
  ceiling(): () => number {
    // The next poll may have been sent before this call, so only the one after it gives a bound.
    const index = this.#readings.length + 1
    return () => this.#readings[index] ?? Infinity
  }

  /** Returns a function that says whether `objects` has every change made before this call. */
  caughtUp(): () => boolean {
    const ceiling = this.ceiling()
    return () => this.#watchedRevision >= ceiling()
  }
}
