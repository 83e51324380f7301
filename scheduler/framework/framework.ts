/**
 * Runs the plugins of one profile at each extension point, in the profile's order. Stateless.
 *
 * Invariants: a plugin that skips in preFilter or preScore is not called for filter or score in that cycle.
 * Every rejection carries its plugin's name.
 *
 * Source: `pkg/scheduler/framework/runtime/framework.go`.
 */
import { assert } from '../../lib/platform/assert.ts'
import { type Clock, DeadlineExceeded, withDeadline } from '../../lib/platform/clock.ts'
import { type NodeInfo, withPod } from '../cache/node-info.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { Nominator } from '../queue/nominator.ts'
import type { QueueingHint } from './cluster-change.ts'
import { type CycleState, StateSlot } from './cycle-state.ts'
import type { Diagnosis } from './diagnosis.ts'
import {
  type ExtensionPoint,
  extensionPoints,
  maxNodeScore,
  type NodeScore,
  type Orderable,
  type Plugin,
  type PostFilterResult,
} from './extension-points.ts'
import { type SchedulingRejection, unresolvable } from './rejection.ts'

export interface WeightedPlugin {
  readonly plugin: Plugin
  readonly weight: number
}

/** `nodeNames` is undefined when every node must be evaluated. */
export type PreFilterOutcome =
  | {
      readonly kind: 'go'
      readonly nodeNames: ReadonlySet<string> | undefined
      readonly absent: SchedulingRejection | undefined
    }
  | { readonly kind: 'rejected'; readonly rejection: SchedulingRejection }

/** The unweighted scores from one plugin or extender, in node order. */
export interface PluginScores {
  readonly plugin: string
  readonly weight: number
  readonly scores: readonly number[]
}

/** The weighted sum for the node at `index`. */
export function totalAt(all: readonly PluginScores[], index: number): number {
  let total = 0
  for (const { scores, weight } of all) total += (scores[index] ?? 0) * weight
  return total
}

/** The filter methods that preemption runs on simulated nodes. */
export type FilterRunner = Pick<Framework, 'filter' | 'filterWithNominated' | 'adjust'>

export class Framework {
  /** Queueing hints by plugin name. */
  readonly hints: ReadonlyMap<string, readonly QueueingHint[]>
  readonly #plugins: ReadonlyMap<ExtensionPoint, readonly WeightedPlugin[]>
  readonly #filters: readonly Plugin[]
  /** The filter plugins that did not skip this cycle. Unset until preFilter has passed. */
  readonly #needed = new StateSlot<readonly Plugin[]>()
  readonly #clock: Clock
  readonly #nominator: Nominator

  constructor(options: {
    pluginsAt: (point: ExtensionPoint) => readonly WeightedPlugin[]
    clock: Clock
    nominator: Nominator
  }) {
    this.#plugins = new Map(extensionPoints.map((point) => [point, options.pluginsAt(point)]))
    this.#filters = this.#at('filter').map(({ plugin }) => plugin)
    this.#clock = options.clock
    this.#nominator = options.nominator
    this.hints = new Map(
      [...this.#plugins.values()].flat().map(({ plugin }) => [plugin.name, plugin.hints ?? []]),
    )
  }

  #at(point: ExtensionPoint): readonly WeightedPlugin[] {
    return this.#plugins.get(point) ?? []
  }

  less(a: Orderable, b: Orderable): boolean {
    for (const { plugin } of this.#at('queueSort')) if (plugin.less) return plugin.less(a, b)
    return a.sequence < b.sequence
  }

  preEnqueue(pod: PodInfo): SchedulingRejection | undefined {
    for (const { plugin } of this.#at('preEnqueue')) {
      const rejection = plugin.preEnqueue?.(pod)
      if (rejection) return rejection
    }
    return undefined
  }

  preFilter(state: CycleState, pod: PodInfo, nodes: readonly NodeInfo[]): PreFilterOutcome {
    let nodeNames: ReadonlySet<string> | undefined
    const narrowing: string[] = []
    const filters: Plugin[] = []
    for (const plugin of this.#filters) {
      const result = plugin.preFilter?.(state, pod, nodes)
      if (result?.kind === 'skip') continue
      filters.push(plugin)
      if (result === undefined) continue
      if (result.kind === 'rejected') return result
      narrowing.push(plugin.name)
      nodeNames = intersection(nodeNames, result.nodeNames)
      if (nodeNames.size === 0) {
        return { kind: 'rejected', rejection: noNodeLeft(narrowing) }
      }
    }
    this.#needed.write(state, filters)
    const [first] = narrowing
    if (first === undefined) return { kind: 'go', nodeNames: undefined, absent: undefined }
    const reason = `node(s) didn't satisfy plugin(s) [${narrowing.sort().join(' ')}]`
    return { kind: 'go', nodeNames, absent: unresolvable(first, reason) }
  }

  adjust(
    state: CycleState,
    pod: PodInfo,
    change: { readonly kind: 'added' | 'removed'; readonly other: PodInfo; readonly node: NodeInfo },
  ): void {
    for (const plugin of this.#needed.read(state) ?? this.#filters) plugin.adjust?.(state, pod, change)
  }

  /** The first rejection, by the profile's order. */
  filter(state: CycleState, pod: PodInfo, node: NodeInfo): SchedulingRejection | undefined {
    for (const plugin of this.#needed.read(state) ?? this.#filters) {
      const rejection = plugin.filter?.(state, pod, node)
      if (rejection) return rejection
    }
    return undefined
  }

  /**
   * Filters twice if pods are nominated to the node: once with them, and once without, because they may never
   * arrive and the pod may depend on them through affinity.
   */
  filterWithNominated(state: CycleState, pod: PodInfo, node: NodeInfo): SchedulingRejection | undefined {
    const nominated = this.#nominator
      .podsOn(node.name)
      .filter((other) => other.uid !== pod.uid && other.priority >= pod.priority)
    if (nominated.length > 0) {
      const stateWith = state.clone()
      let nodeWith = node
      for (const other of nominated) {
        nodeWith = withPod(nodeWith, other)
        this.adjust(stateWith, pod, { kind: 'added', other, node: nodeWith })
      }
      const rejection = this.filter(stateWith, pod, nodeWith)
      if (rejection) return rejection
    }
    return this.filter(state, pod, node)
  }

  /** The first plugin that nominates a node wins; messages are joined. */
  async postFilter(
    state: CycleState,
    pod: PodInfo,
    diagnosis: Diagnosis,
    signal: AbortSignal,
  ): Promise<PostFilterResult> {
    let nominatedNodeName: string | undefined
    const messages: string[] = []
    for (const { plugin } of this.#at('postFilter')) {
      const result = await plugin.postFilter?.(state, pod, diagnosis, signal)
      if (result === undefined) continue
      if (result.nominatedNodeName !== undefined) nominatedNodeName = result.nominatedNodeName
      if (result.nominatedNodeName) return { nominatedNodeName, message: '' }
      if (result.message !== '') messages.push(result.message)
    }
    return { nominatedNodeName, message: messages.join(', ') }
  }

  /** Returns normalized scores from every plugin that did not skip. */
  score(state: CycleState, pod: PodInfo, nodes: readonly NodeInfo[]): readonly PluginScores[] {
    const all: PluginScores[] = []
    for (const { plugin, weight } of this.#at('score')) {
      if (plugin.score === undefined || plugin.preScore?.(state, pod, nodes) === 'skip') continue
      const scores: NodeScore[] = []
      for (const node of nodes) scores.push({ node, score: plugin.score(state, pod, node) })
      plugin.normalizeScore?.(state, pod, scores)
      const wrong = scores.find(({ score }) => !(score >= 0 && score <= maxNodeScore))
      assert(wrong === undefined, () => `${plugin.name} scored ${wrong?.node.name} with ${wrong?.score}`)
      all.push({ plugin: plugin.name, weight, scores: scores.map(({ score }) => score) })
    }
    return all
  }

  reserve(state: CycleState, pod: PodInfo, nodeName: string): SchedulingRejection | undefined {
    for (const { plugin } of this.#at('reserve')) {
      const rejection = plugin.reserve?.(state, pod, nodeName)
      if (rejection) return rejection
    }
    return undefined
  }

  /** Runs in reverse order. */
  unreserve(state: CycleState, pod: PodInfo, nodeName: string): void {
    for (const { plugin } of this.#at('reserve').toReversed()) plugin.unreserve?.(state, pod, nodeName)
  }

  /** Resolves when every plugin permits the pod. A timeout counts as a rejection. */
  async permit(
    state: CycleState,
    pod: PodInfo,
    nodeName: string,
    signal: AbortSignal,
  ): Promise<SchedulingRejection | undefined> {
    for (const { plugin } of this.#at('permit')) {
      const result = plugin.permit?.(state, pod, nodeName)
      if (result === undefined) continue
      if (!('wait' in result)) return result
      const attempted = `permit pod ${pod.key} (${plugin.name})`
      try {
        const options = { clock: this.#clock, timeoutMs: result.timeoutMs, attempted, parent: signal }
        const rejection = await withDeadline(options, result.wait)
        if (rejection) return rejection
      } catch (error) {
        if (!(error instanceof DeadlineExceeded)) throw error
        return { code: 'unschedulable', plugin: plugin.name, reasons: [error.message] }
      }
    }
    return undefined
  }

  async preBind(
    state: CycleState,
    pod: PodInfo,
    nodeName: string,
    signal: AbortSignal,
  ): Promise<SchedulingRejection | undefined> {
    for (const { plugin } of this.#at('preBind')) {
      const rejection = await plugin.preBind?.(state, pod, nodeName, signal)
      if (rejection) return rejection
    }
    return undefined
  }

  /** @throws the bind plugin's error, or an error if every plugin skipped */
  async bind(state: CycleState, pod: PodInfo, nodeName: string, signal: AbortSignal): Promise<void> {
    for (const { plugin } of this.#at('bind')) {
      if ((await plugin.bind?.(state, pod, nodeName, signal)) === 'bound') return
    }
    throw new Error(`cannot bind pod ${pod.key} to ${nodeName}: every bind plugin skipped it`)
  }

  postBind(state: CycleState, pod: PodInfo, nodeName: string): void {
    for (const { plugin } of this.#at('postBind')) plugin.postBind?.(state, pod, nodeName)
  }
}

function intersection(a: ReadonlySet<string> | undefined, b: ReadonlySet<string>): ReadonlySet<string> {
  return a === undefined ? b : new Set(Array.from(a).filter((name) => b.has(name)))
}

function noNodeLeft(plugins: readonly string[]): SchedulingRejection {
  const [first = ''] = plugins
  const reason =
    plugins.length === 1
      ? `node(s) didn't satisfy plugin ${first}`
      : `node(s) didn't satisfy plugin(s) [${[...plugins].sort().join(' ')}] simultaneously`
  return unresolvable(first, reason)
}
