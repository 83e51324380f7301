/**
 * An in-memory metrics registry with Prometheus' text format 0.0.4. prom-client is not used because importing
 * it costs each of a cluster's processes 20 to 45 ms of CPU time at startup.
 *
 * Source: Prometheus, "Exposition formats".
 */
import type { Instrument, MetricLabels, Metrics } from '../metrics.ts'
import { Timeline } from '../instrumentation/timeline.ts'

type Kind = 'counter' | 'gauge' | 'histogram'

/** Values by rendered labels, in the order of their first use. */
interface Family {
  readonly kind: Kind
  readonly instrument: Instrument
  readonly buckets: readonly number[]
  readonly series: Map<string, Series>
  trie: LabelTrie
}

/** A trie of label names and values that finds a series, so that its labels are rendered only once. */
interface LabelTrie {
  /** The label whose values are the keys of `children`. Other labels are under the key `undefined`. */
  name: string | undefined
  children: Map<string | undefined, LabelTrie> | undefined
  series: Series | undefined
}

/** The value of a counter or gauge. For a histogram, its sum and its non-cumulative bucket counts. */
interface Series {
  readonly labels: MetricLabels
  value: number
  count: number
  readonly inBucket: number[]
}

/** Creates an independent registry. */
export function createNodeMetrics(timeline: Timeline = new Timeline()): Metrics {
  const families = new Map<string, Family>()
  const refreshes = new Set<() => void>()
  const family = (kind: Kind, instrument: Instrument, buckets: readonly number[] = []): Family => {
    const known = families.get(instrument.name)
    if (known !== undefined) return known
    const made: Family = {
      kind,
      instrument,
      buckets,
      series: new Map(),
      trie: emptyTrie(),
    }
    families.set(instrument.name, made)
    // An unlabelled metric exists from the start, so that it reads as zero instead of absent.
    if (instrument.labels === undefined || instrument.labels.length === 0) seriesOf(made, undefined)
    return made
  }
  return {
    timeline,
    counter: (instrument) => {
      const counter = family('counter', instrument)
      return {
        add: (value, labels) => {
          seriesOf(counter, labels).value += value
        },
      }
    },
    gauge: (instrument) => {
      const gauge = family('gauge', instrument)
      return {
        set: (value, labels) => {
          seriesOf(gauge, labels).value = value
        },
        clear: () => {
          gauge.series.clear()
          gauge.trie = emptyTrie()
        },
      }
    },
    histogram: (instrument) => {
      const histogram = family(
        'histogram',
        instrument,
        [...instrument.buckets].sort((one, other) => one - other),
      )
      return { observe: (value, labels) => observe(histogram, value, labels) }
    },
    collect: (refresh) => {
      refreshes.add(refresh)
      return () => refreshes.delete(refresh)
    },
    prune: (isStale) => {
      for (const pruned of families.values()) {
        const stale = [...pruned.series].filter(([, { labels }]) => isStale(labels))
        for (const [key] of stale) pruned.series.delete(key)
        if (stale.length > 0) pruned.trie = emptyTrie()
      }
    },
    expose: () => {
      for (const refresh of refreshes) refresh()
      return Promise.resolve([...families.values()].map(render).join('\n'))
    },
    another: () => createNodeMetrics(timeline),
  }
}

function emptyTrie(): LabelTrie {
  return { name: undefined, children: undefined, series: undefined }
}

function childOf(trie: LabelTrie, key: string | undefined): LabelTrie {
  trie.children ??= new Map()
  let child = trie.children.get(key)
  if (child === undefined) {
    child = emptyTrie()
    trie.children.set(key, child)
  }
  return child
}

function seriesOf(family: Family, labels: MetricLabels | undefined): Series {
  let { trie } = family
  for (const name in labels) {
    trie.name ??= name
    // Callers nearly always pass labels in the same order, so the trie has a level for a label's name only
    // where the order differs.
    if (trie.name !== name) trie = childOf(childOf(trie, undefined), name)
    trie = childOf(trie, labels[name] ?? '')
  }
  trie.series ??= seriesByLabels(family, labels ?? {})
  return trie.series
}

function seriesByLabels(family: Family, labels: MetricLabels): Series {
  const key = renderLabels(labels)
  const known = family.series.get(key)
  if (known !== undefined) return known
  const made: Series = { labels, value: 0, count: 0, inBucket: family.buckets.map(() => 0) }
  family.series.set(key, made)
  return made
}

function observe(family: Family, value: number, labels: MetricLabels | undefined): void {
  const series = seriesOf(family, labels)
  series.value += value
  series.count += 1
  const bucket = family.buckets.findIndex((limit) => value <= limit)
  if (bucket >= 0) series.inBucket[bucket] = (series.inBucket[bucket] ?? 0) + 1
}

function render(family: Family): string {
  const { name, help } = family.instrument
  const lines = [
    `# HELP ${name} ${help.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')}`,
    `# TYPE ${name} ${family.kind}`,
  ]
  for (const [labels, series] of family.series) {
    if (family.kind === 'histogram') lines.push(...renderHistogram(family, labels, series))
    else lines.push(`${name}${braced(labels)} ${number(series.value)}`)
  }
  return `${lines.join('\n')}\n`
}

function renderHistogram(family: Family, labels: string, series: Series): readonly string[] {
  const { name } = family.instrument
  const separator = labels === '' ? '' : ','
  let cumulated = 0
  const buckets = family.buckets.map((limit, index) => {
    cumulated += series.inBucket[index] ?? 0
    return `${name}_bucket{${labels}${separator}le="${number(limit)}"} ${cumulated}`
  })
  return [
    ...buckets,
    `${name}_bucket{${labels}${separator}le="+Inf"} ${series.count}`,
    `${name}_sum${braced(labels)} ${number(series.value)}`,
    `${name}_count${braced(labels)} ${series.count}`,
  ]
}

/** Renders `a="x",b="y"` sorted by name, so that label order does not create separate series. */
function renderLabels(labels: MetricLabels): string {
  return Object.entries(labels)
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .map(([name, value]) => `${name}="${escapeValue(value)}"`)
    .join(',')
}

function escapeValue(value: string): string {
  return /[\\"\n]/.test(value)
    ? value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')
    : value
}

function braced(labels: string): string {
  return labels === '' ? '' : `{${labels}}`
}

function number(value: number): string {
  if (Number.isFinite(value) || Number.isNaN(value)) return `${value}`
  return value > 0 ? '+Inf' : '-Inf'
}
