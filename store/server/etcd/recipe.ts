/**
 * The shared basis of locks and elections: a queue of leased keys under a prefix, ordered by create revision.
 * The oldest key is the owner. Every other key waits for its predecessor, so a release wakes only one waiter.
 *
 *     prefix/lease-a  created 10   owner
 *     prefix/lease-b  created 12   waits for a
 *     prefix/lease-c  created 15   waits for b
 *
 * Source: etcd `client/v3/concurrency` key.go, mutex.go, session.go.
 */
import type { Caller } from '../../auth/actions.ts'
import { prefixEnd, StoreError, type TxnRequest } from '../../client/store-client.ts'
import { noId } from '../../../lib/platform/encoding/protobuf/field.ts'
import { toKeyRange } from '../../mvcc/key.ts'
import { isTombstone, recordFields, recordKey } from '../../mvcc/record.ts'
import type { TxnOutcome } from '../../txn/txn.ts'
import type { OutgoingEvent } from '../../watch/watch-hub.ts'
import { NotLeader } from '../responder.ts'
import type { Credentials } from '../auth.ts'
import type { ClientOperations } from '../authorized-operations.ts'
import type { RangeOutcome, ServiceRange } from '../key-values.ts'
import type { StoreService } from '../service.ts'
import { credentialsOf, type EtcdContext, type GrpcReply } from './calls.ts'

/** The TTL of the lease created for a request that has none. */
const sessionTtlSeconds = 60
const slash = 0x2f

/** The client canceled the call or disconnected. */
export class CallGone extends Error {
  constructor() {
    super('the client disconnected')
    this.name = 'CallGone'
  }
}

/**
 * Promise-based service operations for one call. A call can wait a long time while users change, so each
 * operation authenticates again.
 */
export class Recipe {
  readonly #service: StoreService
  readonly #credentials: Credentials
  #isGone = false
  #onGone: () => void = () => {}

  constructor({ service }: EtcdContext, { call }: Pick<GrpcReply, 'call'>) {
    this.#service = service
    this.#credentials = credentialsOf(call)
    call.onCancel = () => {
      this.#isGone = true
      this.#onGone()
    }
  }

  get isGone(): boolean {
    return this.#isGone
  }

  #caller(): Promise<Caller | undefined> {
    return new Promise((resolve, reject) => {
      this.#service.auth.callerOf(this.#credentials, (caller) => {
        if (caller instanceof StoreError) reject(caller)
        else resolve(caller)
      })
    })
  }

  async #invoke<T>(
    run: (operations: ClientOperations, respond: (result: T | StoreError | NotLeader) => void) => void,
  ): Promise<T> {
    const operations = this.#service.operationsFor(await this.#caller())
    return new Promise((resolve, reject) => {
      run(operations, (result) => {
        if (result instanceof StoreError || result instanceof NotLeader) reject(result)
        else resolve(result)
      })
    })
  }

  txn(request: TxnRequest): Promise<TxnOutcome> {
    return this.#invoke((operations, respond) => operations.kv.txn(request, respond))
  }

  range(request: ServiceRange): Promise<RangeOutcome> {
    return this.#invoke((operations, respond) => operations.kv.range(request, respond))
  }

  /** Renews the given lease, or grants a new one if none is given. */
  async session(lease: string): Promise<string> {
    if (lease === noId) {
      const granted = await this.#invoke<{ readonly id: string }>((operations, respond) =>
        operations.leases.grant({ ttlSeconds: sessionTtlSeconds }, respond),
      )
      return granted.id
    }
    await this.#invoke<unknown>((operations, respond) => operations.leases.keepAlive(lease, respond))
    return lease
  }

  /** The oldest key under `prefix`, if there is one. */
  async oldest(
    prefix: Uint8Array,
  ): Promise<{ readonly record: Uint8Array | undefined; readonly revision: number }> {
    const found = await this.range({
      key: prefix,
      rangeEnd: prefixEnd(prefix),
      sort: { order: 'ascend', target: 'create' },
      limit: 1,
    })
    return { record: found.records[0], revision: found.revision }
  }

  /** Waits until no key under `prefix` is older than `createRevision`. @returns the revision at that point */
  async untilOldest(prefix: Uint8Array, createRevision: number): Promise<number> {
    for (;;) {
      const before = await this.range({
        key: prefix,
        rangeEnd: prefixEnd(prefix),
        sort: { order: 'descend', target: 'create' },
        maxCreateRevision: createRevision - 1,
        limit: 1,
      })
      const [last] = before.records
      if (last === undefined) return before.revision
      const isDeleted = (event: OutgoingEvent) => isTombstone(event.record)
      await this.untilEvent({ key: recordKey(last), startRevision: before.revision + 1 }, isDeleted)
    }
  }

  /** Waits for the first matching event on a key or range, starting at a revision. */
  async untilEvent(
    watch: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array; readonly startRevision: number },
    isWanted: (event: OutgoingEvent) => boolean,
  ): Promise<OutgoingEvent> {
    const { hub } = this.#service.watches
    const refusal = this.#service.auth.readRefusal(watch, await this.#caller())
    if (refusal) throw refusal
    return new Promise((resolve, reject) => {
      if (this.#isGone) {
        reject(new CallGone())
        return
      }
      const range = toKeyRange(watch.key, watch.rangeEnd)
      const listen = (startRevision: number): void => {
        const options = { range, startRevision, wantsPrevious: false, wantsProgress: false }
        const watcher = hub.add(options, {
          isReady: () => true,
          deliver: ({ events }) => {
            const wanted = events.find(isWanted)
            if (wanted === undefined) return
            hub.remove(watcher)
            resolve(wanted)
          },
          // The key keeps its place in the queue, so keep waiting until there is a leader again.
          end: (error) => (error.code === 'no-leader' ? listen(hub.nextOf(watcher)) : reject(error)),
        })
        this.#onGone = () => {
          hub.remove(watcher)
          reject(new CallGone())
        }
      }
      listen(watch.startRevision)
    })
  }
}

/** Best-effort cleanup after a failure. If it fails too, lease expiry removes the key. */
export async function cleanUp(clear: () => Promise<unknown>): Promise<void> {
  try {
    await clear()
  } catch (error) {
    if (!(error instanceof StoreError || error instanceof NotLeader)) throw error
  }
}

/** Returns `name` + "/", the prefix of a lock's or election's keys. */
export function prefixOf(name: Uint8Array): Uint8Array {
  const prefix = new Uint8Array(name.length + 1)
  prefix.set(name)
  prefix[name.length] = slash
  return prefix
}

/** Returns the prefix followed by the lease id in hex, formatted as Go prints an int64. */
export function sessionKey(prefix: Uint8Array, lease: string): Uint8Array {
  const id = BigInt.asIntN(64, BigInt(`0x${lease}`)).toString(16)
  return Buffer.concat([prefix, Buffer.from(id, 'latin1')])
}

export function createRevisionOf(record: Uint8Array): number {
  return recordFields(record).createRevision
}
