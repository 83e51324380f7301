/** A watch cache event: one change to one key, with the previous state. */
import type { StoredObject } from '../storage/stored-object.ts'
import { storedPodNodeName } from './node-index.ts'

type WatchType = 'ADDED' | 'MODIFIED' | 'DELETED'

/** Immutable except for memoized encodings, which all watchers share. */
export class CacheEvent {
  readonly revision: number
  readonly key: string
  /** The object after the change. Undefined for a delete. */
  readonly current: StoredObject | undefined
  /** The object before the change. Undefined for a create. */
  readonly previous: StoredObject | undefined
  #last: StoredObject | undefined
  #nodeNames: readonly string[] | undefined
  #encoded: Map<string, Uint8Array> | undefined
  #isForgotten = false

  constructor(options: {
    revision: number
    key: string
    current: StoredObject | undefined
    previous: StoredObject | undefined
  }) {
    this.revision = options.revision
    this.key = options.key
    this.current = options.current
    this.previous = options.previous
  }

  get sizeBytes(): number {
    return this.retainedBytes + (this.current?.value.length ?? 0)
  }

  /** The memory that only this event keeps in use. */
  get retainedBytes(): number {
    return this.previous?.value.length ?? 0
  }

  /** For a pod: the distinct nodes that it is on before and after the change. */
  get nodeNames(): readonly string[] {
    this.#nodeNames ??= [...new Set([this.previous, this.current].map(storedPodNodeName))].filter(
      (name) => name !== '',
    )
    return this.#nodeNames
  }

  /** The previous state with this change's revision, as a DELETED event carries it. */
  lastState(): StoredObject | undefined {
    this.#last ??= this.previous?.at(this.revision)
    return this.#last
  }

  /**
   * Releases memoized data, once no watcher is expected to read this event soon. A decoded object is twice
   * the size of its bytes, and most are not read again before their next change.
   */
  forget(): void {
    this.#isForgotten = true
    this.#encoded = undefined
    this.#last = undefined
    this.previous?.forget()
    this.current?.forget()
  }

  /** Encodes this change once per event type and media type, for all watchers. */
  encoded(form: string, encode: () => Uint8Array): Uint8Array {
    if (this.#isForgotten) return encode()
    this.#encoded ??= new Map()
    const known = this.#encoded.get(form)
    if (known) return known
    const bytes = encode()
    this.#encoded.set(form, bytes)
    return bytes
  }
}

/** An event as it is delivered to one watcher. */
export interface WatcherEvent {
  readonly type: WatchType
  readonly object: StoredObject
  /** The cache event, which memoizes encodings. Undefined for synthetic initial events. */
  readonly source: CacheEvent | undefined
}

/**
 * Applies a watcher's selector to a change. An object that starts to match is ADDED. One that stops matching
 * is DELETED, with its last matching state and the new resourceVersion.
 */
export function selectedEventOf(
  event: CacheEvent,
  matches: (object: StoredObject) => boolean,
): WatcherEvent | undefined {
  const isIn = event.current !== undefined && matches(event.current)
  const wasIn = event.previous !== undefined && matches(event.previous)
  if (isIn && event.current)
    return { type: wasIn ? 'MODIFIED' : 'ADDED', object: event.current, source: event }
  const last = wasIn ? event.lastState() : undefined
  return last ? { type: 'DELETED', object: last, source: event } : undefined
}
