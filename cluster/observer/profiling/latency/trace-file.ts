/** Writes spans in the JSON form of Chrome's Trace Event Format, which Perfetto and DevTools open. */
import type { TimelineSpan } from '../../../../lib/platform/instrumentation/timeline.ts'
import type { TracedWrite } from './write-stages.ts'

export interface TraceSpan extends TimelineSpan {
  readonly process: string
  /** The parts lie within this span, and do not overlap. */
  readonly parts?: readonly TimelineSpan[]
}

export function spanOfWrite({ request, id, apiserver, startMs, endMs, segments }: TracedWrite): TraceSpan {
  const parts = segments.map((segment) => ({ ...segment, name: segment.stage, subject: segment.process }))
  const name = request.replace(/ .*\/namespaces\/[^/]+\//, ' ')
  return { process: apiserver, name, subject: `${request}, audit id ${id}`, startMs, endMs, parts }
}

/** The spans of a thread must nest, so each process gets as many threads as it has concurrent spans. */
export function traceFileOf(spans: readonly TraceSpan[]): string {
  const sorted = spans.toSorted((a, b) => a.startMs - b.startMs)
  const toUs = (atMs: number): number => Math.round((atMs - (sorted[0]?.startMs ?? 0)) * 1000) + 1
  const traceEvents: object[] = []
  for (const [index, process] of [...new Set(sorted.map((span) => span.process))].entries()) {
    const pid = index + 1
    const label = (name: string, tid: number): number =>
      traceEvents.push({ ph: 'M', cat: '__metadata', name, pid, tid, ts: 0, args: { name: process } })
    label('process_name', 0)
    const busyUntilMs: number[] = []
    for (const span of sorted.filter((one) => one.process === process)) {
      const free = busyUntilMs.findIndex((untilMs) => untilMs <= span.startMs)
      const lane = free < 0 ? busyUntilMs.length : free
      const tid = pid * 1000 + lane
      if (free < 0) label('thread_name', tid)
      busyUntilMs[lane] = span.endMs
      for (const { name, subject, startMs, endMs } of [span, ...(span.parts ?? [])]) {
        const ts = toUs(startMs)
        traceEvents.push({
          ph: 'X',
          cat: 'skedia',
          name,
          pid,
          tid,
          ts,
          dur: toUs(endMs) - ts,
          args: { subject },
        })
      }
    }
  }
  return JSON.stringify({ traceEvents })
}
