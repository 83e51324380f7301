/**
 * Runs reconciles, one at a time, and guarantees that an irreversible action rests on a state that is no
 * older than the reconcile that decided it (docs/decisions/caches.md).
 *
 *   reconcile ── calls `confirm`, and returns ──► the caches that it read catch up ──► reconcile again
 *
 * The second run reads a snapshot of those caches. If it reads a further one before it calls `confirm`, a
 * third follows. A reconcile that has nothing irreversible to do runs once, and sends no request for this.
 */
import type { Resource } from '../../lib/api/kind.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { ApiClient, ApiObject, InformerScope } from '../../lib/client/index.ts'
import { assert } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { beginDecision } from '../../lib/platform/instrumentation/decisions.ts'
import { confirmedWrites, readClient, reversibleWrites } from './clients.ts'
import type {
  ConfirmedContext,
  ControllerContext,
  ControllerEnvironment,
  ReconcileResult,
} from './controller.ts'
import type { Reader } from './reads.ts'
import { Snapshot, type TrackedCache } from './snapshot.ts'

/** What all workers of one controller share. */
export interface DeciderOptions {
  readonly environment: ControllerEnvironment
  readonly api: ApiClient
  readonly cacheOf: <T extends ApiObject>(
    resource: Resource<T>,
    scope?: InformerScope,
  ) => TrackedCache<Persisted<T>>
}

/** What is kept about one key between its reconciles. A periodic task has no reader. */
export interface KeyState {
  readonly reader: Reader | undefined
  readonly memory: Map<() => unknown, unknown>
}

/**
 * A reconcile that has created an object runs again after this long. If the object is deleted while the watch
 * is broken, the informer's new list shows neither change, so nothing else would wake its creator.
 */
const afterCreateMs = 30_000

export class Decider {
  readonly #signal: AbortSignal
  readonly #context: ControllerContext
  readonly #snapshot = new Snapshot()
  /** The caches that the current run has read outside the snapshot, with their resources. */
  readonly #unconfirmed = new Map<TrackedCache<ApiObject>, string>()
  #state: KeyState = { reader: undefined, memory: new Map() }
  #wantsConfirmation = false
  #hasCreated = false

  /** The simulation tells decisions apart by `signal`, so no other decider may have the same one. */
  constructor({ environment, api, cacheOf }: DeciderOptions, signal: AbortSignal) {
    this.#signal = signal
    const hooks = {
      signal,
      beforeCreate: () => {
        this.#hasCreated = true
      },
    }
    this.#context = {
      ...environment,
      ...reversibleWrites(api, hooks),
      signal,
      client: readClient(api, signal),
      read: (resource, scope) => {
        const cache = cacheOf(resource, scope)
        const undone = this.#snapshot.undoneIn(cache)
        if (!undone) this.#unconfirmed.set(trusted(cache), resource.resource)
        return cache.readers.viewFor(this.#state.reader, undone)
      },
      confirm: () => {
        if (this.#unconfirmed.size === 0) return confirmed
        this.#wantsConfirmation = true
        return undefined
      },
      memory: (create) => {
        const { memory } = this.#state
        if (!memory.has(create)) memory.set(create, create())
        return trusted(memory.get(create))
      },
    }
    const beforeWrite = (): void =>
      assert(
        this.#unconfirmed.size === 0,
        () =>
          `a write follows a read of ${[...this.#unconfirmed.values()].join()}, which must precede confirm()`,
      )
    const confirmed: ConfirmedContext = {
      ...this.#context,
      ...confirmedWrites(api, { ...hooks, beforeWrite }),
    }
  }

  /** @throws what `reconcile` throws; ApiError if a cache cannot catch up; the signal's reason */
  async decide(
    state: KeyState,
    reconcile: (context: ControllerContext) => Promise<ReconcileResult | void>,
  ): Promise<ReconcileResult> {
    beginDecision(this.#signal)
    this.#state = state
    this.#hasCreated = false
    try {
      for (let run = 1; ; run += 1) {
        state.reader?.clear()
        this.#unconfirmed.clear()
        this.#wantsConfirmation = false
        const result = (await reconcile(this.#context)) ?? {}
        if (!this.#wantsConfirmation) return this.#withRecheck(result)
        sometimes('controllers: a confirmed plan reads a further cache', run > 1)
        await this.#snapshot.take(this.#unconfirmed.keys(), this.#signal)
      }
    } finally {
      this.#snapshot.release(state.reader)
    }
  }

  #withRecheck(result: ReconcileResult): ReconcileResult {
    if (!this.#hasCreated || result.wait) return result
    return { ...result, requeueAfterMs: Math.min(result.requeueAfterMs ?? afterCreateMs, afterCreateMs) }
  }
}
