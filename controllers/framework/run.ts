/**
 * One run of a reconcile, which the barrier can interrupt (`decider.ts`).
 *
 * A run is interrupted when it tries something irreversible while a cache that it has read is not in the
 * snapshot, or when the snapshot has become too old, or when its write loses a race for an object. That write
 * and all later ones then throw, and the decider starts a new run.
 *
 * A run that is interrupted before its first irreversible action leaves no trace: until then its Events are
 * held back, and it changes a copy of its memory.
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
 * A run may go on writing for this long after its first change. The time does not count from the barrier, so
 * that every run gets something done, however slow the apiserver is.
 */
export const confirmationMs = 2000
/**
 * If this many runs in a row decide the same about different versions of an object, its version is
 * irrelevant.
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
  /** By uid, how often a write has found another version of the object. */
  readonly lostRaces: Map<string, number>
  /** Called after each irreversible write that has changed something. */
  readonly onChange: () => void
  /** Receives each object whose creation is attempted, and then the error if the apiserver forbids it. */
  readonly onCreate: (object: ApiObject, refusal?: ApiError) => void
}

export class ReconcileRun {
  readonly signal: AbortSignal
  /** The caches that this run has read outside the snapshot. */
  readonly unconfirmed: Set<TrackedCache<ApiObject>> = new Set()
  readonly #series: RunSeries
  readonly #kindsRead = new Map<TrackedCache<ApiObject>, Resource<unknown>>()
  readonly #memory = new Map<() => unknown, object>()
  /** Undefined once the run has done something irreversible, or has finished. */
  #heldEvents: (() => void)[] | undefined = []
  #phase: 'running' | 'interrupted' | 'finished' = 'running'
  #expiresMs = Infinity

  constructor(series: RunSeries) {
    this.signal = series.signal
    this.#series = series
  }

  /** Ends the run. Returns false if it was interrupted, so that its outcome means nothing. */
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
        // A warning would describe the interruption. If it describes a real failure, the next run meets that
        // too.
        else if (this.#phase !== 'interrupted' || type === 'Normal') record()
      },
    }
  }

  /** The barrier. Returns if the run may send this write now. @throws ApiError 409 if it must plan again */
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
   * Runs an action whose effect is unknown here. However long it takes, the run may then store its result.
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

  /** Interrupts the run, because the object has changed since it was judged. Returns the error to throw. */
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
