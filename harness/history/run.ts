/** Everything that is known of one run, simulated or real: what a run folder keeps and a report shows. */
import type { CheckOptions } from '../checkers/check-history.ts'
import type { Verdict } from '../checkers/verdict.ts'
import type { Fault } from '../schedule/fault.ts'
import type { History } from './history.ts'

/** A member from `atMs` until its next sample. */
export interface MemberSample {
  readonly atMs: number
  readonly member: string
  /** `leader`, `follower`, `candidate`, …; `down` or `silent` when it tells nothing. */
  readonly role: string
  readonly term?: number | undefined
  readonly commitIndex?: number | undefined
  readonly appliedIndex?: number | undefined
}

/** A fault of the schedule as it was carried out. */
export interface Strike {
  readonly fault: Fault
  /** The processes that it hit, with roles resolved. */
  readonly targets: readonly string[]
  readonly startMs: number
  readonly endMs: number
  /** What showed that it took effect, such as `41 frames lost`; absent when nothing did. */
  readonly evidence?: string | undefined
}

/** All times are of the history's clock. */
export interface Run {
  /** What was tested, such as `3 simulated members, seed 42`. */
  readonly title: string
  /** The command that makes such a run. */
  readonly command: string
  /** Of a simulated run: the JSON from which the simulation repeats it exactly. */
  readonly scenario?: unknown
  readonly history: History
  readonly checkOptions: CheckOptions
  readonly strikes: readonly Strike[]
  /** In order of time. */
  readonly samples: readonly MemberSample[]
  readonly verdict: Verdict
  /** The last lines that the processes logged. */
  readonly log: readonly string[]
}
