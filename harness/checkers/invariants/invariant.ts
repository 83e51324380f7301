/**
 * Invariants judge the changes in the object log. A component acts on caches, so most invariants cannot
 * demand that a write fits the current state. They demand that it fits a *recent* state, and excuse a write
 * that any one of those states justifies.
 *
 * The *horizon* is the newest revision that has surely reached every cache, and a state is recent if it was
 * current at the horizon or later. Without faults, the horizon is a fraction of a second ago. For an
 * irreversible action (`irreversible.ts`), it is never before the beginning of the reconcile.
 *
 * A deletion has the version that the component saw as its precondition, so the deleted object itself is
 * judged in its last state.
 */
import type { Kind } from '../../../lib/api/kind.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import type { Identified } from '../../../lib/api/persisted.ts'
import { type ApiObject, keyOf, objectKey } from '../../../lib/client/index.ts'
import type { ObservedTerm } from '../../../lib/client/model/api-backend.ts'
import {
  indexAfter,
  type ObjectChange,
  type ObjectLog,
  type Storage,
  type LoggedObject,
} from '../../../lib/client/model/object-log.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { ReadProblem } from '../audit/read-checks.ts'

export type { ReadProblem }

export interface SafetyRule {
  /** The kind whose changes the rule checks. Undefined for all kinds. */
  readonly kind: Storage<unknown> | undefined
  readonly check: (change: ObjectChange, view: ComponentView) => ReadProblem
}

export interface ControllerInvariant {
  /** What the invariant demands, in one sentence for the reader of a report. */
  readonly rule: string
  /** Checked on each change that the component makes. */
  readonly safety: readonly SafetyRule[]
  /** Checked on each call of a storage driver when it is sent, because no change in the log records it. */
  readonly checkCall?: (method: unknown, request: unknown, view: ComponentView) => ReadProblem
  /** Describes what the component has yet to do. After the faults, a run waits until nothing is left. */
  readonly findPendingWork?: (objects: ObjectLog, wallMs: number, sinceRestartMs: SinceRestart) => ReadProblem
}

/** The time since a process last restarted, or infinity if it never has. */
export type SinceRestart = (process: string) => number

export function on<T extends ApiObject>(
  kind: Kind<T>,
  check: (change: ObjectChange<T>, view: ComponentView) => ReadProblem,
): SafetyRule {
  return { kind, check: trusted(check) }
}

/** Judges new objects. */
export function onCreate<T extends ApiObject>(
  kind: Kind<T>,
  check: (
    object: NoInfer<LoggedObject<T>>,
    view: ComponentView,
    change: NoInfer<ObjectChange<T>>,
  ) => ReadProblem,
): SafetyRule {
  return on(kind, (change, view) =>
    change.after && !change.before ? check(change.after, view, change) : undefined,
  )
}

/** Judges changes of an object that exists afterwards. */
export function onUpdate<T extends ApiObject>(
  kind: Kind<T>,
  check: (
    before: NoInfer<LoggedObject<T>>,
    after: NoInfer<LoggedObject<T>>,
    view: ComponentView,
    change: NoInfer<ObjectChange<T>>,
  ) => ReadProblem,
): SafetyRule {
  return on(
    kind,
    (change, view) => change.before && change.after && check(change.before, change.after, view, change),
  )
}

/** Judges the first step of a deletion. */
export function onDelete<T extends ApiObject>(
  kind: Kind<T>,
  check: (
    object: NoInfer<LoggedObject<T>>,
    view: ComponentView,
    change: NoInfer<ObjectChange<T>>,
  ) => ReadProblem,
): SafetyRule {
  return on(kind, (change, view) =>
    change.before && beginsDeletion(change) ? check(change.before, view, change) : undefined,
  )
}

export function beginsDeletion({ before, after }: ObjectChange<ApiObject>): boolean {
  return isLive(before) && !isLive(after)
}

/** Whether the object exists and is not being deleted. */
export function isLive(object: ApiObject | undefined): boolean {
  return object !== undefined && object.metadata.deletionTimestamp === undefined
}

export function removesFinalizer({ before, after }: ObjectChange<ApiObject>, finalizer: string): boolean {
  return (
    Boolean(before?.metadata.finalizers?.includes(finalizer)) &&
    !after?.metadata.finalizers?.includes(finalizer)
  )
}

/** Returns `problem` if the condition holds. */
export function problemIf(condition: unknown, problem: string): ReadProblem {
  return condition ? problem : undefined
}

/** Returns `problem` unless the condition holds. */
export function unless(condition: unknown, problem: string): ReadProblem {
  return condition ? undefined : problem
}

/** The first problem of any object, prefixed with its name. */
export function firstProblem<T extends ApiObject>(
  objects: readonly T[],
  find: (object: T) => ReadProblem,
): ReadProblem {
  for (const object of objects) {
    const problem = find(object)
    if (problem !== undefined) return `${object.kind} ${keyOf(object)} ${problem}`
  }
  return undefined
}

export function ownedBy<T extends ApiObject>(objects: readonly T[], uid: string | undefined): T[] {
  return objects.filter((object) => controllerOf(object)?.uid === uid)
}

export function countUids(objects: readonly ApiObject[]): number {
  return new Set(objects.map(({ metadata }) => metadata.uid)).size
}

/**
 * The author of the change. Undefined if the requests that may have made it come from different leaders or
 * components.
 */
export function authorOf({ causes }: ObjectChange<ApiObject>): string | undefined {
  const [first] = causes
  const isClear = causes.every(
    ({ origin }) => origin.author === first?.origin.author && origin.term === first.origin.term,
  )
  return isClear ? first?.origin.author : undefined
}

export function changeTermOf({ causes }: ObjectChange<ApiObject>): ObservedTerm | undefined {
  return causes[0]?.origin.term
}

/** The log as a component may have seen it when it made a change. */
export class ComponentView {
  readonly objects: ObjectLog
  readonly wallMs: number
  readonly #findHorizon: () => number
  #horizon: number | undefined

  constructor(objects: ObjectLog, wallMs: number, findHorizon: () => number) {
    this.objects = objects
    this.wallMs = wallMs
    this.#findHorizon = findHorizon
  }

  /** The newest revision that has surely reached every cache. The states from then on are *recent*. */
  get horizon(): number {
    this.#horizon ??= this.#findHorizon()
    return this.#horizon
  }

  /** The wall time at the horizon. The component has read its clock at this time or later. */
  get horizonWallMs(): number {
    const { changes } = this.objects
    const horizonMs = changes[indexAfter(changes, this.horizon) - 1]?.atMs ?? 0
    return this.wallMs - ((changes.at(-1)?.atMs ?? 0) - horizonMs)
  }

  /** The recent states of a name, oldest first. Undefined stands for its absence. */
  states<T extends ApiObject>(
    kind: Storage<T>,
    namespace: string | undefined,
    name: string,
  ): (LoggedObject<T> | undefined)[] {
    return this.objects.states(kind, objectKey(namespace, name), this.horizon)
  }

  /**
   * The states that a live read of `name` can have returned after the object of the change `seen` was
   * created. Unlike a cache, a live read is never older than an object that its sender has already seen.
   */
  statesSince<T extends ApiObject>(
    seen: ObjectChange<ApiObject>,
    kind: Storage<T>,
    name: string,
  ): (LoggedObject<T> | undefined)[] {
    const creation = this.objects.history(seen.kind, seen.key).findLast(({ before }) => !before)
    const key = objectKey(seen.before?.metadata.namespace, name)
    return this.objects.states(kind, key, Math.max(this.horizon, creation?.revision ?? 0))
  }

  /** The recent versions of one object. */
  versionsOf<T extends ApiObject>(kind: Storage<T>, { metadata }: Identified<object>): LoggedObject<T>[] {
    const { namespace, name, uid } = metadata
    return this.states(kind, namespace, name)
      .map((state) => (state && state.metadata.uid === uid ? state : undefined))
      .filter(isDefined)
  }

  /** The recent versions of the object's controller. */
  owners<T extends ApiObject>(kind: Storage<T>, object: ApiObject): LoggedObject<T>[] {
    const owner = controllerOf(object)
    if (!owner) return []
    const { name, uid } = owner
    return this.versionsOf(kind, { metadata: { namespace: object.metadata.namespace, name, uid } })
  }

  /** The recent versions of all objects. */
  all<T extends ApiObject>(kind: Storage<T>, namespace?: string): LoggedObject<T>[] {
    return this.objects.versions(kind, namespace, this.horizon)
  }

  /** The objects that have existed and satisfied `holds` in every recent state. */
  matchingInEveryRecentState<T extends ApiObject>(
    kind: Storage<T>,
    namespace: string | undefined,
    holds: (object: LoggedObject<T>) => unknown,
  ): LoggedObject<T>[] {
    return this.objects
      .list(kind, namespace)
      .filter(({ metadata }) =>
        this.states(kind, metadata.namespace, metadata.name).every(
          (state) => state?.metadata.uid === metadata.uid && holds(state),
        ),
      )
  }

  /**
   * Whether the leader of `term` must know of the change: either the change is that leader's own acknowledged
   * write, or it is no later than the horizon.
   */
  isKnown(change: ObjectChange<ApiObject>, term: ObservedTerm | undefined): boolean {
    const isOwn = change.causes.every(({ origin, outcome }) => origin.term === term && outcome !== 'unknown')
    return change.revision <= this.horizon || (change.causes.length > 0 && isOwn)
  }
}
