/** Where a process records its elections. `lib/trace/events.ts` has the format. */
export interface ElectionRecorder {
  /** Whether to record every step, which only a simulation can afford. */
  readonly isComplete: boolean
  /** A clock that all recorders of a cluster share, and that injected faults do not affect. */
  nowMs(): number
  /** Adds the name of the process, unless the event has one. Never blocks and never throws. */
  record<Event extends { readonly atMs: number; readonly type: string }>(event: Event): void
}
