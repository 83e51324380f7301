/**
 * Records core/v1 Events as upstream does: repeats increment a count, similar events are combined, and each
 * object is rate limited. Recording never blocks or throws. Events are best effort, so those that cannot be
 * written are dropped.
 *
 * Source: client-go `tools/record/events_cache.go`.
 */
import { toHex } from '../platform/encoding/hex.ts'
import { events } from '../api/core/event.ts'
import { ApiError, isNotFound } from '../api/meta/status.ts'
import type { Event, ObjectMeta, ObjectReference } from '../api/types.ts'
import { messageOf } from '../platform/assert.ts'
import { type Clock, formatTime, sleep } from '../platform/clock.ts'
import { BoundedQueue } from '../platform/async/queue.ts'
import type { Random } from '../platform/random.ts'
import { TaskGroup } from '../platform/async/tasks.ts'
import type { ComponentClient, ApiObject, ClientPlatform, ResourceClient } from './api-client.ts'
import { TokenBucket } from './token-bucket.ts'

export interface EventRecorder {
  /** Records an event about `object`. Returns at once. */
  event(object: ApiObject, type: 'Normal' | 'Warning', reason: string, message: string): void
  /** Like `event`, for a reference (which may have a fieldPath), with optional annotations. */
  eventFor(
    reference: ObjectReference,
    type: 'Normal' | 'Warning',
    reason: string,
    message: string,
    annotations?: ObjectMeta['annotations'],
  ): void
  /** Drops what is queued; resolves when the writer has ended. Idempotent. */
  close(): Promise<void>
}

export interface EventSourceOptions {
  /** `source.component`, as `kubectl describe` shows it: deployment-controller, kubelet… */
  readonly component: string
  /** `source.host`: the node's name. */
  readonly host?: string | undefined
}

/** The maximum number of events that wait to be written. Further events are dropped. */
export const eventQueueLengthMax = 1000
const attemptsMax = 6
const retryBaseMs = 500

/** Creates a recorder, whose writer runs until `close`. Several recorders may share one `correlator`. */
export function createEventRecorder(
  platform: Pick<ClientPlatform, 'clock' | 'random' | 'log'>,
  client: ComponentClient,
  source: EventSourceOptions,
  correlator: EventCorrelator = new EventCorrelator(platform.clock),
): EventRecorder {
  const queue = new BoundedQueue<Event>(eventQueueLengthMax)
  const random = platform.random.fork(`events/${source.component}/${source.host ?? ''}`)
  const tasks = new TaskGroup((error) =>
    platform.log.error('event writer ended', { error: messageOf(error) }),
  )
  tasks.run('event writer', async (signal) => {
    signal.addEventListener('abort', () => queue.close(), { once: true })
    for (;;) {
      const event = await queue.next()
      if (event === undefined || signal.aborted) return
      if (event.type === 'Normal' && correlator.isShedding) continue
      await writeEvent({ platform, random, client, correlator, signal }, event)
    }
  })
  const eventFor: EventRecorder['eventFor'] = (reference, type, reason, message, annotations) => {
    const now = formatTime(platform.clock.wallMs())
    const event = newEvent({
      reference,
      type,
      reason,
      message,
      source,
      now,
      annotations,
      name: eventName(reference, random),
    })
    if (!queue.push(event)) platform.log.debug('event dropped', { reason, message })
  }
  return {
    event: (object, type, reason, message) => eventFor(referenceTo(object), type, reason, message),
    eventFor,
    close: () => tasks.close(),
  }
}

/** A reference to `object`, as an Event's involvedObject. */
export function referenceTo(object: ApiObject): ObjectReference {
  const { namespace, name, uid, resourceVersion } = object.metadata
  return { apiVersion: object.apiVersion, kind: object.kind, namespace, name, uid, resourceVersion }
}

function eventName(reference: ObjectReference, random: Random): string {
  const suffix = toHex(random.bytes(8))
  return `${(reference.name ?? 'object').slice(0, 230)}.${suffix}`
}

function newEvent(options: {
  reference: ObjectReference
  type: string
  reason: string
  message: string
  source: EventSourceOptions
  now: string
  name: string
  annotations: ObjectMeta['annotations']
}): Event {
  const { reference, type, reason, message, source, now, name, annotations } = options
  return {
    apiVersion: 'v1',
    kind: 'Event',
    metadata: { name, namespace: reference.namespace || 'default', ...(annotations && { annotations }) },
    involvedObject: reference,
    reason,
    message: message.slice(0, 1024),
    source: { component: source.component, ...(source.host === undefined ? {} : { host: source.host }) },
    firstTimestamp: now,
    lastTimestamp: now,
    count: 1,
    type,
    reportingComponent: source.component,
    reportingInstance: source.host ?? '',
  }
}

async function writeEvent(
  context: {
    platform: Pick<ClientPlatform, 'clock' | 'log'>
    random: Random
    client: ComponentClient
    correlator: EventCorrelator
    signal: AbortSignal
  },
  event: Event,
): Promise<void> {
  const { platform, random, client, correlator, signal } = context
  const decision = correlator.correlate(event)
  if (decision === undefined) return
  const resource = client.resource(events, event.metadata.namespace)
  for (let attempt = 1; attempt <= attemptsMax && !signal.aborted; attempt += 1) {
    try {
      const written = await writeDecision(resource, decision, signal)
      correlator.written(decision.key, written)
      return
    } catch (error) {
      if (error instanceof ApiError && error.code === 429) correlator.shed()
      if (event.type === 'Normal' && correlator.isShedding) return
      if (error instanceof ApiError && error.code >= 400 && error.code < 500 && error.code !== 429) {
        platform.log.debug('event refused', { reason: event.reason, error: messageOf(error) })
        return
      }
      if (attempt === attemptsMax && !signal.aborted)
        platform.log.warn('dropping an event', { reason: event.reason, error: messageOf(error) })
      await sleep(platform.clock, retryBaseMs * 2 ** attempt * (0.5 + random.float()), signal).catch(() => {})
    }
  }
}

async function writeDecision(
  resource: Pick<ResourceClient<Event>, 'create' | 'patch'>,
  decision: EventDecision,
  signal: AbortSignal,
): Promise<Event> {
  const { event, repeats } = decision
  if (repeats === undefined) return resource.create(event, { signal })
  const { count, lastTimestamp, message } = event
  try {
    const { annotations } = event.metadata
    const patch = { count, lastTimestamp, message, ...(annotations && { metadata: { annotations } }) }
    return await resource.patch(repeats, patch, { type: 'strategic', signal })
  } catch (error) {
    if (!isNotFound(error)) throw error
    return resource.create(event, { signal })
  }
}

/** A pending write: a new event, or an increment of the count of the event named `repeats`. */
export interface EventDecision {
  readonly key: string
  readonly event: Event
  readonly repeats?: string | undefined
}

interface SimilarEvents {
  messages: Set<string>
  lastMs: number
}

/** Normal events are dropped for this long after a 429. Warnings are retried. */
const shedMs = 10_000
const similarMessagesMax = 10
const similarWindowMs = 600_000
const cacheEntriesMax = 4096
const spamLimit = { perSecond: 1 / 300, burst: 25 } as const

/** Decides for each event whether it is new, a repetition, one of many similar ones, or spam. */
export class EventCorrelator {
  readonly #clock: Clock
  readonly #buckets = new Map<string, TokenBucket>()
  readonly #similar = new Map<string, SimilarEvents>()
  readonly #last = new Map<string, Pick<Event, 'count' | 'firstTimestamp'> & { name: string | undefined }>()
  #shedUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isShedding(): boolean {
    return this.#clock.monotonicMs() < this.#shedUntilMs
  }

  /** Call when the server is overloaded. Normal events are then dropped for a while. */
  shed(): void {
    this.#shedUntilMs = this.#clock.monotonicMs() + shedMs
  }

  /** Returns undefined if the event should be dropped. */
  correlate(event: Event): EventDecision | undefined {
    const combined = this.#combine(event)
    if (!this.#mayPass(event)) return undefined
    const key = eventKey(combined, combined.message ?? '')
    const last = this.#last.get(key)
    if (!last) return { key, event: combined }
    const repeated = {
      ...combined,
      firstTimestamp: last.firstTimestamp,
      count: (last.count ?? 1) + 1,
    }
    return { key, event: repeated, repeats: last.name }
  }

  /** Records the stored event, so that a repeat can increment its count. */
  written(key: string, { metadata, count, firstTimestamp }: Event): void {
    bounded(this.#last, key, { name: metadata.name, count, firstTimestamp })
  }

  #mayPass(event: Event): boolean {
    // Each type has its own budget, so that repeated warnings cannot suppress the report of a recovery.
    const key = `${sourceKey(event)}|${event.type}`
    const bucket = this.#buckets.get(key) ?? new TokenBucket(this.#clock, spamLimit)
    bounded(this.#buckets, key, bucket)
    return bucket.tryTake()
  }

  /** Combines events once a reason has had more than ten different messages in ten minutes. */
  #combine(event: Event): Event {
    const key = eventKey(event, '')
    const nowMs = this.#clock.monotonicMs()
    const known = this.#similar.get(key)
    const similar =
      known && nowMs - known.lastMs <= similarWindowMs
        ? known
        : { messages: new Set<string>(), lastMs: nowMs }
    similar.lastMs = nowMs
    if (similar.messages.size < similarMessagesMax) similar.messages.add(event.message ?? '')
    bounded(this.#similar, key, similar)
    if (similar.messages.size < similarMessagesMax || similar.messages.has(event.message ?? '')) return event
    return { ...event, message: `(combined from similar events): ${event.message}` }
  }
}

function sourceKey(event: Event): string {
  const { kind, namespace, name, uid, apiVersion } = event.involvedObject
  const { component, host } = event.source ?? {}
  return [component, host, kind, namespace, name, uid, apiVersion].join('|')
}

function eventKey(event: Event, message: string): string {
  return [sourceKey(event), event.involvedObject.fieldPath, event.type, event.reason, message].join('|')
}

/** Sets an entry, evicting the oldest if the map is full. */
function bounded<V>(map: Map<string, V>, key: string, value: V): void {
  map.delete(key)
  map.set(key, value)
  if (map.size <= cacheEntriesMax) return
  const [oldest] = map.keys()
  if (oldest !== undefined) map.delete(oldest)
}
