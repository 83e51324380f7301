/**
 * Records single events for `skedia profile --tool latency`, where metrics keep only totals. While nobody
 * records, a call costs one comparison.
 */

/** What a request has been doing in the apiserver since its previous mark. */
export type RequestStage =
  | 'queueing'
  | 'authentication'
  | 'decoding'
  | 'validation'
  | 'admission'
  | 'encoding'
  | 'store'

/** Ends a stage of one request. `store` has the revision that was written, if any. */
export type Lap = (stage: RequestStage, revision?: number) => void

export interface Mark {
  /**
   * For a request, `id` is its audit id, and the `value` of `received` is its method and path. In a store
   * member, `id` is a log index that stands for all entries up to it. `written` and `synced` share the WAL's
   * sequence number as their `value`, and that of `applied` is the revision.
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

export interface Span {
  readonly name: string
  /** What the work was for, such as the key of an object. */
  readonly subject: string
  readonly startMs: number
  readonly endMs: number
}

export interface TimelineEvents {
  readonly marks: Mark[]
  readonly spans: Span[]
}

/** Events beyond this count are dropped. Encoding more would block a store member for over a heartbeat. */
const eventsMax = 50_000

export class Timeline {
  #recording: (TimelineEvents & { readonly nowMs: () => number; readonly untilMs: number }) | undefined

  get isRecording(): boolean {
    const recording = this.#recording
    return recording !== undefined && recording.nowMs() < recording.untilMs
  }

  /** `nowMs` must be the same clock in all processes whose events are compared. @throws if it is recording */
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
