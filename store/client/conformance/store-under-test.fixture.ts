/**
 * The store that the conformance tests run against. It may be shared and contain other keys, so each test
 * uses only its own prefix and the revisions that it has observed.
 */
import t, { type Test } from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../../lib/platform/clock.ts'
import {
  type KeyValue,
  type StoreClient,
  StoreError,
  type TxnRequest,
  type Watch,
  type WatchBatch,
} from '../store-client.ts'

export interface StoreUnderTest {
  /** Has an endpoint for every member, in the order that `kill` uses. */
  readonly client: StoreClient
  /** Another client of the same store. */
  readonly connect: () => StoreClient
  readonly clock: Clock
  /** A key prefix reserved for this test. Ends with a slash. */
  readonly prefix: string
  /** Runs the simulation, if any, until the promise settles. */
  readonly settle: <T>(promise: Promise<T>) => Promise<T>
  readonly members: number
  /** Kills one member with SIGKILL. */
  readonly kill: (member: number) => Promise<void>
  /** Restarts a killed member and resolves when it is serving. */
  readonly restart: (member: number) => Promise<void>
  /** Closes the clients and undoes all faults. */
  readonly close: () => Promise<void>
}

export type CreateStore = (name: string) => Promise<StoreUnderTest>

const encoder = new TextEncoder()
const decoder = new TextDecoder()

export const encodeUtf8 = (text: string): Uint8Array => encoder.encode(text)
export const decodeUtf8 = (value: Uint8Array): string => decoder.decode(value)

/** Test helpers that take string keys and values, relative to the test's prefix. */
export class PrefixedStore {
  readonly store: StoreUnderTest

  constructor(store: StoreUnderTest) {
    this.store = store
  }

  key(name: string): Uint8Array {
    return encodeUtf8(`${this.store.prefix}${name}`)
  }

  /** Returns the key without the prefix. */
  nameOf(kv: KeyValue): string {
    return decodeUtf8(kv.key).slice(this.store.prefix.length)
  }

  /** A transaction of one put. */
  putOf(name: string, value: string, options?: { lease?: string; prevKv?: boolean }): TxnRequest {
    const put = { type: 'put' as const, key: this.key(name), value: encodeUtf8(value), ...options }
    return { compare: [], success: [put], failure: [] }
  }

  /** A transaction with one delete. `end` is also relative to the prefix. */
  deleteOf(name: string, end?: string): TxnRequest {
    const range = end === undefined ? {} : { rangeEnd: this.key(end) }
    return { compare: [], success: [{ type: 'delete' as const, key: this.key(name), ...range }], failure: [] }
  }

  /** @returns the revision of the put */
  async put(name: string, value: string): Promise<number> {
    return (await this.store.settle(this.store.client.txn(this.putOf(name, value)))).revision
  }

  async remove(name: string): Promise<number> {
    return (await this.store.settle(this.store.client.txn(this.deleteOf(name)))).revision
  }

  /** Advances time. */
  pass(durationMs: number): Promise<void> {
    return this.store.settle(sleep(this.store.clock, durationMs))
  }

  /** `a=1` for each key from `from` to `to`. */
  async list(from: string, to: string, revision?: number): Promise<readonly string[]> {
    const range = { key: this.key(from), rangeEnd: this.key(to), ...(revision ? { revision } : {}) }
    const { kvs } = await this.store.settle(this.store.client.range(range))
    return kvs.map((kv) => `${this.nameOf(kv)}=${decodeUtf8(kv.value)}`)
  }

  async get(name: string): Promise<KeyValue | undefined> {
    return (await this.store.settle(this.store.client.range({ key: this.key(name) }))).kvs[0]
  }

  /** Asserts that the promise rejects, and returns the reason. */
  async failure(promise: Promise<unknown>): Promise<unknown> {
    const nothing = Symbol('nothing')
    const outcome = await this.store.settle(
      promise.then(
        () => nothing,
        (error: unknown) => error,
      ),
    )
    if (outcome === nothing) throw new Error('expected a rejection')
    return outcome
  }

  /** Asserts that the promise rejects with a StoreError, and returns it. */
  async refusal(promise: Promise<unknown>): Promise<StoreError> {
    const error = await this.failure(promise)
    if (error instanceof StoreError) return error
    throw error
  }

  /** Reads `count` events. Returns them as `put a 7`, `delete a 8`, …, along with their batches. */
  async events(
    watch: Watch,
    count: number,
  ): Promise<{ readonly lines: readonly string[]; readonly batches: readonly WatchBatch[] }> {
    const lines: string[] = []
    const batches: WatchBatch[] = []
    while (lines.length < count) {
      const batch = defined(await this.store.settle(watch.read()), 'batch')
      batches.push(batch)
      for (const { type, kv } of batch.events) lines.push(`${type} ${this.nameOf(kv)} ${kv.modRevision}`)
    }
    return { lines, batches }
  }
}

/** Returns a function that declares a test with its own store, which is closed afterwards. */
export function conformanceTest(name: string, create: CreateStore) {
  return (claim: string, run: (t: Test, subject: PrefixedStore) => Promise<void>) =>
    t.test(`${name}: ${claim}`, async (t) => {
      const subject = new PrefixedStore(await create(claim))
      try {
        await run(t, subject)
      } finally {
        await subject.store.close()
      }
    })
}
