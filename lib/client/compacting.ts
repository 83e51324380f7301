/**
 * Reduces the memory of cached objects.
 *
 * As in kube-controller-manager, they have no `managedFields`, which are nearly half of a pod. An update
 * without them keeps the stored ones. They also share equal parts, because the pods of a workload differ in
 * little but their names, addresses and times.
 */
import { isNumber } from '../api/meta/int64.ts'
import type { ApiObject, WatchEvent } from './api-client.ts'
import type { Informer } from './informer.ts'
import type { ReflectorOptions } from './reflector.ts'

type Tree = Record<string, unknown>

type Source<T> = ReflectorOptions<T>['client']

/** Compacts each page as it arrives, so that a long list never exists in full size. */
export function compacting<T extends ApiObject>(
  source: Source<T>,
  cache: Pick<Informer<T>, 'get'>,
): Source<T> {
  let last: T | undefined
  const compact = (object: T): T => {
    const { managedFields, ...metadata } = object.metadata
    const trimmed = managedFields === undefined ? object : { ...object, metadata }
    // Lists are sorted by name and changes come in bursts, so the previous object probably belongs to the
    // same workload.
    share(trimmed, last, cache.get(metadata.namespace, metadata.name ?? ''))
    last = trimmed
    return trimmed
  }
  return {
    list: async (options) => {
      const page = await source.list(options)
      return { ...page, items: page.items.map(compact) }
    },
    watch: async (options) => {
      const stream = await source.watch(options)
      const read = async (): Promise<WatchEvent<T> | undefined> => {
        const event = await stream.read()
        return event && event.type !== 'BOOKMARK' ? { ...event, object: compact(event.object) } : event
      }
      return { ...stream, read }
    },
  }
}

/**
 * Returns `first` or `second` if it equals `value`, including the order of its keys. Otherwise it returns
 * `value`, after replacing its parts likewise.
 */
export function share(value: unknown, first: unknown, second: unknown): unknown {
  // Return `first` or `second` and not `value`, because two equal strings can still be separate copies in
  // memory.
  if (value === first) return first
  if (value === second) return second
  if (!isTree(value) || Object.isFrozen(value)) return value
  const one = treeLike(value, first)
  const other = treeLike(value, second)
  if (!one && !other) return value
  const keys = Object.keys(value)
  let isFirst = hasKeys(one, keys)
  let isSecond = hasKeys(other, keys)
  for (const key of keys) {
    const part = share(value[key], partOf(one, key), partOf(other, key))
    value[key] = part
    isFirst &&= part === one?.[key]
    isSecond &&= part === other?.[key]
  }
  if (isFirst) return first
  return isSecond ? second : value
}

function isTree(value: unknown): value is Tree {
  return typeof value === 'object' && value !== null && !isNumber(value)
}

function treeLike(value: Tree, candidate: unknown): Tree | undefined {
  return isTree(candidate) && Array.isArray(candidate) === Array.isArray(value) ? candidate : undefined
}

function partOf(tree: Tree | undefined, key: string): unknown {
  return tree && Object.hasOwn(tree, key) ? tree[key] : undefined
}

function hasKeys(tree: Tree | undefined, keys: readonly string[]): boolean {
  const own = tree && Object.keys(tree)
  return own?.length === keys.length && own.every((key, index) => key === keys[index])
}
