/**
 * The acknowledged writes of a run, what the user has agreed to lose, and the oracles that compare the two.
 */
import { sometimes } from '../../../platform/coverage.ts'
import { prefixEnd, type StoreClient } from '../../../store/client/index.ts'
import type { Simulation } from '../simulation.ts'

interface Write {
  readonly key: string
  readonly revision: number
  readonly startMs: number
  readonly endMs: number
}

/** What a confirmation prompt, or the choice of a backup, gives up. */
export interface Waiver {
  /** The new store must have the writes up to this revision. */
  readonly keptRevision: number
  /** Other machines may go on writing to the old store, whose writes are discarded. */
  readonly warnsOfOldStore: boolean
}

const prefix = '/writes/'

export class Ledger {
  readonly #simulation: Simulation
  readonly #revisions = new Map<number, string>()
  /** In the order of their acknowledgement. */
  #writes: Write[] = []
  #waivers: Waiver[] = []
  #count = 0
  /** Where the store began that the last check found. */
  #firstRevision = 0

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  get length(): number {
    return this.#writes.length
  }

  get highestRevision(): number {
    return this.#writes.reduce((highest, { revision }) => Math.max(highest, revision), 0)
  }

  /** Returns whether the write was acknowledged. */
  async write(store: StoreClient): Promise<boolean> {
    const { world } = this.#simulation
    const [key, startMs] = [`${prefix}${this.#count++}`, world.nowMs]
    const put = { type: 'put', key: Buffer.from(key), value: new Uint8Array() } as const
    const response = await store.txn({ compare: [], success: [put], failure: [] }).catch(() => undefined)
    if (response === undefined) return false
    const { revision } = response
    if (this.#revisions.has(revision))
      this.#simulation.violate(
        'revisions',
        `${key} and ${this.#revisions.get(revision)} both got revision ${revision}`,
      )
    this.#revisions.set(revision, key)
    this.#writes.push({ key, revision, startMs, endMs: world.nowMs })
    return true
  }

  waive(waiver: Waiver): void {
    this.#waivers.push(waiver)
  }

  /** Call it when the cluster is healthy. A waiver counts only if a new store has replaced the old one. */
  async check(store: StoreClient, firstRevision: number): Promise<void> {
    const writes = [...this.#writes]
    const key = Buffer.from(prefix)
    const { kvs } = await store.range({ key, rangeEnd: prefixEnd(key), keysOnly: true })
    const stored = new Set(kvs.map((kv) => Buffer.from(kv.key).toString()))
    const waiver = firstRevision === this.#firstRevision ? undefined : this.#waivers.at(-1)
    const isAbandoned = ({ revision }: Write) =>
      waiver !== undefined && revision > waiver.keptRevision && revision < firstRevision
    const missing = writes.filter((write) => !stored.has(write.key))
    const [lost, ...more] = missing.filter((write) => !isAbandoned(write))
    if (lost)
      this.#simulation.violate(
        'durability',
        `${lost.key} (revision ${lost.revision}) and ${more.length} more acknowledged writes are gone`,
      )
    sometimes('operations: a rebuild discards writes that the user gave up', missing.length > 0)
    this.#checkOrder(waiver?.warnsOfOldStore ? writes.filter((write) => !isAbandoned(write)) : writes)
    this.#writes = this.#writes.filter((write) => !missing.includes(write) && !isAbandoned(write))
    this.#waivers = []
    this.#firstRevision = firstRevision
  }

  /** With one store at a time, a write that starts after another has ended gets a higher revision. */
  #checkOrder(writes: readonly Write[]): void {
    let highest: Write | undefined
    for (const write of writes) {
      if (highest && highest.revision > write.revision && highest.endMs < write.startMs)
        return this.#simulation.violate(
          'one store',
          `${write.key} got revision ${write.revision} after ${highest.key} had got ${highest.revision}, so two stores accept writes`,
        )
      if (write.revision > (highest?.revision ?? 0)) highest = write
    }
  }
}
