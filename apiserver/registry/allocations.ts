/**
 * Allocates cluster-unique values: Service IPs and node ports. Each allocation atomically creates a store
 * key, so two API servers never allocate the same value.
 *
 * A crash between allocating a value and writing its Service leaks the key. A later allocation reclaims it
 * after checking that the owner does not use it.
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Random } from '../../lib/platform/random.ts'
import { StoreError } from '../../store/client/store-client.ts'
import { type ObjectStorage, OutcomeUnknown } from '../storage/object-storage.ts'
import type { StoredObject } from '../storage/stored-object.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder()
/** The minimum age for reclaiming an orphan. A younger one may belong to a Service that is being created. */
const orphanAgeMs = 60_000
const conflictsMax = 30

export interface Owner {
  readonly namespace: string
  readonly name: string
  readonly uid: string
}

interface Allocation extends Owner {
  readonly atMs: number
}

/** An allocated item, with the store revision at which it was allocated. */
export interface Claim {
  readonly item: string
  readonly revision: number
}

export interface AllocatorParts {
  readonly random: Random
  readonly log: Log
  readonly storage: ObjectStorage
  readonly nowMs: () => number
  /** Whether the owner still uses the allocated value. */
  readonly isHeld: (owner: Owner, item: string) => Promise<boolean>
}

export class Allocator {
  readonly #parts: AllocatorParts
  readonly #prefix: string

  /** @param prefix a key prefix such as `/registry/skedia/clusterips/` */
  constructor(parts: AllocatorParts, prefix: string) {
    this.#parts = parts
    this.#prefix = prefix
  }

  /** Returns undefined if the item is allocated to another owner. @throws StoreError */
  async take(item: string, owner: Owner): Promise<Claim | undefined> {
    const { storage, nowMs, random, isHeld } = this.#parts
    const key = this.#prefix + item
    // The nonce distinguishes this write from that of a concurrent update if the response is lost.
    const value = encoder.encode(JSON.stringify({ ...owner, atMs: nowMs(), nonce: random.int(2 ** 31) }))
    let found: StoredObject | undefined
    for (let race = 0; race < conflictsMax; race += 1) {
      const allocation = found && parseAllocation(found.value)
      const isOwn = allocation?.uid === owner.uid
      if (allocation && !isOwn) {
        if (nowMs() - allocation.atMs < orphanAgeMs || (await isHeld(allocation, item))) return undefined
        sometimes('registry: a leaked allocation is reclaimed')
      }
      const result = await storage.put(key, value, found?.revision ?? 0)
      // If the owner already held the item, a concurrent update may be using it. Return revision 0, so that a
      // rollback does not release the item.
      if (result.outcome === 'written') return { item, revision: isOwn ? 0 : result.object.revision }
      found = result.found
    }
    return undefined
  }

  /** Checks availability without allocating, for dry runs. */
  async isTaken(item: string): Promise<boolean> {
    return (await this.#parts.storage.get(this.#prefix + item)) !== undefined
  }

  /**
   * Releases the item if `uid` owns it and has not taken it again since the claim's revision. A failure only
   * leaks the item, so it must not change the response to a write that has already been decided.
   */
  async release({ item, revision }: Claim, uid: string): Promise<void> {
    const { storage } = this.#parts
    try {
      const found = await storage.get(this.#prefix + item)
      if (found && found.revision <= revision && parseAllocation(found.value).uid === uid)
        await storage.delete(found.key, found.revision)
    } catch (error) {
      if (!(error instanceof StoreError || error instanceof OutcomeUnknown)) throw error
      sometimes('registry: an allocation leaks because its release fails')
      this.#parts.log.warn("cannot release a Service's address or port", { item, error: error.message })
    }
  }
}

function parseAllocation(value: Uint8Array): Allocation {
  const parsed: Readonly<Record<string, unknown>> = Object.fromEntries(
    Object.entries(JSON.parse(decoder.decode(value)) ?? {}),
  )
  const text = (field: string) => String(parsed[field] ?? '')
  return { namespace: text('namespace'), name: text('name'), uid: text('uid'), atMs: Number(parsed['atMs']) }
}
