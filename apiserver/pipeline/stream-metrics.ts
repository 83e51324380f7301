/** Metrics of open watches, logs and connections, with upstream's names. */
import { protobufMediaType } from '../../lib/api/meta/codec.ts'
import type { MetricLabels, Metrics } from '../../lib/platform/metrics.ts'
import type { HttpResponse, HttpUpgrade } from '../../lib/platform/network.ts'
import { followBody } from './follow-body.ts'

const newline = 0x0a
const kilobyte = 1024

/** The open streams that have the same labels. */
interface Streams {
  count: number
  readonly labels: MetricLabels
  readonly eventLabels: MetricLabels
}

export class StreamMetrics {
  readonly #events
  readonly #sizes
  readonly #open = new Map<string, Streams>()

  constructor(metrics: Metrics) {
    const labels = ['group', 'version', 'resource']
    this.#events = metrics.counter({
      name: 'apiserver_watch_events_total',
      help: 'Watch events sent to clients.',
      labels,
    })
    this.#sizes = metrics.histogram({
      name: 'apiserver_watch_events_sizes',
      help: 'Watch event sizes, in bytes.',
      labels,
      buckets: [1, 2, 4, 8, 16, 32, 64, 128].map((size) => size * kilobyte),
    })
    const open = metrics.gauge({
      name: 'apiserver_longrunning_requests',
      help: 'Open watches, logs, connections and proxied requests.',
      labels: ['verb', 'group', 'version', 'resource', 'subresource', 'scope', 'component'],
    })
    metrics.collect(() => {
      open.clear()
      for (const { count, labels: of } of this.#open.values()) open.set(count, of)
    })
  }

  /** Wraps the response to track it until it ends. */
  follow<R extends HttpResponse | HttpUpgrade>(response: R, labels: MetricLabels): R {
    const key = JSON.stringify(labels)
    const streams = this.#streamsOf(key, labels)
    streams.count += 1
    const onEnd = (): void => {
      streams.count -= 1
      if (streams.count === 0) this.#open.delete(key)
    }
    if (labels['verb'] !== 'WATCH' || 'serve' in response) return followBody(response, { onEnd })
    const endOfEvent = String(response.headers['content-type']).startsWith(protobufMediaType)
      ? endOfFrame
      : endOfLine
    // A chunk holds whole events.
    const onChunk = (chunk: Uint8Array): void => {
      for (let start = 0; start < chunk.length;) {
        const end = endOfEvent(chunk, start)
        this.#events.add(1, streams.eventLabels)
        this.#sizes.observe(end - start, streams.eventLabels)
        start = end
      }
    }
    return followBody(response, { onChunk, onEnd })
  }

  #streamsOf(key: string, labels: MetricLabels): Streams {
    const { group = '', version = '', resource = '' } = labels
    const streams = this.#open.get(key) ?? { count: 0, labels, eventLabels: { group, version, resource } }
    this.#open.set(key, streams)
    return streams
  }
}

function endOfLine(chunk: Uint8Array, start: number): number {
  return chunk.indexOf(newline, start) + 1 || chunk.length
}

/** Each frame starts with a four-byte length. */
function endOfFrame(chunk: Uint8Array, start: number): number {
  return start + 4 + chunk.subarray(start, start + 4).reduce((length, byte) => length * 256 + byte, 0)
}
