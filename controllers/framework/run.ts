/**
 * One run of a reconcile, which the barrier can interrupt (`decider.ts`).
 *
 * A run is interrupted in three cases:
 *
 * - It tries an irreversible action after reading a cache that is not in the snapshot.
 * - It tries an irreversible action when the snapshot has become too old.
 * - Its deletion or `setFields` finds that the object has changed since it was read.
 *
 * That write and all later ones then throw, and the decider starts a new run.
 *
 * A run that is interrupted before its first irreversible action leaves no trace, because until then its
 * Events are held back, and it works on a copy of its memory.
 */
import type { Resource } from '../../lib/api/kind.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { ApiError, conflict } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { ApiObject, EventRecorder } from '../../lib/client/index.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'

import type { CacheView, LoadedView, ReadSet } from './reads.ts'
import type { CacheSnapshot, TrackedCache } from './snapshot.ts'

/**
 * A run may go on writing for this long after its first change, and must then pass the barrier again. The
 * time counts from that change and not from the barrier, so that every run gets something done, however slow
 * the apiserver is.
 */
export const confirmationMs = 2000
/**
 * After this many runs have tried to write an object and found that it had changed, the next write is no
 * longer conditional on its resourceVersion. The changes evidently do not affect the decision.
 */
const lostRacesMax = 3

const interruption = conflict({ group: '', resource: 'reconciles' }, '', 'the plan is out of date')

export type ControllerRecorder = Pick<EventRecorder, 'event'>

/** What is kept about one key between its reconciles. A periodic task has no reader. */
export interface KeyState {
  readonly reader: ReadSet | undefined
  readonly memory: Map<() => unknown, object>
}

/** What the runs of one reconcile share. */
export interface RunSeries {
  readonly signal: AbortSignal
  readonly clock: Clock
  readonly state: KeyState
  readonly snapshot: CacheSnapshot
  /** How often a write has found that its object had changed, by the object's uid. */
  readonly lostRaces: Map<string, number>
  /** Called after each irreversible write that has changed something. */
  readonly onChange: () => void
  /**
   * Called with each object before its creation is attempted, and again with the error if the apiserver
   * forbids the creation.
   */
  readonly onCreate: (object: ApiObject, refusal?: ApiError) => void
}

export class ReconcileRun {
  readonly signal: AbortSignal
  /** The caches that this run has read outside the snapshot. */
  readonly unconfirmed: Set<TrackedCache<ApiObject>> = new Set()
  readonly #series: RunSeries
  readonly #kindsRead = new Map<TrackedCache<ApiObject>, Resource<unknown>>()
  readonly #memory = new Map<() => unknown, object>()
  /**
   * The Events that are held back. Undefined once the run has done something irreversible, or has finished.
   */
  #heldEvents: (() => void)[] | undefined = []
  #phase: 'running' | 'interrupted' | 'finished' = 'running'
  #expiresMs = Infinity

  constructor(series: RunSeries) {
    this.signal = series.signal
    this.#series = series
  }

  /** Ends the run. Returns false if the run was interrupted, and its result must be ignored. */
  finish(): boolean {
    if (this.#phase === 'interrupted') return false
    this.#commit()
    this.#phase = 'finished'
    return true
  }

  read<T extends ApiObject>(resource: Resource<unknown>, cache: TrackedCache<T>): CacheView<T> {
    const { snapshot, state } = this.#series
    const undone = snapshot.undoneIn(cache)
    if (!undone) this.unconfirmed.add(trusted(cache))
    this.#kindsRead.set(trusted(cache), resource)
    return cache.readers.viewFor(state.reader, undone)
  }

  readIfLoaded<T extends ApiObject>(resource: Resource<unknown>, cache: TrackedCache<T>): LoadedView<T> {
    const state = cache.informer.state()
    cache.stateReaders.add(this.#series.state.reader)
    if (state === 'loaded') return this.read(resource, cache)
    return state === 'loading' ? state : 'unavailable'
  }

  /** The version that an update of `object` replaces, if one of the caches that were read has it. */
  versionRead(resource: Resource<unknown>, { metadata }: ApiObject): ApiObject | undefined {
    for (const [cache, kind] of this.#kindsRead) {
      if (kind !== resource) continue
      const view = cache.readers.viewFor(undefined, this.#series.snapshot.undoneIn(cache))
      const known = view.get(metadata.namespace, metadata.name ?? '')
      if (known?.metadata.resourceVersion === metadata.resourceVersion) return known
    }
    return undefined
  }

  memory<M extends object>(create: () => M): M {
    const { memory } = this.#series.state
    const own = this.#heldEvents ? this.#memory : memory
    if (!own.has(create)) {
      const kept = memory.get(create) ?? create()
      own.set(create, kept instanceof Map ? new Map(kept) : { ...kept })
    }
    return trusted(own.get(create))
  }

  recorder(recorder: ControllerRecorder): ControllerRecorder {
    return {
      event: (object, type, reason, message) => {
        const record = (): void => recorder.event(object, type, reason, message)
        if (this.#heldEvents) this.#heldEvents.push(record)
        // Drop the warnings of an interrupted run, which would report the interruption as a failure. If the
        // failure is real, the next run reports it.
        else if (this.#phase !== 'interrupted' || type === 'Normal') record()
      },
    }
  }

  /**
   * The barrier. Returns if the run may send this write now.
   * @throws ApiError 409 if the run is interrupted
   */
  pass(isReversible: boolean): void {
    if (this.#phase === 'finished') throw new Error('a write uses the context of a reconcile that has ended')
    if (!isReversible) {
      const hasExpired = this.#series.clock.monotonicMs() > this.#expiresMs
      sometimes('controllers: a long series of writes is confirmed again', hasExpired)
      if (hasExpired || this.unconfirmed.size > 0) this.#phase = 'interrupted'
    }
    if (this.#phase === 'interrupted') throw interruption
    if (!isReversible) this.#commit()
  }

  /** Sends a write that replaces or creates `object`. */
  async write<T extends ApiObject>(
    object: ApiObject,
    isReversible: boolean,
    send: () => Promise<Persisted<T>>,
  ): Promise<Persisted<T>> {
    this.pass(isReversible)
    const written = await send()
    const { resourceVersion } = object.metadata
    const hasChanged = resourceVersion === undefined || resourceVersion !== written.metadata.resourceVersion
    if (hasChanged && !isReversible) this.noteChange()
    return written
  }

  create<T extends ApiObject>(
    object: ApiObject,
    isReversible: boolean,
    send: () => Promise<Persisted<T>>,
  ): Promise<Persisted<T>> {
    const { onCreate } = this.#series
    return this.write(object, isReversible, () => {
      onCreate(object)
      return send().catch((error: unknown) => {
        if (error instanceof ApiError && error.code === 403) onCreate(object, error)
        throw error
      })
    })
  }

  /**
   * Runs an irreversible action whose effect the framework cannot see. The run's time limit is reset, so that
   * the run can store the action's result however long the action takes.
   */
  async act<R>(action: () => R | Promise<R>): Promise<R> {
    this.pass(false)
    this.#expiresMs = Infinity
    return await action()
  }

  noteChange(): void {
    this.#series.onChange()
    this.#expiresMs = Math.min(this.#expiresMs, this.#series.clock.monotonicMs() + confirmationMs)
  }

  isBusy(uid: string): boolean {
    return (this.#series.lostRaces.get(uid) ?? 0) >= lostRacesMax
  }

  /** Interrupts the run, because the object has changed since the run read it. Returns the error to throw. */
  lostRace(uid: string): ApiError {
    const { lostRaces } = this.#series
    lostRaces.set(uid, (lostRaces.get(uid) ?? 0) + 1)
    this.#phase = 'interrupted'
    return interruption
  }

  #commit(): void {
    if (!this.#heldEvents) return
    for (const record of this.#heldEvents) record()
    this.#heldEvents = undefined
    for (const [create, value] of this.#memory) this.#series.state.memory.set(create, value)
  }
}
