/** The record of one simulated or real run, as saved in a run directory and shown in a report. */
import type { ApplicationRecord } from './application-record.ts'
import type { CheckOptions } from './check-history.ts'
import { mergeVerdicts, type Verdict, verdictOf } from './verdict.ts'
import type { Injection } from '../../lib/faults/fault.ts'
import type { Miss } from '../../lib/faults/misses.ts'
import type { TracedCall, EventRecord, FaultSpan, Linearization } from '../../lib/trace/trace.ts'
import type { Coverage } from './coverage.ts'
import type { History } from '../history/history.ts'

/** A member's state from `atMs` until its next sample. */
export interface MemberSample {
  readonly atMs: number
  readonly member: string
  /** `leader`, `follower`, `candidate`, …; `down` or `silent` if it does not respond. */
  readonly role: string
  readonly term?: number | undefined
  readonly commitIndex?: number | undefined
  readonly appliedIndex?: number | undefined
}

/** A Raft message as its sender handed it to the network, which may have lost it. */
export interface SentMessage {
  readonly atMs: number
  readonly from: string
  readonly to: string
  readonly text: string
}

/** The outcomes of a run's requests, and the number of its watches. */
export type RequestCounts = Readonly<Record<'ok' | 'failed' | 'unknown' | 'watches', number>>

/** All times are on the history's clock. */
export interface Run {
  /** What was tested, such as `3 simulated members, seed 42`. */
  readonly title: string
  /** The command that repeats the run. */
  readonly command: string
  /** For a simulated run, the JSON that reproduces it exactly. */
  readonly scenario?: unknown
  /** For a simulated run, a digest of all its events. Releases before 0.7.0 did not save it. */
  readonly traceHash?: string
  readonly history: History
  readonly checkOptions: CheckOptions
  /** Set for a check of the Kubernetes API, whose requests are not in `history`. */
  readonly requests?: RequestCounts
  /** The faults that were injected. Saved runs have this field name. */
  readonly strikes: readonly Injection[]
  /** The faults that hit nothing, and the fields of the scenario that have no effect. */
  readonly misses?: readonly Miss[]
  /** The sequences of faults that a check left out or could not finish, each with the reason. */
  readonly untested?: readonly string[]
  /** In order of time. */
  readonly samples: readonly MemberSample[]
  /** From `simulate`, the Raft messages around the first violation. `record` has more. */
  readonly messages?: readonly SentMessage[]
  /** What the processes recorded. Releases before 0.7.0 saved only `samples`. */
  readonly record?: EventRecord | undefined
  /** When a simulated run ended. A fault whose `endMs` equals this time was still active. */
  readonly endMs?: number
  /**
   * Operations that the report shows, but that no checker of the store reads. Their ids continue after those
   * of the history.
   */
  readonly calls?: readonly TracedCall[]
  /** How many operations of a long history file are left out of `calls`. */
  readonly omittedCalls?: Readonly<Record<TracedCall['outcome'], number>>
  /** The faults that a history file has recorded. */
  readonly nemesis?: readonly FaultSpan[]
  /** How a history file was understood, in sentences. */
  readonly notes?: readonly string[]
  /** The guarantee that holds if no violation is found. Undefined if the guarantee is linearizability. */
  readonly guarantee?: string | undefined
  /**
   * For a violation of a user's own model: the longest valid order of operations. It is saved because the
   * model itself cannot be.
   */
  readonly linearization?: Linearization
  /** Set for the run of a user's application, from release 0.9.0 on. */
  readonly application?: ApplicationRecord
  /** The verdict on an application also says what was tested. */
  readonly verdict: Verdict & { readonly coverage?: Coverage }
  /** Where a `recorder` has saved the run, because the run did not hold. */
  readonly directory?: string | undefined
  /** The last lines that the processes logged. */
  readonly log: readonly string[]
}

/**
 * Combines a user's checked history with the faults and processes of the run in which it was recorded. The
 * history's operations replace the run's own, and a violation in either counts.
 */
export function withinRun(checked: Run, run: Run): Run {
  const { title, command, strikes, misses, samples, record, endMs, log, verdict } = run
  const violations = verdict.violations.map((violation) => ({ ...violation, operations: [] }))
  return {
    ...checked,
    ...{ title, command, strikes, misses, samples, record, endMs, log },
    calls: [...(checked.calls ?? []), ...(run.calls ?? [])],
    verdict: { ...verdict, ...mergeVerdicts([checked.verdict, verdictOf(violations, verdict.doubts)]) },
  }
}
