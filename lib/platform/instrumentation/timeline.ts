/**
 * Records single events for `skedia profile --tool latency`, where metrics keep only totals. While nobody
 * records, a call costs one comparison.
 */

/** What a request has been doing in the apiserver since its previous mark. */
export type RequestStage =
  'queueing' | 'authentication' | 'decoding' | 'validation' | 'admission' | 'encoding' | 'store'

/**
 * Records the end of a stage of one request. For the stage `store`, pass the revision that was written, if
 * any.
 */
export type Lap = (stage: RequestStage, revision?: number) => void

export interface Mark {
  /**
   * For a request, `id` is the audit id, and the `value` of `received` is the method and path. In a store
   * member, `id` is a log index, and the mark covers all entries up to that index. The `value` of `written`
   * and `synced` is the WAL's sequence number, and the `value` of `applied` is the revision.
   */
  readonly name:
    | 'received'
    | RequestStage
    | 'responded'
    | 'proposed'
    | 'written'
    | 'synced'
    | 'committed'
    | 'applied'
  readonly id: string | number
  readonly value?: string | number | undefined
  readonly atMs: number
}

export interface TimelineSpan {
  readonly name: string
  /** What the work was for, such as the key of an object. */
  readonly subject: string
  readonly startMs: number
  readonly endMs: number
}

export interface TimelineEvents {
  readonly marks: Mark[]
  readonly spans: TimelineSpan[]
}

/**
 * Events beyond this count are dropped. Encoding more would block a store member for longer than a heartbeat
 * interval.
 */
const eventsMax = 50_000

export class Timeline {
  #recording: (TimelineEvents & { readonly nowMs: () => number; readonly untilMs: number }) | undefined

  get isRecording(): boolean {
    const recording = this.#recording
    return recording !== undefined && recording.nowMs() < recording.untilMs
  }

  /**
   * Starts recording. `nowMs` must be the same clock in all processes whose events are compared.
   * @throws if a recording is already in progress
   */
  start(nowMs: () => number, durationMsMax: number): void {
    if (this.isRecording) throw new Error('another profile is being recorded')
    this.#recording = { marks: [], spans: [], nowMs, untilMs: nowMs() + durationMsMax }
  }

  stop(): TimelineEvents {
    const { marks = [], spans = [] } = this.#recording ?? {}
    this.#recording = undefined
    return { marks, spans }
  }

  mark(name: Mark['name'], id: Mark['id'], value?: Mark['value']): void {
    const recording = this.#recording
    if (recording === undefined || recording.marks.length >= eventsMax) return
    recording.marks.push({ name, id, value, atMs: recording.nowMs() })
  }

  /** Records work that has just ended. */
  span(name: string, subject: string, durationMs: number): void {
    const recording = this.#recording
    if (recording === undefined || recording.spans.length >= eventsMax) return
    const endMs = recording.nowMs()
    recording.spans.push({ name, subject, startMs: endMs - durationMs, endMs })
  }
}
