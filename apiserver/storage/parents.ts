/**
 * A write depends on its parents: the objects that contain it, such as its namespace and its CRD. A request
 * takes them from a cache, and admission can be slow, so its transaction compares each parent again.
 * See docs/decisions/write-fences.md.
 *
 * The transaction first expects the revision that the request has seen. If the parent has changed but still
 * admits the write, the next attempt only expects that its deletion has not begun. Updates of a parent thus
 * cannot starve the writes in it. The write that begins a deletion also puts a marker, which is removed with
 * the parent:
 *
 *     /registry/skedia/terminating/namespaces/<name>
 */
import type { Compare, TxnOperation, StoreClient } from '../../store/client/store-client.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { keyBytes } from './keys.ts'
import type { StoredObject } from './stored-object.ts'

const parentKey = /^\/registry\/(namespaces|servicecidrs|apiextensions\.k8s\.io\/customresourcedefinitions)\//

export interface Parent {
  readonly key: string
  /** The parent's revision when the request checked it. */
  readonly revision: number
  /** Whether that revision has been current at some time during the request. */
  readonly isConfirmed: boolean
  /**
   * Returns the error to refuse the write with, if the parent's current state no longer admits it. A
   * confirmed parent that was deleted and recreated under the same name counts as absent.
   */
  readonly refusalBy: (current: StoredObject | undefined, wasConfirmed: boolean) => Error | undefined
}

/** Both methods are linearizable. */
export interface ParentReader extends Pick<StoreClient, 'range'> {
  get(key: string): Promise<StoredObject | undefined>
}

interface Seen extends Parent {
  /**
   * Set once the parent has changed. These comparisons then replace that of `revision`, and hold until the
   * parent's deletion begins.
   */
  readonly untilDeleted?: readonly Compare[]
}

/** The parents of one request. */
export class Parents {
  readonly #reader: ParentReader
  readonly #seen = new Map<string, Seen>()
  #refusal: Error | undefined

  constructor(reader: ParentReader) {
    this.#reader = reader
  }

  /** Ignores a parent that was added before. */
  add(parent: Parent): void {
    if (!this.#seen.has(parent.key)) this.#seen.set(parent.key, parent)
  }

  /**
   * Returns the comparisons that a write adds to its transaction. A comparison that has failed never holds
   * again. @throws the refusal of a parent
   */
  compares(): readonly Compare[] {
    if (this.#refusal) throw this.#refusal
    return [...this.#seen.values()].flatMap(
      ({ key, revision, untilDeleted }) =>
        untilDeleted ?? { key: keyBytes(key), target: 'mod', operator: '=', value: revision },
    )
  }

  /**
   * Reads the parents from the store, and checks that they still admit the write. @throws the refusal of a
   * parent; StoreError
   */
  async confirm(): Promise<void> {
    await Promise.all([...this.#seen.values()].map((parent) => this.#confirm(parent)))
    if (this.#refusal) throw this.#refusal
  }

  async #confirm(parent: Seen): Promise<void> {
    const { key, revision, isConfirmed } = parent
    // Read the revision without the value first, because a CRD can be a megabyte in size and rarely changes.
    const response = await this.#reader.range({ key: keyBytes(key), keysOnly: true })
    const { createRevision = 0, modRevision = 0 } = response.kvs[0] ?? {}
    if (modRevision === revision) {
      this.#seen.set(key, { ...parent, isConfirmed: true })
      return
    }
    const isGone = createRevision === 0 || (isConfirmed && createRevision > revision)
    this.#refusal ??= parent.refusalBy(isGone ? undefined : await this.#reader.get(key), isConfirmed)
    sometimes('storage: a parent has changed and refuses a write', this.#refusal !== undefined)
    const untilDeleted: readonly Compare[] = [
      { key: keyBytes(key), target: 'create', operator: '=', value: createRevision },
      { key: markerOf(key), target: 'mod', operator: '<', value: response.revision + 1 },
    ]
    this.#seen.set(key, { ...parent, revision: modRevision, isConfirmed: true, untilDeleted })
  }
}

/**
 * Returns the operations that put a parent's terminating marker when its deletion begins, or delete the
 * marker together with the parent.
 */
export function markerOperations(key: string, type: 'put' | 'delete'): readonly TxnOperation[] {
  if (!parentKey.test(key)) return []
  return [type === 'put' ? { type, key: markerOf(key), value: keyBytes('{}') } : { type, key: markerOf(key) }]
}

function markerOf(key: string): Uint8Array {
  return keyBytes(key.replace('/registry/', '/registry/skedia/terminating/'))
}
