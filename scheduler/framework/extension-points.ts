/**
 * The extension points, each a single-method interface. A plugin is an object with a name and any of
 * these methods. A pod passes through them in this order:
 *
 *   queue:     preEnqueue → less (queue sort)
 *   cycle:     preFilter → filter (per node) → [postFilter when no node fits]
 *              → preScore → score (per node) → normalizeScore → reserve → permit
 *   binding:   preBind → bind → postBind        (unreserve when anything after reserve fails)
 *
 * Scheduling cycles run serially, each on one snapshot of the cluster. Binding cycles run concurrently.
 *
 * Source: KEP-624 (scheduling framework).
 */
import type { NodeInfo } from '../cache/node-info.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { ClusterChange, QueueingHint } from './cluster-change.ts'
import type { CycleState } from './cycle-state.ts'
import type { Diagnosis } from './diagnosis.ts'
import type { SchedulingRejection } from './rejection.ts'

/**
 * The points at which a profile enables plugins. `preFilter` goes with `filter`, and `preScore` with `score`.
 */
export const extensionPoints = [
  'preEnqueue',
  'queueSort',
  'filter',
  'postFilter',
  'score',
  'reserve',
  'permit',
  'preBind',
  'bind',
  'postBind',
] as const
export type ExtensionPoint = (typeof extensionPoints)[number]

/** The best score a node can get from one plugin; the worst is 0. */
export const maxNodeScore = 100

/** The fields that the queue sorts by. Times are monotonic milliseconds. */
export interface Orderable {
  readonly info: PodInfo
  /** When it was last queued. */
  readonly queuedAtMs: number
  /** Arrival order, which breaks ties within a millisecond. */
  readonly sequence: number
}

export interface QueueSortPoint {
  /** Whether `a` is to be scheduled before `b`. A strict total order. */
  less(a: Orderable, b: Orderable): boolean
}

export interface PreEnqueuePoint {
  /** A rejection keeps the pod out of the active queue until one of the plugin's hints requeues it. */
  preEnqueue(pod: PodInfo): SchedulingRejection | undefined
}

/** `skip`: nothing to filter for this pod. `nodeNames`: only these nodes need to be evaluated. */
export type PreFilterResult =
  | undefined
  | { readonly kind: 'skip' }
  | { readonly kind: 'only'; readonly nodeNames: ReadonlySet<string> }
  | { readonly kind: 'rejected'; readonly rejection: SchedulingRejection }

export interface PreFilterPoint {
  preFilter(state: CycleState, pod: PodInfo, nodes: readonly NodeInfo[]): PreFilterResult
}

export interface PreFilterAdjustPoint {
  /** Updates the `preFilter` state as if `other` were added to or removed from `node`. */
  adjust(
    state: CycleState,
    pod: PodInfo,
    change: { readonly kind: 'added' | 'removed'; readonly other: PodInfo; readonly node: NodeInfo },
  ): void
}

export interface FilterPoint {
  filter(state: CycleState, pod: PodInfo, node: NodeInfo): SchedulingRejection | undefined
}

/** `nominatedNodeName`: '' clears a nomination, undefined leaves it as it is. */
export interface PostFilterResult {
  readonly nominatedNodeName: string | undefined
  /** Appended to the event's text when the pod stays unschedulable. */
  readonly message: string
}

export interface PostFilterPoint {
  postFilter(
    state: CycleState,
    pod: PodInfo,
    diagnosis: Diagnosis,
    signal: AbortSignal,
  ): Promise<PostFilterResult>
}

export interface PreScorePoint {
  preScore(state: CycleState, pod: PodInfo, feasible: readonly NodeInfo[]): 'skip' | undefined
}

export interface ScorePoint {
  /** An integer, which must be in [0, maxNodeScore] after normalization. */
  score(state: CycleState, pod: PodInfo, node: NodeInfo): number
}

/** A node's score, changed in place by `normalizeScore`. */
export interface NodeScore {
  readonly node: NodeInfo
  score: number
}

export interface NormalizeScorePoint {
  normalizeScore(state: CycleState, pod: PodInfo, scores: readonly NodeScore[]): void
}

export interface ReservePoint {
  reserve(state: CycleState, pod: PodInfo, nodeName: string): SchedulingRejection | undefined
}

export interface UnreservePoint {
  /** Must be idempotent, and is also called when `reserve` of another plugin has failed. */
  unreserve(state: CycleState, pod: PodInfo, nodeName: string): void
}

export interface PermitPoint {
  /** Returning a promise delays the binding until it resolves or times out. */
  permit(
    state: CycleState,
    pod: PodInfo,
    nodeName: string,
  ):
    | SchedulingRejection
    | undefined
    | {
        readonly wait: (signal: AbortSignal) => Promise<SchedulingRejection | undefined>
        readonly timeoutMs: number
      }
}

export interface PreBindPoint {
  preBind(
    state: CycleState,
    pod: PodInfo,
    nodeName: string,
    signal: AbortSignal,
  ): Promise<SchedulingRejection | undefined>
}

export interface BindPoint {
  /** `skip` defers to the next bind plugin. @throws when binding failed or its outcome is unknown */
  bind(state: CycleState, pod: PodInfo, nodeName: string, signal: AbortSignal): Promise<'bound' | 'skip'>
}

export interface PostBindPoint {
  postBind(state: CycleState, pod: PodInfo, nodeName: string): void
}

/** A plugin: its name, its queueing hints, and the extension points it implements. */
export interface Plugin
  extends Partial<QueueSortPoint>,
    Partial<PreEnqueuePoint>,
    Partial<PreFilterPoint>,
    Partial<PreFilterAdjustPoint>,
    Partial<FilterPoint>,
    Partial<PostFilterPoint>,
    Partial<PreScorePoint>,
    Partial<ScorePoint>,
    Partial<NormalizeScorePoint>,
    Partial<ReservePoint>,
    Partial<UnreservePoint>,
    Partial<PermitPoint>,
    Partial<PreBindPoint>,
    Partial<BindPoint>,
    Partial<PostBindPoint> {
  readonly name: string
  readonly hints?: readonly QueueingHint[]
}

export type { ClusterChange, QueueingHint }
