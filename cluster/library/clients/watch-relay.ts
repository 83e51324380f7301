/** Relays one client's watch streams, and can delay or expire them. Events are never reordered. */
import { EventEmitter } from 'node:events'
import { trusted } from '../../../lib/api/meta/json.ts'
import { expired } from '../../../lib/api/meta/status.ts'
import type { ApiObject } from '../../../lib/client/index.ts'
import type { ByteSource } from '../../../lib/platform/network.ts'
import { PullSource } from '../../../lib/platform/async/pull-source.ts'
import type { ArmedFault } from './types.ts'

/** A watch with more held events is closed, as the apiserver would close it. The client then resumes it. */
const heldEventsMax = 10_000

interface Stream {
  readonly resource: string
  /** The watch continues from a resourceVersion instead of starting with the current objects. */
  readonly isResumed: boolean
  readonly source: ByteSource
  readonly sink: PullSource
  readonly held: string[]
  lastRevision: number
  /**
   * The revision of the bookmark that ends the watch's initial events. It also accounts for objects that were
   * deleted before the watch began.
   */
  bookmarkRevision?: number
  hasEnded: boolean
}

export class WatchRelay extends EventEmitter<{
  /** A change has arrived from the apiserver, although it may be held back. */
  change: [resource: string, object: ApiObject]
}> {
  /** The newest resourceVersion that has arrived. */
  revision = 0
  /** By resource, the resourceVersion up to which the client has been sent its changes. */
  readonly delivered = new Map<string, number>()
  readonly #streams = new Set<Stream>()
  readonly #delays = new Map<string, { hasFired: boolean }>()
  readonly #oldestRevisions = new Map<string, number>()
  #isStalled = false

  get watchedResources(): ReadonlySet<string> {
    return new Set(Array.from(this.#streams, ({ resource }) => resource))
  }

  relay(resource: string, query: URLSearchParams, source: ByteSource): ByteSource {
    const revision = Number(query.get('resourceVersion'))
    const isResumed = revision > 0 && query.get('sendInitialEvents') !== 'true'
    const sink = new PullSource({ onCancel: () => this.#close(stream) })
    const stream: Stream = { resource, isResumed, source, sink, held: [], lastRevision: 0, hasEnded: false }
    this.#streams.add(stream)
    if (isResumed) this.delivered.set(resource, revision)
    if (isResumed && revision < (this.#oldestRevisions.get(resource) ?? 0)) this.#expire(stream)
    else this.#pump(stream).catch(() => this.#close(stream))
    return sink
  }

  delay(resource: string): ArmedFault {
    const fault = this.#delays.get(resource) ?? { hasFired: false }
    this.#delays.set(resource, fault)
    return fault
  }

  /** Holds back all resumed watches, as an apiserver does whose cache is not advancing. */
  stall(): void {
    this.#isStalled = true
  }

  expire(resource: string): void {
    this.#delays.delete(resource)
    for (const stream of this.#streams) {
      if (stream.resource !== resource) continue
      const oldest = Math.max(stream.lastRevision, this.#oldestRevisions.get(resource) ?? 0)
      this.#oldestRevisions.set(resource, oldest)
      this.#expire(stream)
    }
  }

  release(): void {
    this.#delays.clear()
    this.#isStalled = false
    for (const stream of this.#streams) this.#flush(stream)
  }

  /** Ends all watches. The client's next connection is to an apiserver that has the full history. */
  disconnect(): void {
    for (const stream of this.#streams) this.#close(stream)
    this.#oldestRevisions.clear()
    this.delivered.clear()
  }

  async #pump(stream: Stream): Promise<void> {
    const decoder = new TextDecoder()
    let partial = ''
    while (stream.held.length < heldEventsMax) {
      const chunk = await stream.source.read()
      if (chunk === undefined) break
      const lines = (partial + decoder.decode(chunk, { stream: true })).split('\n')
      partial = lines.pop() ?? ''
      for (const line of lines) this.#receive(stream, line)
      this.#flush(stream)
    }
    stream.hasEnded = true
    this.#flush(stream)
  }

  #receive(stream: Stream, line: string): void {
    stream.held.push(`${line}\n`)
    const { type, object } = trusted<{ type: string; object: ApiObject }>(JSON.parse(line))
    if (type === 'BOOKMARK') stream.bookmarkRevision = Number(object.metadata.resourceVersion)
    if (type === 'BOOKMARK' || type === 'ERROR') return
    stream.lastRevision = Math.max(stream.lastRevision, Number(object.metadata.resourceVersion))
    this.revision = Math.max(this.revision, stream.lastRevision || 0)
    const delay = this.#delays.get(stream.resource)
    if (delay) delay.hasFired = true
    this.emit('change', stream.resource, object)
  }

  #flush(stream: Stream): void {
    if (this.#delays.has(stream.resource) || (this.#isStalled && stream.isResumed)) return
    for (const line of stream.held.splice(0)) stream.sink.push(Buffer.from(line))
    const revision = Math.max(stream.lastRevision, stream.bookmarkRevision ?? 0)
    if (revision > 0) this.delivered.set(stream.resource, revision)
    if (stream.hasEnded) this.#close(stream)
  }

  #expire(stream: Stream): void {
    const event = { type: 'ERROR', object: expired('too old resource version').status }
    stream.sink.push(Buffer.from(`${JSON.stringify(event)}\n`))
    this.#close(stream)
  }

  #close(stream: Stream): void {
    this.#streams.delete(stream)
    stream.source.cancel()
    stream.sink.finish()
  }
}
