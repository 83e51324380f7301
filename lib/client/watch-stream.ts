/**
 * Decodes a watch response: newline-delimited JSON events, split across arbitrary chunks.
 *
 * `read` returns undefined after a normal end or `cancel`. It throws ApiError for an ERROR event, and
 * NetworkError if the connection fails or the watch outlasts its timeout.
 */
import { parseJsonText } from '../api/meta/json-text.ts'
import { withSpecAndStatus } from '../api/meta/spec-and-status.ts'
import { type ApiError, internalError, isStatus, statusToError } from '../api/meta/status.ts'
import { type Clock, livenessClock } from '../platform/clock.ts'
import { NetworkError } from '../platform/network.ts'
import { concatBytes } from '../platform/async/read-all.ts'
import { untilAborted } from '../platform/async/signals.ts'
import { stretched } from '../platform/timeouts/slowdown.ts'
import type { ApiObject, WatchEvent, WatchStream } from './api-client.ts'
import type { TransportStream } from './transport.ts'
import { trusted } from '../api/meta/json.ts'

/** An event line beyond this ends the watch (objects are at most 1.5 MiB). */
export const eventBytesMax = 16 * 1024 * 1024
/** How long after `timeoutSeconds` the client still waits for the server to end a watch. */
export const watchGraceMs = 5000

const initialEventsEnd = 'k8s.io/initial-events-end'
const newline = 10
const decoder = new TextDecoder()

/** Splits chunks into lines, buffering at most `lineBytesMax`. */
export class LineSplitter {
  readonly #lineBytesMax: number
  #pending: Uint8Array[] = []
  #pendingBytes = 0

  constructor(lineBytesMax: number) {
    this.#lineBytesMax = lineBytesMax
  }

  /**
   * The lines that `chunk` completes, without their ends; empty lines are skipped.
   * @throws NetworkError EMSGSIZE
   */
  push(chunk: Uint8Array): readonly string[] {
    const lines: string[] = []
    let start = 0
    for (let end = chunk.indexOf(newline); end !== -1; end = chunk.indexOf(newline, start)) {
      const line = this.#take(chunk.subarray(start, end))
      if (line !== '') lines.push(line)
      start = end + 1
    }
    if (start < chunk.length) this.#hold(chunk.slice(start))
    return lines
  }

  /** What is left after the last newline. */
  rest(): string {
    return this.#take(new Uint8Array(0))
  }

  #take(tail: Uint8Array): string {
    const bytes = concatBytes([...this.#pending, tail])
    this.#pending = []
    this.#pendingBytes = 0
    return decoder.decode(bytes).trim()
  }

  #hold(bytes: Uint8Array): void {
    this.#pending.push(bytes)
    this.#pendingBytes += bytes.length
    if (this.#pendingBytes > this.#lineBytesMax) {
      const message = `a watch event is larger than ${this.#lineBytesMax} bytes`
      throw new NetworkError({ code: 'EMSGSIZE', message, maybeDelivered: true })
    }
  }
}

/** @throws ApiError for an ERROR event or a malformed line */
export function parseWatchLine<T>(line: string): WatchEvent<T> {
  const event: unknown = parseLine(line)
  if (typeof event !== 'object' || event === null || !('type' in event) || !('object' in event)) {
    throw notAnEvent(line)
  }
  switch (event.type) {
    case 'ADDED':
    case 'MODIFIED':
    case 'DELETED':
      return { type: event.type, object: trusted<T>(withSpecAndStatus(trusted<ApiObject>(event.object))) }
    case 'BOOKMARK': {
      const { metadata } = trusted<ApiObject>(event.object)
      return {
        type: 'BOOKMARK',
        resourceVersion: metadata.resourceVersion ?? '',
        isInitialEventsEnd: metadata.annotations?.[initialEventsEnd] === 'true',
      }
    }
    case 'ERROR':
      throw isStatus(event.object) ? statusToError(event.object) : notAnEvent(line)
    default:
      throw notAnEvent(line)
  }
}

function parseLine(line: string): unknown {
  try {
    return parseJsonText(line)
  } catch {
    throw notAnEvent(line)
  }
}

function notAnEvent(line: string): ApiError {
  return internalError(`watch: expected an event per line, found "${line.slice(0, 120)}"`)
}

/** Reads events from an open stream, and fails after `deadlineMs`. */
export function openWatchStream<T>(options: {
  stream: TransportStream
  /** Aborts when the server fails or the caller cancels. */
  controller: AbortController
  clock: Clock
  deadlineMs: number
  attempted: string
}): WatchStream<T> {
  const { stream, controller, clock, deadlineMs, attempted } = options
  const splitter = new LineSplitter(eventBytesMax)
  const lines: string[] = []
  let isCancelled = false
  const timer = stretched(livenessClock(clock)).setTimer(deadlineMs, () => {
    const message = `${attempted}: the server did not end the watch within ${deadlineMs} ms`
    controller.abort(new NetworkError({ code: 'ETIMEDOUT', message, maybeDelivered: true }))
  })
  const finish = () => {
    timer.cancel()
    stream.close()
  }
  const read = async (): Promise<WatchEvent<T> | undefined> => {
    for (;;) {
      if (isCancelled) return undefined
      if (controller.signal.aborted) throw controller.signal.reason
      const line = lines.shift()
      if (line !== undefined) return parseWatchLine<T>(line)
      const chunk = await untilAborted(stream.body.read(), controller.signal)
      if (chunk === undefined) return undefined
      lines.push(...splitter.push(chunk))
    }
  }
  return {
    read: async () => {
      try {
        const event = await read()
        if (event === undefined) finish()
        return event
      } catch (error) {
        finish()
        if (isCancelled) return undefined
        throw error
      }
    },
    cancel: () => {
      isCancelled = true
      finish()
      controller.abort(
        new NetworkError({ code: 'ECANCELED', message: 'watch cancelled', maybeDelivered: true }),
      )
    },
  }
}
