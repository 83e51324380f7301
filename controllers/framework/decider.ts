/**
 * Runs reconciles, one at a time, and guarantees that an irreversible action is based on caches that
 * include every write from before the reconcile began.
 * See docs/decisions/caches.md and harness/spec/tla/Barrier.tla.
 *
 *   run ── its first irreversible write interrupts it ──► the caches that it read catch up ──► run again
 *
 * The second run reads a snapshot of those caches, and its writes are sent. `run.ts` says what else starts
 * another run. A reconcile that has nothing irreversible to do runs once, and skips the catching up.
 */
import { resourceQuotas } from '../../lib/api/core/resource-quota.ts'
import type { ComponentClient, ApiObject } from '../../lib/client/index.ts'
import { AssertionFailed } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { beginDecision } from '../../lib/platform/instrumentation/decisions.ts'
import type { ControllerCaches } from './caches.ts'
import type { ReconcileContext, ControllerEnvironment, ReconcileResult } from './controller.ts'
import { readClient } from './read-client.ts'
import { type KeyState, ReconcileRun, type RunSeries } from './run.ts'
import { CacheSnapshot } from './snapshot.ts'
import { writesOf } from './writes.ts'

/** What all workers of one controller share. */
export interface DeciderOptions {
  readonly environment: ControllerEnvironment
  readonly api: ComponentClient
  readonly caches: ControllerCaches
  /** Called whenever a reconcile has changed something, which shows that the reconcile is not hanging. */
  readonly onChange?: () => void
}

/**
 * A reconcile that has created an object runs again after this long. If the object is created and deleted
 * while the watch is broken, the informer's next list shows neither change, and nothing else would queue the
 * creator's key.
 */
const afterCreateMs = 30_000

export class Decider {
  readonly #options: DeciderOptions
  readonly #environment: ControllerEnvironment
  readonly #snapshot = new CacheSnapshot()

  /** The simulation tells decisions apart by `signal`, so each decider must have its own. */
  constructor(options: DeciderOptions, signal: AbortSignal) {
    this.#options = options
    this.#environment = { ...options.environment, signal, client: readClient(options.api, signal) }
  }

  /** @throws what `reconcile` throws; ApiError if a cache cannot catch up; the signal's reason */
  async decide(
    state: KeyState,
    reconcile: (context: ReconcileContext) => Promise<ReconcileResult | void>,
  ): Promise<ReconcileResult> {
    const { signal, platform } = this.#environment
    let hasCreated = false
    const series: RunSeries = {
      signal,
      clock: platform.clock,
      state,
      snapshot: this.#snapshot,
      lostRaces: new Map(),
      onChange: () => this.#options.onChange?.(),
      onCreate: (object, refusal) => {
        hasCreated ||= object.metadata.name !== undefined
        if (refusal) this.#wakeOnQuotaChange(state, object)
      },
    }
    beginDecision(signal)
    state.reader?.clear()
    try {
      for (let count = 1; ; count += 1) {
        const run = new ReconcileRun(series)
        try {
          const result = (await reconcile(this.#contextOf(run, state))) ?? {}
          if (run.finish()) return hasCreated ? withRecheck(result) : result
        } catch (error) {
          if (run.finish() || error instanceof AssertionFailed) throw error
        }
        sometimes(
          'controllers: a confirmed plan reads a further cache',
          count > 1 && run.unconfirmed.size > 0,
        )
        beginDecision(signal)
        // Forget the interrupted run's reads. A change during the barrier need not queue the key, because the
        // next run sees it, or `release` reports it.
        state.reader?.clear()
        await this.#snapshot.take(run.unconfirmed, signal).catch((error: unknown) => {
          // Retry as soon as the cache recovers. By then, the key's backoff may have grown to a minute.
          this.#snapshot.wakeOnStateChange(state.reader)
          throw error
        })
      }
    } finally {
      this.#snapshot.release(state.reader)
    }
  }

  #contextOf(run: ReconcileRun, { reader }: KeyState): ReconcileContext {
    const { api, caches } = this.#options
    const environment = this.#environment
    return {
      ...environment,
      ...writesOf(api, run),
      recorder: (component) => run.recorder(environment.recorder(component)),
      memory: (create) => run.memory(create),
      read: (resource, scope) => run.read(resource, caches.declared(resource, scope)),
      readIfLoaded: (resource, scope) => run.readIfLoaded(resource, caches.declared(resource, scope)),
      readDiscovered: (name) => {
        const kind = caches.discovered.named(name, reader)
        return typeof kind === 'string' ? kind : run.readIfLoaded(kind.resource, kind.cache)
      },
    }
  }

  /**
   * Queues the key when a quota in the object's namespace changes. A quota may have refused the object, and
   * the retry should not have to wait for the key's backoff once the quota has room.
   */
  #wakeOnQuotaChange({ reader }: KeyState, { metadata: { namespace } }: ApiObject): void {
    if (reader && namespace)
      this.#options.caches.shared(resourceQuotas).readers.wakeOnChangeIn(namespace, reader)
  }
}

function withRecheck(result: ReconcileResult): ReconcileResult {
  if (result.wait) return result
  return { ...result, requeueAfterMs: Math.min(result.requeueAfterMs ?? afterCreateMs, afterCreateMs) }
}
