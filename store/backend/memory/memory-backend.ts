/**
 * An in-memory backend for the simulation and tests. The host acts as the disk and outlives the member. Like
 * LevelDB after power loss, `crash` can lose any batch written since the last checkpoint, not only the newest
 * ones.
 */
import { type Clock, sleep } from '../../../lib/platform/clock.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { Random } from '../../../lib/platform/random.ts'
import { BackendError } from '../../errors.ts'
import { fromKeyText, toKeyText } from '../../mvcc/key.ts'
import type {
  Backend,
  BackendEntry,
  BackendEvents,
  BackendHost,
  BackendRange,
  BackendSnapshot,
  BackendStatus,
  BackendWrite,
} from '../backend.ts'

type Contents = Map<string, Uint8Array>

/** One database on the simulated disk. */
interface Database {
  durable: Contents
  /** Batches that no checkpoint covers yet, oldest first. */
  pending: (readonly BackendWrite[])[]
  /** Incremented on each crash and open, which invalidates older backend handles. */
  generation: number
  isOpen: boolean
}

function applyBatch(contents: Contents, batch: readonly BackendWrite[]): void {
  for (const { key, value } of batch) {
    if (value === undefined) contents.delete(toKeyText(key))
    else contents.set(toKeyText(key), value)
  }
}

export interface MemoryBackendOptions {
  readonly clock: Clock
  /** How long a checkpoint takes. Default 5. */
  readonly checkpointMs?: number
  /** How long a close takes. Default 0. */
  readonly closeMs?: number
}

/** A simulated disk that holds one member's databases. */
export class MemoryBackendHost implements BackendHost {
  readonly #clock: Clock
  readonly #checkpointMs: number
  readonly #closeMs: number
  readonly #databases = new Map<string, Database>()
  #isFull = false

  constructor(options: MemoryBackendOptions) {
    this.#clock = options.clock
    this.#checkpointMs = options.checkpointMs ?? 5
    this.#closeMs = options.closeMs ?? 0
  }

  open(name: string, events: BackendEvents): Promise<Backend> {
    const found = this.#databases.get(name)
    const database = found ?? { durable: new Map(), pending: [], generation: 0, isOpen: false }
    if (database.isOpen) {
      return Promise.reject(new BackendError('locked', `backend ${name} is already open`))
    }
    this.#databases.set(name, database)
    database.isOpen = true
    database.generation += 1
    return Promise.resolve(
      new MemoryBackend(database, {
        clock: this.#clock,
        checkpointMs: this.#checkpointMs,
        closeMs: this.#closeMs,
        isFull: () => this.#isFull,
        events,
      }),
    )
  }

  list(): Promise<readonly string[]> {
    return Promise.resolve([...this.#databases.keys()].sort())
  }

  remove(name: string): Promise<void> {
    this.#databases.delete(name)
    return Promise.resolve()
  }

  /** Deletes all databases, as if the disk had been replaced. */
  wipe(): void {
    for (const database of this.#databases.values()) database.generation += 1
    this.#databases.clear()
  }

  /** Copies all databases. Returns a function that puts the copy back, while none is open. */
  saveCopy(): () => void {
    const saved = structuredClone(this.#databases)
    return () => {
      this.wipe()
      for (const [name, database] of structuredClone(saved))
        this.#databases.set(name, { ...database, isOpen: false })
    }
  }

  /** While the disk is full, checkpoints fail and batches do not become durable. */
  setFull(isFull: boolean): void {
    this.#isFull = isFull
  }

  /** Simulates power loss: keeps a random subset of the batches since the last checkpoint. */
  crash(random: Random): void {
    for (const database of this.#databases.values()) {
      const { pending } = database
      // The current log may be truncated anywhere, and the previous log may also have lost its tail.
      const kept = random.int(pending.length + 1)
      const holeStart = random.int(kept + 1)
      const holeEnd = random.int(3) === 0 ? holeStart : holeStart + random.int(kept - holeStart + 1)
      pending.forEach((batch, i) => {
        if (i < kept && (i < holeStart || i >= holeEnd)) applyBatch(database.durable, batch)
      })
      database.pending = []
      this.#release(database)
    }
  }

  /** Simulates SIGKILL: all writes survive in the page cache. */
  kill(): void {
    for (const database of this.#databases.values()) this.#release(database)
  }

  #release(database: Database): void {
    database.generation += 1
    database.isOpen = false
  }

  /** Flips one bit of a stored value whose key starts with `prefix`; false when there is none. */
  corrupt(prefix: string, random: Random): boolean {
    for (const database of this.#databases.values()) {
      for (const batch of database.pending) applyBatch(database.durable, batch)
      database.pending = []
      const keys = [...database.durable.keys()].filter((key) => key.startsWith(prefix)).sort()
      const key = keys[keys.length === 0 ? 0 : random.int(keys.length)]
      const value = key === undefined ? undefined : database.durable.get(key)
      if (key === undefined || value === undefined || value.length === 0) continue
      const damaged = Uint8Array.from(value)
      const at = random.int(damaged.length)
      damaged[at] = (damaged[at] ?? 0) ^ (1 << random.int(8))
      database.durable.set(key, damaged)
      return true
    }
    return false
  }
}

interface MemoryBackendContext {
  readonly clock: Clock
  readonly checkpointMs: number
  readonly closeMs: number
  readonly isFull: () => boolean
  readonly events: BackendEvents
}

class MemoryBackend implements Backend {
  readonly #database: Database
  readonly #context: MemoryBackendContext
  readonly #generation: number
  readonly #contents: Contents
  #sizeBytes = 0
  #isClosed = false

  constructor(database: Database, context: MemoryBackendContext) {
    this.#database = database
    this.#context = context
    this.#generation = database.generation
    this.#contents = new Map(database.durable)
    for (const batch of database.pending) applyBatch(this.#contents, batch)
    for (const value of this.#contents.values()) this.#sizeBytes += value.length
  }

  get #isAlive(): boolean {
    return this.#database.generation === this.#generation
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#contents.get(toKeyText(key))
  }

  write(batch: readonly BackendWrite[]): void {
    if (!this.#isAlive || batch.length === 0) return
    applyBatch(this.#contents, batch)
    for (const { value } of batch) this.#sizeBytes += value?.length ?? 0
    this.#database.pending.push(batch)
  }

  checkpoint(done: (error: BackendError | undefined) => void): void {
    const covered = this.#database.pending.length
    this.#context.clock.setTimer(this.#context.checkpointMs, () => {
      if (this.#isClosed) {
        done(new BackendError('io', 'cannot flush the memory backend: it was closed'))
        return
      }
      if (!this.#isAlive) return
      if (this.#context.isFull()) {
        done(new BackendError('no-space', 'cannot flush the memory backend: no space left (simulated)'))
        return
      }
      for (const batch of this.#database.pending.splice(0, covered)) {
        applyBatch(this.#database.durable, batch)
      }
      done(undefined)
    })
  }

  compactRange(_range: BackendRange, done: (error: BackendError | undefined) => void): void {
    this.#context.clock.setTimer(this.#context.checkpointMs, () => {
      if (this.#isAlive) done(undefined)
    })
  }

  openSnapshot(): BackendSnapshot {
    const contents = new Map(this.#contents)
    return { get: (key) => contents.get(toKeyText(key)), close: () => contents.clear() }
  }

  async *scan(range: BackendRange): AsyncGenerator<readonly BackendEntry[]> {
    const start = toKeyText(range.start)
    const end = toKeyText(range.end)
    const keys = [...this.#contents.keys()].filter((key) => key >= start && key < end).sort()
    const entries = keys
      .map((key): BackendEntry | undefined => {
        const value = this.#contents.get(key)
        return value === undefined ? undefined : [fromKeyText(key), value]
      })
      .filter(isDefined)
    for (let i = 0; i < entries.length; i += 1000) yield entries.slice(i, i + 1000)
  }

  status(): BackendStatus {
    const isFull = this.#context.isFull()
    return { sizeBytes: this.#sizeBytes + 4096, pendingBytes: 0, isFull }
  }

  async close(): Promise<void> {
    if (!this.#isAlive) return
    this.#isClosed = true
    this.#database.generation += 1
    if (this.#context.closeMs > 0) await sleep(this.#context.clock, this.#context.closeMs)
    this.#database.isOpen = false
  }
}
