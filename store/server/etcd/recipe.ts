/**
 * What locks and elections are made of: keys under a prefix, each bound to a lease, in the order of their
 * creation. The oldest one holds; every other waits for the one right before it, so that an end wakes one.
 *
 *     prefix/lease-a  created 10   holds
 *     prefix/lease-b  created 12   waits for a
 *     prefix/lease-c  created 15   waits for b
 *
 * Verbs of the service as promises. Source: etcd `client/v3/concurrency` key.go, mutex.go, session.go.
 */
import type { Caller } from '../../auth/actions.ts'
import { prefixEnd, StoreError, type TxnRequest } from '../../client/store-client.ts'
import { noId } from '../../../platform/protobuf/field.ts'
import { toKeyRange } from '../../mvcc/key.ts'
import { isTombstone, recordFields, recordKey } from '../../mvcc/record.ts'
import type { TxnOutcome } from '../../txn/txn.ts'
import type { OutgoingEvent } from '../../watch/watch-hub.ts'
import { NotLeader } from '../answer.ts'
import type { Credentials } from '../auth.ts'
import type { ClientOperations } from '../authorized-operations.ts'
import type { RangeAnswer, ServiceRange } from '../key-values.ts'
import type { StoreService } from '../service.ts'
import { credentialsOf, type EtcdContext, type Reply } from './calls.ts'

/** A session's lease, where the request brings none. */
const sessionTtlSeconds = 60
const slash = 0x2f

/** The client of a recipe went away. */
export class CallGone extends Error {
  constructor() {
    super('the client went away')
    this.name = 'CallGone'
  }
}

/**
 * One call's view of the service. It may wait for long, and users change meanwhile: each verb asks anew whose
 * it is.
 */
export class Recipe {
  readonly #service: StoreService
  readonly #credentials: Credentials
  #isGone = false
  #onGone: () => void = () => {}

  constructor({ service }: EtcdContext, { call }: Pick<Reply, 'call'>) {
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

  async #ask<T>(
    run: (verbs: ClientOperations, answer: (result: T | StoreError | NotLeader) => void) => void,
  ): Promise<T> {
    const verbs = this.#service.verbsOf(await this.#caller())
    return new Promise((resolve, reject) => {
      run(verbs, (result) => {
        if (result instanceof StoreError || result instanceof NotLeader) reject(result)
        else resolve(result)
      })
    })
  }

  txn(request: TxnRequest): Promise<TxnOutcome> {
    return this.#ask((verbs, answer) => verbs.kv.txn(request, answer))
  }

  range(request: ServiceRange): Promise<RangeAnswer> {
    return this.#ask((verbs, answer) => verbs.kv.range(request, answer))
  }

  /** The lease of a session: the one given, renewed, or a new one. */
  async session(lease: string): Promise<string> {
    if (lease === noId) {
      const granted = await this.#ask<{ readonly id: string }>((verbs, answer) =>
        verbs.leases.grant({ ttlSeconds: sessionTtlSeconds }, answer),
      )
      return granted.id
    }
    await this.#ask<unknown>((verbs, answer) => verbs.leases.keepAlive(lease, answer))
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

  /** Waits until no key under `prefix` was created before `createRevision`. @returns the revision of then */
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

  /** The first event of a key, or of all keys to `rangeEnd`, from a revision on, that is as wanted. */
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
          // Its key keeps the place in the queue: it waits on until this member has a leader again.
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

/** Clears up after a failure; when that fails too, the lease's end does it. */
export async function afterwards(clear: () => Promise<unknown>): Promise<void> {
  try {
    await clear()
  } catch (error) {
    if (!(error instanceof StoreError || error instanceof NotLeader)) throw error
  }
}

/** `name` + "/": under which all its keys lie. */
export function prefixOf(name: Uint8Array): Uint8Array {
  const prefix = new Uint8Array(name.length + 1)
  prefix.set(name)
  prefix[name.length] = slash
  return prefix
}

/** The key of a session: the prefix and its lease in hexadecimal, as Go prints an int64. */
export function sessionKey(prefix: Uint8Array, lease: string): Uint8Array {
  const id = BigInt.asIntN(64, BigInt(`0x${lease}`)).toString(16)
  return Buffer.concat([prefix, Buffer.from(id, 'latin1')])
}

/** The revision at which a record's key came to be. */
export function createRevisionOf(record: Uint8Array): number {
  return recordFields(record).createRevision
}
