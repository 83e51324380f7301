/** The Prometheus metrics interface. Requesting a name twice returns the same instrument. */
import { Timeline } from './instrumentation/timeline.ts'

export type MetricLabels = Readonly<Record<string, string>>

export interface MetricCounter {
  add(value: number, labels?: MetricLabels): void
}

export interface Gauge {
  set(value: number, labels?: MetricLabels): void
  /** Removes all series, so that those of deleted objects disappear. */
  clear(): void
}

export interface Histogram {
  observe(value: number, labels?: MetricLabels): void
}

export interface Instrument {
  readonly name: string
  readonly help: string
  readonly labels?: readonly string[]
}

export interface Metrics {
  readonly timeline: Timeline
  counter(instrument: Instrument): MetricCounter
  gauge(instrument: Instrument): Gauge
  histogram(instrument: Instrument & { readonly buckets: readonly number[] }): Histogram
  /** Runs `refresh` before each scrape. Returns a function that unregisters it. */
  collect(refresh: () => void): () => void
  /** Removes the matching series of all instruments. */
  prune(isStale: (labels: MetricLabels) => boolean): void
  /** The text exposition format, version 0.0.4. */
  expose(): Promise<string>
  /** Creates a separate, empty registry with the same timeline. */
  another(): Metrics
}

/** Discards all values. */
export const silentMetrics: Metrics = {
  timeline: new Timeline(),
  counter: () => ({ add: () => {} }),
  gauge: () => ({ set: () => {}, clear: () => {} }),
  histogram: () => ({ observe: () => {} }),
  collect: () => () => {},
  prune: () => {},
  expose: () => Promise.resolve(''),
  another: () => silentMetrics,
}
