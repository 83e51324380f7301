/** Write latency on a logarithmic scale: a dot for each acknowledged write, a ring for each that failed. */
import type { VNode } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import Plot from 'uplot'
import { timeOfDay } from '../phrases.ts'
import type { Write } from '../protocol.ts'

const height = 140
/** Must match `--gutter` in timeline.css. */
const gutter = 56
const latencyMsMin = 0.3
const latencyMsMax = 20_000

export function LatencyPlot(props: {
  readonly writes: readonly Write[]
  readonly fromMs: number
  readonly toMs: number
}): VNode {
  const box = useRef<HTMLDivElement>(null)
  const plot = useRef<Plot>(null)
  useLayoutEffect(() => {
    const element = box.current
    if (element === null) return undefined
    const made = new Plot(optionsFor(element.clientWidth), [[], [], []], element)
    const observer = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height }))
    observer.observe(element)
    plot.current = made
    return () => {
      observer.disconnect()
      made.destroy()
    }
  }, [])
  useLayoutEffect(() => {
    const writes = props.writes.toSorted((one, other) => one.atMs - other.atMs)
    const latencies = (ok: boolean) =>
      writes.map((write) => (write.ok === ok ? Math.max(write.latencyMs, latencyMsMin) : null))
    plot.current?.setData([writes.map(({ atMs }) => atMs), latencies(true), latencies(false)], false)
    plot.current?.setScale('x', { min: props.fromMs, max: props.toMs })
  })
  return <div ref={box} class="plot" role="img" aria-label="The latency of each write over time" />
}

/** The canvas does not follow the theme, so these colours work on both light and dark backgrounds. */
function optionsFor(width: number): Plot.Options {
  const axis: Plot.Axis = {
    stroke: '#788196',
    font: '11px system-ui',
    grid: { stroke: '#78819626', width: 1 },
    ticks: { show: false },
  }
  return {
    width,
    height,
    padding: [6, 0, 0, 0],
    legend: { show: false },
    cursor: { show: false },
    scales: { x: { time: false }, y: { distr: 3, range: () => [latencyMsMin, latencyMsMax] } },
    axes: [
      {
        ...axis,
        size: 22,
        space: 80,
        incrs: [5000, 10_000, 15_000, 30_000],
        // A label at the right edge would be cut in half.
        values: (plot, ticks) =>
          ticks.map((atMs) => (plot.valToPos(atMs, 'x') > plot.width - gutter - 28 ? '' : timeOfDay(atMs))),
      },
      {
        ...axis,
        size: gutter,
        splits: () => [1, 10, 100, 1000, 10_000],
        filter: (_, ticks) => ticks,
        values: (_, ticks) => ticks.map((ms) => (ms < 1000 ? `${ms} ms` : `${ms / 1000} s`)),
      },
    ],
    series: [
      {},
      { paths: () => null, points: { show: true, size: 3, width: 0, fill: '#5b78f0' } },
      {
        paths: () => null,
        points: { show: true, size: 7, width: 1.5, stroke: '#e5484d', fill: 'transparent' },
      },
    ],
  }
}
