/**
 * Compares gets, lists and watches with the log. A response must be the state at one revision, and as fresh
 * as the request demands. A watch must deliver every selected change once and in order.
 */
import type { KubeObject } from '../../../lib/api/kind.ts'
import { deepEqual } from '../../../lib/api/meta/json.ts'
import {
  keyOf,
  type ListOptions,
  type ListResult,
  type WatchEvent,
  type WatchOptions,
} from '../../../lib/client/index.ts'
import { storeRevisionOf } from '../../../lib/client/model/object-log.ts'
import type { ModelSelection } from '../../../lib/client/model/read-model.ts'

/** A description of what is wrong, or undefined. */
export type ReadProblem = string | undefined

/**
 * The store's revisions while a request was in flight. `floor` is the revision when the request was sent, and
 * `ceiling` is an upper bound on the revision when the response arrived.
 */
export interface Window {
  readonly floor: number
  readonly ceiling: number
}

/** Where an earlier page of a list ended. */
export interface PageEnd {
  readonly revision: number
  readonly key: string
}

export function describeObject(object: KubeObject | undefined): string {
  return object ? `${keyOf(object)}@${object.metadata.resourceVersion}` : 'nothing'
}

/** The oldest revision that a read may return. */
export function oldestAllowed(resourceVersion: string | undefined, { floor }: Window): number {
  return resourceVersion ? Number(resourceVersion) : floor
}

export function listProblem(
  selection: ModelSelection,
  request: { readonly options: ListOptions; readonly window: Window; readonly after: PageEnd | undefined },
  list: ListResult<KubeObject>,
): ReadProblem {
  const { options, window, after } = request
  const { resourceVersion, resourceVersionMatch: match, limit = 0 } = options
  const at = Number(list.resourceVersion)
  const oldest = after?.revision ?? oldestAllowed(resourceVersion, window)
  const isExact = after || match === 'Exact' || (!match && limit > 0 && Number(resourceVersion) > 0)
  const newest = isExact ? Math.min(oldest, window.ceiling) : window.ceiling
  if (!(at >= oldest && at <= newest)) return `has version ${at}, expected ${oldest} to ${newest}`
  if (limit > 0 && resourceVersion !== '0' && list.items.length > limit)
    return `has ${list.items.length} items`
  const rest = selection.listAt(at).filter((object) => keyOf(object) > (after?.key ?? ''))
  const expected = list.continue ? rest.slice(0, limit) : rest
  if (deepEqual(list.items, expected)) return undefined
  const found = list.items.map(describeObject).join(' ')
  const stored = expected.map(describeObject).join(' ')
  return `has [${found}] at version ${at}, where the store had [${stored}]${found === stored ? ' with other content' : ''}`
}

/** One explanation of the events so far: the watch began at some revision and has reached `position`. */
interface Cursor {
  position: number
  /** The initial events that are still due, by key. */
  readonly initial: Map<string, KubeObject>
}

export class WatchCheck {
  readonly #selection: ModelSelection
  #cursors: readonly Cursor[]
  #isInitialEndDue: boolean
  readonly #allowsBookmarks: boolean
  /** The revision that the first bookmark must have reached, if the watch has asked to catch up. */
  #catchesUpTo: number | undefined

  /**
   * A watch without a resourceVersion does not say at which revision it began, so the checker keeps a cursor
   * for every possible start.
   */
  constructor(selection: ModelSelection, options: WatchOptions, window: Window) {
    const { resourceVersion, sendInitialEvents, allowWatchBookmarks } = options
    const oldest = oldestAllowed(resourceVersion, window)
    const isResume = Number(resourceVersion) > 0 && !sendInitialEvents
    const later = isResume
      ? []
      : [...selection.eventsAfter(oldest)].map(({ object }) => storeRevisionOf(object))
    const hasInitial = sendInitialEvents ?? !isResume
    this.#selection = selection
    this.#allowsBookmarks = allowWatchBookmarks !== false
    this.#isInitialEndDue = Boolean(sendInitialEvents && allowWatchBookmarks)
    this.#catchesUpTo = options.resourceVersionMatch === 'CatchUp' ? window.floor : undefined
    this.#cursors = [oldest, ...later.filter((revision) => revision <= window.ceiling)].map((position) => ({
      position,
      initial: new Map((hasInitial ? selection.listAt(position) : []).map((each) => [keyOf(each), each])),
    }))
  }

  /** Checks the next event of the watch. `ceiling` is an upper bound on the store's revision. */
  check(event: WatchEvent<KubeObject>, ceiling: number): ReadProblem {
    if (event.type === 'BOOKMARK' && !this.#allowsBookmarks) return 'got a bookmark, which it does not allow'
    const last = this.#cursors.at(-1)
    this.#cursors = this.#cursors.filter((cursor) => this.#advance(cursor, event, ceiling))
    if (event.type === 'BOOKMARK') {
      this.#isInitialEndDue = false
      this.#catchesUpTo = undefined
    }
    if (this.#cursors.length > 0 || !last) return undefined
    const found = event.type === 'BOOKMARK' ? event.resourceVersion : describeObject(event.object)
    return `at version ${last.position} got ${event.type} ${found}, expected ${this.#due(last) ?? 'nothing'}`
  }

  /** Describes an event that has not been delivered. */
  findLag(): ReadProblem {
    const due = this.#cursors.map((cursor) => this.#due(cursor))
    return due.includes(undefined) ? undefined : due[0]
  }

  #due({ position, initial }: Cursor): string | undefined {
    const [first] = initial.values()
    if (first) return `the initial ${describeObject(first)}`
    if (this.#isInitialEndDue) return 'the end of the initial events'
    const next = this.#selection.eventsAfter(position).next().value
    return next && `${next.type} ${describeObject(next.object)}`
  }

  #advance(cursor: Cursor, event: WatchEvent<KubeObject>, ceiling: number): boolean {
    const { position, initial } = cursor
    if (initial.size > 0) {
      if (event.type !== 'ADDED') return false
      const key = keyOf(event.object)
      return deepEqual(initial.get(key), event.object) && initial.delete(key)
    }
    const next = this.#selection.eventsAfter(position).next().value
    const at = event.type === 'BOOKMARK' ? Number(event.resourceVersion) : storeRevisionOf(event.object)
    const isValid =
      event.type === 'BOOKMARK'
        ? event.isInitialEventsEnd === (this.#isInitialEndDue || this.#catchesUpTo !== undefined) &&
          at >= Math.max(position, this.#catchesUpTo ?? 0) &&
          at <= ceiling &&
          !(next && storeRevisionOf(next.object) <= at)
        : !this.#isInitialEndDue && deepEqual(event, next)
    if (isValid) cursor.position = at
    return isValid
  }
}
