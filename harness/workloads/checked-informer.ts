/** An informer that must never skip, repeat or reorder a change, and must catch up in the end. */
import type { Kind } from '../../lib/api/kind.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import {
  Cache,
  keyOf,
  type ReflectorTarget,
  runReflector,
  type SelectorOptions,
} from '../../lib/client/index.ts'
import { storeRevisionOf, type LoggedObject } from '../../lib/client/model/object-log.ts'
import { ModelSelection } from '../../lib/client/model/read-model.ts'
import { describeObject, listProblem, WatchCheck } from '../checkers/audit/read-checks.ts'
import type { SimUser } from './user.ts'

/** How long the informer runs before its pause. That is enough for a first list, unless a fault delays it. */
const beforePauseMs = 100

/** With `pauseMs`, the informer stops for that long and then resumes with its cache, as in a new leader. */
export async function inform(
  user: SimUser,
  kind: Kind,
  selectors: SelectorOptions,
  pauseMs?: number,
): Promise<void> {
  const { platform, objects, signal, check, expect } = user.context
  const name = `an informer of ${kind.resource} with ${JSON.stringify(selectors)}`
  const fail = (problem: unknown): void => check('informers', name, () => String(problem))
  const selection = new ModelSelection(objects, { kind, namespace: user.namespace || undefined }, selectors)
  const cache = new Cache<LoggedObject>({ onHandlerError: fail })
  const handled = handleChanges(cache, fail)
  let events: WatchCheck | undefined
  let floor = 0
  const target: ReflectorTarget<LoggedObject> = {
    replace: (items, resourceVersion) => {
      const window = { floor, ceiling: Infinity }
      check('informers', name, () => {
        events = new WatchCheck(selection, { resourceVersion }, window)
        return listProblem(selection, { options: {}, window, after: undefined }, { items, resourceVersion })
      })
      cache.replace(items, resourceVersion)
    },
    apply: (event) => {
      if (event.type !== 'BOOKMARK') floor = Math.max(floor, storeRevisionOf(event.object))
      check('informers', name, () => events?.check(event, Infinity))
      const isSynced = cache.hasSynced() || (event.type === 'BOOKMARK' && event.isInitialEventsEnd)
      cache.apply(event)
      if (cache.hasSynced() !== isSynced)
        fail(`is ${isSynced ? 'not' : 'already'} synced after ${event.type}`)
    },
  }
  const client = user.api.resource(kind, user.namespace || undefined)
  const resourceVersionOf = ({ metadata }: LoggedObject): string => metadata.resourceVersion
  const options = { name, client, selectors, target, resourceVersionOf }
  expect(() => {
    const stored = selection.listAt(Infinity)
    const isComplete = (copy: readonly LoggedObject[]): boolean =>
      copy.length === stored.length && stored.every((object) => copy.some((each) => deepEqual(each, object)))
    const isCurrent = cache.hasSynced() && isComplete(cache.list()) && isComplete([...handled.values()])
    return isCurrent ? undefined : `${name} is behind`
  })
  if (pauseMs !== undefined) {
    const pause = new AbortController()
    runReflector(platform, options, pause.signal).catch(fail)
    await user.sleep(beforePauseMs).finally(() => pause.abort())
    await user.sleep(pauseMs)
    cache.markStale()
    floor = objects.revision
    const resumed = { resourceVersion: cache.resourceVersion(), resourceVersionMatch: 'CatchUp' } as const
    const window = { floor, ceiling: Infinity }
    check('informers', name, () => {
      events = new WatchCheck(selection, resumed, window)
      return undefined
    })
  }
  runReflector(platform, { ...options, catchUpFrom: cache.resourceVersion() }, signal).catch(fail)
}

/**
 * Registers a handler on the cache, and returns the copy of the objects that the handler builds from its
 * notifications.
 */
function handleChanges(
  cache: Cache<LoggedObject>,
  fail: (problem: string) => void,
): ReadonlyMap<string, LoggedObject> {
  const handled = new Map<string, LoggedObject>()
  const handle = (previous: LoggedObject | undefined, next: LoggedObject | undefined, key: string): void => {
    const known = handled.get(key)
    const isUpdate =
      previous &&
      next &&
      previous.metadata.uid === next.metadata.uid &&
      storeRevisionOf(next) > storeRevisionOf(previous)
    if (
      known?.metadata.uid !== previous?.metadata.uid ||
      (previous && next && !(isUpdate && known === previous))
    )
      fail(`went from ${describeObject(previous)} to ${describeObject(next)}, after ${describeObject(known)}`)
    if (next) handled.set(key, next)
    else handled.delete(key)
  }
  cache.onChange({
    add: (object) => handle(undefined, object, keyOf(object)),
    update: (previous, next) => handle(previous, next, keyOf(next)),
    delete: (object) => handle(object, undefined, keyOf(object)),
  })
  return handled
}
