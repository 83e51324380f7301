/**
 * Allocates cluster-unique values: Service IPs and node ports. Each allocation atomically creates a store
 * key, so two API servers never allocate the same value.
 *
 * A crash between allocating a value and writing its Service leaks the key. A later allocation reclaims it
 * after checking that the owner does not use it.
 */
import type { ObjectStorage } from '../storage/object-storage.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder()
/** The minimum age for reclaiming an orphan. A younger one may belong to a Service that is being created. */
const orphanAgeMs = 60_000

export interface Owner {
  readonly namespace: string
  readonly name: string
  readonly uid: string
}

interface Allocation extends Owner {
  readonly atMs: number
}

export interface AllocatorParts {
  readonly storage: ObjectStorage
  readonly nowMs: () => number
  /** Whether the owner still uses the allocated value. */
  readonly isHeld: (owner: Owner) => Promise<boolean>
}

export class Allocator {
  readonly #parts: AllocatorParts
  readonly #prefix: string

  /** @param prefix a key prefix such as `/registry/skedia/clusterips/` */
  constructor(parts: AllocatorParts, prefix: string) {
    this.#parts = parts
    this.#prefix = prefix
  }

  /** Returns false if the item is allocated to another owner. @throws StoreError */
  async take(item: string, owner: Owner): Promise<boolean> {
    const { storage, nowMs } = this.#parts
    const value = encoder.encode(JSON.stringify({ ...owner, atMs: nowMs() }))
    const result = await storage.put(this.#prefix + item, value, 0)
    if (result.outcome === 'written') return true
    if (!result.found) return false
    const allocation = parseAllocation(result.found.value)
    if (allocation.uid === owner.uid) return true
    if (nowMs() - allocation.atMs < orphanAgeMs || (await this.#parts.isHeld(allocation))) return false
    const taken = await storage.put(this.#prefix + item, value, result.found.revision)
    return taken.outcome === 'written'
  }

  /** Checks availability without allocating, for dry runs. */
  async isTaken(item: string): Promise<boolean> {
    return (await this.#parts.storage.get(this.#prefix + item)) !== undefined
  }

  /** Releases the item only if `uid` owns it. */
  async release(item: string, uid: string): Promise<void> {
    const { storage } = this.#parts
    const found = await storage.get(this.#prefix + item)
    if (found && parseAllocation(found.value).uid === uid) await storage.delete(found.key, found.revision)
  }
}

function parseAllocation(value: Uint8Array): Allocation {
  const parsed: Readonly<Record<string, unknown>> = Object.fromEntries(
    Object.entries(JSON.parse(decoder.decode(value)) ?? {}),
  )
  const text = (field: string) => String(parsed[field] ?? '')
  return { namespace: text('namespace'), name: text('name'), uid: text('uid'), atMs: Number(parsed['atMs']) }
}
