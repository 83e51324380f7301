/**
 * An etcd watch that appears as one continuous stream across member failures. It tracks the next expected
 * revision. Resuming from there prevents gaps, and dropping earlier events prevents duplicates.
 *
 *   detached ──attach──▶ requested ──created──▶ attached ──member lost, or queue full──▶ detached
 *
 * The header revision of a response may be ahead of its events, because a lagging watch receives 1,000
 * revisions at a time. The header therefore counts as progress only in a response without events; otherwise
 * the last event's revision is used.
 */
import type { Read } from '../../../lib/platform/encoding/protobuf/message.ts'
import type { WatchResponse, EtcdWatchRequest as WatchRequestMessage } from '../../etcd-protocol/watch.ts'
import type { Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import { StoreError, type Watch, type WatchBatch, type KeyEvent, type WatchRequest } from '../store-client.ts'
import { WatchQueue } from '../watch-queue.ts'
import { codeOfRefusal } from './etcd-errors.ts'
import { fromEtcdKeyValue } from './etcd-messages.ts'

export type WatchMessage = Read<typeof WatchResponse>

/** The stream that a watch is attached to. */
export interface EtcdWatchHost {
  send(message: Written<typeof WatchRequestMessage>): void
  sendProgressRequest(): void
  /** Stops routing responses with this id to the watch. */
  forget(id: string): void
}

export interface WatchOwner {
  /** Schedules an attempt to attach the watch. */
  attachLater(): void
  /** Whether the server supports progress requests; undefined if not known yet. */
  supportsProgress(): boolean | undefined
  onEnd(watch: EtcdWatch): void
}

export class EtcdWatch implements Watch {
  readonly #request: WatchRequest
  readonly #owner: WatchOwner
  readonly #queue: WatchQueue
  #next: number | undefined
  #host: EtcdWatchHost | undefined
  #id = ''
  #isCreated = false
  #wantsProgress = false

  constructor(request: WatchRequest, owner: WatchOwner) {
    this.#request = request
    this.#owner = owner
    this.#next = request.startRevision
    this.#queue = new WatchQueue(() => {
      if (!this.#host) owner.attachLater()
    })
  }

  get isDetached(): boolean {
    return this.#host === undefined
  }

  /** Whether a progress request is outstanding. */
  get wantsProgress(): boolean {
    return this.#wantsProgress && this.#isCreated
  }

  /** Sends the create request under `id`, unless the queue is full or ended. @returns whether it was sent */
  attach(host: EtcdWatchHost, id: string): boolean {
    if (this.#host || this.#queue.isEnded || this.#queue.isFull) return false
    this.#host = host
    this.#id = id
    this.#isCreated = false
    const { key, rangeEnd, prevKv, progressNotify, noPut, noDelete } = this.#request
    const filters = [...(noPut ? ['NOPUT' as const] : []), ...(noDelete ? ['NODELETE' as const] : [])]
    host.send({
      createRequest: {
        key,
        rangeEnd,
        prevKv,
        progressNotify,
        filters,
        watchId: id,
        startRevision: this.#next,
      },
    })
    return true
  }

  /** Called when the stream is lost. */
  detach(): void {
    this.#host = undefined
    this.#isCreated = false
  }

  /** Handles a response with this watch's id. */
  take(response: WatchMessage): void {
    const revision = response.header?.revision ?? 0
    if (response.canceled) {
      this.#cancelled(response)
      return
    }
    if (response.created) {
      this.#isCreated = true
      this.#next ??= revision + 1
      if (this.#wantsProgress) this.#host?.sendProgressRequest()
      return
    }
    if (response.events.length === 0) {
      if (response.compactRevision === 0) this.progress(revision)
      return
    }
    this.#events(response.events)
  }

  #events(found: WatchMessage['events']): void {
    const next = this.#next ?? 0
    let sizeBytes = 0
    const events: KeyEvent[] = []
    for (const { type, kv, prevKv } of found) {
      if (kv === undefined || kv.modRevision < next) continue
      sizeBytes += kv.key.length + kv.value.length + (prevKv?.value.length ?? 0)
      const event = {
        type: type === 'DELETE' ? ('delete' as const) : ('put' as const),
        kv: fromEtcdKeyValue(kv),
      }
      events.push(prevKv && this.#request.prevKv ? { ...event, prevKv: fromEtcdKeyValue(prevKv) } : event)
    }
    const last = events.at(-1)
    if (last === undefined) return
    this.#push({ revision: last.kv.modRevision, events }, sizeBytes)
  }

  /** Reports that all events up to `revision` have arrived. Ignores a revision that was already reported. */
  progress(revision: number): void {
    if (!this.#isCreated || this.#next === undefined || revision < this.#next - 1) return
    if (!this.#wantsProgress && !this.#request.progressNotify) return
    this.#wantsProgress = false
    this.#push({ revision, events: [] }, 0)
  }

  #push(batch: WatchBatch, sizeBytes: number): void {
    this.#next = batch.revision + 1
    this.#queue.push(batch, sizeBytes)
    if (this.#queue.isFull) this.#leave()
  }

  #cancelled(response: WatchMessage): void {
    this.#host = undefined
    if (response.compactRevision > 0) {
      const text = `watch from revision ${this.#next}: history before ${response.compactRevision} was compacted`
      this.fail(new StoreError('compacted', text, { revision: response.compactRevision }))
      return
    }
    const code = codeOfRefusal(response.cancelReason)
    if (code === 'permission-denied' || code === 'user-empty' || code === 'invalid-auth-token')
      this.fail(new StoreError(code, `watch: ${response.cancelReason}`))
    else this.#owner.attachLater()
  }

  /** Ends the watch with an error, which is delivered after any unread batches. */
  fail(error: StoreError): void {
    if (this.#queue.isEnded) return
    this.#queue.fail(error)
    this.#end()
  }

  read(): Promise<WatchBatch | undefined> {
    return this.#queue.read()
  }

  requestProgress(): boolean {
    if (this.#queue.isEnded || this.#owner.supportsProgress() === false) return false
    this.#wantsProgress = true
    if (this.#isCreated) this.#host?.sendProgressRequest()
    return true
  }

  cancel(): void {
    if (this.#queue.isEnded) return
    this.#queue.cancel()
    this.#end()
  }

  #end(): void {
    this.#leave()
    this.#owner.onEnd(this)
  }

  #leave(): void {
    this.#host?.send({ cancelRequest: { watchId: this.#id } })
    this.#host?.forget(this.#id)
    this.detach()
  }
}
