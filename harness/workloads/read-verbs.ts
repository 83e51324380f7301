/** Gets, lists, watches and informers on any kind. The audit checks what they receive. */
import type { Kind } from '../../api/kind.ts'
import { deepEqual } from '../../api/meta/json.ts'
import { anyKind } from '../../api/meta/kind-definition.ts'
import {
  type ApiObject,
  Cache,
  keyOf,
  type ListOptions,
  type ReflectorTarget,
  runReflector,
  type SelectorOptions,
} from '../../client/index.ts'
import { revisionOf, type Stored } from '../../client/model/object-log.ts'
import { Selection } from '../../client/model/read-model.ts'
import { describeObject, listProblem, WatchCheck } from '../objects/read-checks.ts'
import type { User } from './user.ts'
import { flag, rarely, type Verb, verb } from './workload.ts'

/** Versions at the edges of the store, of a watch cache, and of a cache's window of recent changes. */
const versions = ['unset', 'unset', 'any', 'store', 'ahead', 0, 1, 2, 3, 5, 9] as const

/** A selector with a dot is a field selector. */
export function readVerbs<T extends ApiObject>(
  typed: Kind<T>,
  names: readonly string[],
  selectors: readonly string[],
): Readonly<Record<string, Verb>> {
  const kind = anyKind(typed)
  const scope = { selector: ['', '', ...selectors], isClusterWide: rarely }
  const scoped = (user: User, isClusterWide: boolean): User => (isClusterWide ? user.in('') : user)
  return {
    get: verb({ name: names, version: versions }, (user, { name, version }) =>
      user.of(kind).get(name, { resourceVersion: versionOf(user, kind, version) }),
    ),
    list: verb(
      {
        ...scope,
        version: versions,
        match: ['', 'NotOlderThan', 'Exact'],
        limit: [0, 1, 2],
        pauseMs: [0, 20, 400],
      },
      async (user, { selector, isClusterWide, version, match, limit, pauseMs }) => {
        const client = scoped(user, isClusterWide).of(kind)
        const resourceVersion = versionOf(user, kind, version)
        const options: ListOptions = { ...selectorOf(selector), limit: limit || undefined }
        const resourceVersionMatch = (Number(resourceVersion) > 0 && match) || undefined
        let page = await client.list({ ...options, resourceVersion, resourceVersionMatch })
        while (page.continue) {
          await user.sleep(pauseMs)
          page = await client.list({ ...options, continue: page.continue })
        }
      },
    ),
    watch: verb(
      { ...scope, version: versions, hasInitial: rarely, hasBookmarks: [true, true, false], seconds: [1, 2] },
      async (user, { selector, isClusterWide, version, hasInitial, hasBookmarks, seconds }) => {
        const stream = await scoped(user, isClusterWide)
          .of(kind)
          .watch({
            ...selectorOf(selector),
            ...(hasInitial && { sendInitialEvents: true, resourceVersionMatch: 'NotOlderThan' }),
            resourceVersion: versionOf(user, kind, version),
            allowWatchBookmarks: hasBookmarks || hasInitial,
            timeoutSeconds: seconds,
          })
        while (await stream.read());
      },
    ),
    inform: verb({ ...scope, isClusterWide: flag }, async (user, { selector, isClusterWide }) =>
      inform(scoped(user, isClusterWide), kind, selectorOf(selector)),
    ),
  }
}

function selectorOf(text: string): SelectorOptions {
  if (text === '') return {}
  return text.includes('.') ? { fieldSelector: text } : { labelSelector: text }
}

/** A number counts back through the kind's changes. */
function versionOf(
  { context: { objects } }: User,
  kind: Kind,
  version: (typeof versions)[number],
): string | undefined {
  if (version === 'unset') return undefined
  if (version === 'any') return '0'
  if (typeof version === 'string') return String(objects.revision + (version === 'ahead' ? 2 : 0))
  return String(objects.changesOf(kind).at(-1 - version)?.revision ?? 1)
}

/** Runs an informer until the end. It must never skip, repeat or reorder a change, and must catch up. */
function inform(user: User, kind: Kind, selectors: SelectorOptions): void {
  const { platform, objects, signal, check, expect } = user.context
  const name = `an informer of ${kind.resource} with ${JSON.stringify(selectors)}`
  const selection = new Selection(objects, { kind, namespace: user.namespace || undefined }, selectors)
  const cache = new Cache<Stored>({
    onHandlerError: (error) => check('informers', name, () => String(error)),
  })
  const handled = new Map<string, Stored>()
  const handle = (previous: Stored | undefined, next: Stored | undefined, key: string): void => {
    const known = handled.get(key)
    const isUpdate =
      previous &&
      next &&
      previous.metadata.uid === next.metadata.uid &&
      revisionOf(next) > revisionOf(previous)
    if (
      known?.metadata.uid !== previous?.metadata.uid ||
      (previous && next && !(isUpdate && known === previous))
    )
      check(
        'informers',
        name,
        () =>
          `went from ${describeObject(previous)} to ${describeObject(next)}, after ${describeObject(known)}`,
      )
    if (next) handled.set(key, next)
    else handled.delete(key)
  }
  cache.onChange({
    add: (object) => handle(undefined, object, keyOf(object)),
    update: (previous, next) => handle(previous, next, keyOf(next)),
    delete: (object) => handle(object, undefined, keyOf(object)),
  })
  let events: WatchCheck | undefined
  let floor = 0
  const target: ReflectorTarget<Stored> = {
    replace: (items, resourceVersion) => {
      const window = { floor, ceiling: Infinity }
      check('informers', name, () => {
        events = new WatchCheck(selection, { resourceVersion }, window)
        return listProblem(selection, { options: {}, window, after: undefined }, { items, resourceVersion })
      })
      cache.replace(items, resourceVersion)
    },
    apply: (event) => {
      if (event.type !== 'BOOKMARK') floor = revisionOf(event.object)
      check('informers', name, () => events?.check(event, Infinity))
      cache.apply(event)
    },
  }
  const client = user.api.resource(kind, user.namespace || undefined)
  const resourceVersionOf = ({ metadata }: Stored): string => metadata.resourceVersion
  runReflector(platform, { name, client, selectors, target, resourceVersionOf }, signal).catch(
    (error: unknown) => check('informers', name, () => String(error)),
  )
  expect(() => {
    const stored = selection.listAt(Infinity)
    const isComplete = (copy: readonly Stored[]): boolean =>
      copy.length === stored.length && stored.every((object) => copy.some((each) => deepEqual(each, object)))
    return isComplete(cache.list()) && isComplete([...handled.values()]) ? undefined : `${name} is behind`
  })
}
