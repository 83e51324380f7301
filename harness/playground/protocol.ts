/** What the page and its workers say to each other. A worker answers its calls one at a time, in order. */
import type { Phrase } from '../../cluster/dashboard/phrases.ts'
import type { Details, StreamEvent } from '../../cluster/dashboard/protocol.ts'
import type { Trace } from '../../lib/trace/trace.ts'
import type { ClusterSetup, ObjectName, TimedAction } from './script.ts'

/** Only `advance` changes the simulation. Looking at a run never changes it. */
export interface WorkerCalls {
  open(setup: ClusterSetup): Promise<void>
  advance(request: Advance): Promise<Position>
  /** Without `isExact`, the newest frame can be a quarter of a second old. */
  view(isExact: boolean): Promise<SessionView>
  trace(): Promise<Trace>
  details(subject: { readonly uid: string } | { readonly process: string }): Promise<Details>
  listObjects(): Promise<readonly ListedObject[]>
  /** Undefined if there is no such object. */
  readObject(uid: string): Promise<ObjectText | undefined>
  search(request: StaleReadSearch): Promise<PropertySearchResult>
}

export type WorkerRequest = {
  [Name in keyof WorkerCalls]: { readonly name: Name; readonly argument: Parameters<WorkerCalls[Name]>[0] }
}[keyof WorkerCalls]

export type WorkerReply =
  | { readonly type: 'result'; readonly value: unknown }
  | { readonly type: 'error'; readonly message: string }
  | { readonly type: 'progress'; readonly trial: SearchTrial }

export interface Advance {
  readonly untilUs: number
  /** The next actions that have not been carried out. Those after `untilUs` are ignored. */
  readonly actions: readonly TimedAction[]
  /** Ends the advance early, when a member receives a Raft message or the journey reaches this stage. */
  readonly goal?: StepGoal | undefined
}

export type StepGoal = 'message' | JourneyStage

export interface Position {
  readonly atUs: number
  /** The number of actions that have been carried out. */
  readonly actionCount: number
  readonly traceHash: string
  /** Whether the advance has ended at its goal. */
  readonly isAtGoal: boolean
  /** Why the run cannot go on from here. */
  readonly failure?: string | undefined
}

export interface SessionView {
  /** The dashboard's events since the last view. After a long gap, they begin again with `hello`. */
  readonly events: readonly StreamEvent[]
  /** The results of the latest actions, by their index. One that is still in flight is absent. */
  readonly outcomes: ReadonlyMap<number, Phrase>
  /** The active faults that actions of the type `fault` have begun. */
  readonly faults: readonly { readonly id: number; readonly label: string }[]
  /** The message at which the last advance has ended. */
  readonly message: string | undefined
  readonly journey: JourneyView | undefined
  /** By node, how many containers really run, whatever the API says. */
  readonly containers: Readonly<Record<string, number>>
}

export type JourneyStage = 'stored' | 'replica-set' | 'pod' | 'scheduled' | 'running' | 'available'

/** What has become of the Deployment that was created last. */
export interface JourneyView {
  readonly name: string
  /** What happened at each stage that it has reached. `committed` is reached together with `stored`. */
  readonly sentences: Readonly<Partial<Record<JourneyStage | 'committed', string>>>
}

export interface ListedObject extends ObjectName {
  readonly uid: string
}

export interface ObjectText {
  readonly object: ObjectName
  readonly yaml: string
  /** Set for a workload that can be scaled. */
  readonly replicas: number | undefined
}

export interface StaleReadSearch {
  readonly reads: 'serializable' | 'linearizable'
  readonly seed: number
  /** A schedule from an earlier result, which is tried first. */
  readonly example?: unknown
}

/** One schedule that fast-check has tried. */
export interface SearchTrial {
  readonly faults: readonly string[]
  readonly operations: number
  readonly result: 'held' | 'violated' | 'unknown'
}

export interface PropertySearchResult {
  readonly shrinks: number
  /** Absent if no schedule had a violation. */
  readonly counterexample?: {
    readonly schedule: unknown
    readonly faults: readonly string[]
    readonly message: string
    readonly trace: Trace
  }
}
