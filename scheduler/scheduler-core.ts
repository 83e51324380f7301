/**
 * The queue, cache, profiles and scheduling loop for one leadership term. Built from the informers when
 * leadership is acquired, and discarded when it is lost.
 *
 *   pop → select a node → assume → reserve → bind in the background → next pod
 *
 * Invariants: no other pod is assumed between the snapshot and `assume`, so each decision sees all earlier
 * ones. A popped pod is bound, requeued, or dropped because it was deleted or assigned.
 */
import { defaultFeatures, type Features } from '../lib/api/features.ts'
import { deepEqual } from '../lib/api/meta/json.ts'
import type { Pod } from '../lib/api/persisted.ts'
import type { PodCondition } from '../lib/api/types.ts'
import { type RateLimit, TokenBucket } from '../lib/client/index.ts'
import { assert, AssertionFailed, messageOf } from '../lib/platform/assert.ts'
import { formatTime, pollingClock, sleep } from '../lib/platform/clock.ts'
import { beginDecision } from '../lib/platform/instrumentation/decisions.ts'
import type { Platform } from '../lib/platform/platform.ts'
import type { Random } from '../lib/platform/random.ts'
import { TaskGroup } from '../lib/platform/async/tasks.ts'
import { bindPod, type BindingOutcome } from './binding-cycle.ts'
import { SchedulerCache } from './cache/cache.ts'
import { type PodInfo, podInfoOf, withNodeName } from './cache/pod-info.ts'
import { emptySnapshot, type SchedulingSnapshot } from './cache/snapshot.ts'
import { type SchedulerSettings, schedulerNameOf } from './configuration/settings.ts'
import { explainChoice, type SchedulingExplanation, explanationEvent } from './explanation.ts'
import { extenderHints, Extenders } from './extenders/extenders.ts'
import { extenderName, HttpExtender } from './extenders/http-extender.ts'
import type { QueueingHint } from './framework/cluster-change.ts'
import { CycleState } from './framework/cycle-state.ts'
import { type Diagnosis, formatDiagnosis, pendingPlugins, rejectingPlugins } from './framework/diagnosis.ts'
import type { PostFilterResult } from './framework/extension-points.ts'
import type { Framework } from './framework/framework.ts'
import type { Handle, Listers } from './framework/handle.ts'
import { frameworkOf } from './framework/profile-framework.ts'
import type { SchedulingRejection } from './framework/rejection.ts'
import { createSchedulerMetrics, type SchedulerMetrics } from './metrics.ts'
import type { QueuedPod } from './queue/queued-pod.ts'
import { SchedulingQueue } from './queue/scheduling-queue.ts'
import type { SchedulerApi } from './scheduler-api.ts'
import { chooseNode, type NodeChoice, type Cycle, type NodeCursor } from './scheduling-cycle.ts'
import { StatusWriter } from './status-writer.ts'

export type SchedulerPlatform = Pick<Platform, 'clock' | 'random' | 'network' | 'log' | 'metrics' | 'fatal'>

export interface SchedulerCoreOptions {
  readonly platform: SchedulerPlatform
  readonly features?: Features | undefined
  readonly api: SchedulerApi
  readonly listers: Listers
  readonly settings: SchedulerSettings
  /** Looks up a pod in the informer cache. */
  readonly findPod: (namespace: string, name: string) => Pod | undefined
  /** Resolves when every cache includes all writes that preceded the call. @throws ApiError */
  readonly updateCaches: (signal: AbortSignal) => Promise<void>
}

/** The limit on concurrent bindings, excluding those that wait for volumes. At the limit, the loop blocks. */
export const bindingsMax = 256
/** The number of pods scheduled before yielding to the event loop. */
const burst = 16
const expiryCheckMs = 30_000
const eventMessageMax = 1024
/** Each explanation is a write to the store; decisions beyond this rate go unexplained. */
const explanationRate: RateLimit = { perSecond: 5, burst: 100 }

/** The pseudo-plugin that rejects pods when the cluster has no nodes. */
const noNodes = 'NoNodes'
/** Hints for rejections that do not come from a plugin. */
const otherHints = new Map<string, readonly QueueingHint[]>([
  [noNodes, [{ resource: 'node', actions: ['add'] }]],
  [extenderName, extenderHints],
])

type RunningProfile = Pick<Cycle, 'framework' | 'percentageOfNodesToScore'>

/** Why a pod goes back to the queue. */
interface Failure {
  readonly reason: 'Unschedulable' | 'SchedulerError'
  readonly message: string
  readonly rejectedBy: ReadonlySet<string>
  readonly pendingOn: ReadonlySet<string>
  /** '' clears a nomination, undefined leaves it. */
  readonly nominatedNodeName?: string | undefined
}

type Decision = { readonly nodeName: string } | Failure

export class SchedulerCore {
  readonly cache: SchedulerCache
  readonly queue: SchedulingQueue
  readonly #options: SchedulerCoreOptions
  readonly #features: Features
  readonly #profiles: ReadonlyMap<string, RunningProfile>
  readonly #extenders: Extenders
  readonly #explanations: TokenBucket
  readonly #random: Random
  readonly #tasks: TaskGroup
  readonly #statuses: StatusWriter
  readonly #metrics: SchedulerMetrics
  readonly #rotation: NodeCursor = { nextIndex: 0 }
  #snapshot: SchedulingSnapshot = emptySnapshot
  #bindings = 0
  #onBindingEnd: (() => void) | undefined

  constructor(options: SchedulerCoreOptions) {
    const { platform, api, listers, settings } = options
    this.#options = options
    this.#features = options.features ?? defaultFeatures
    this.#tasks = new TaskGroup((error) => platform.fatal(error))
    this.#statuses = new StatusWriter({
      api,
      tasks: this.#tasks,
      log: platform.log,
      onFailure: (uid) => this.queue.retry(uid),
    })
    this.#metrics = createSchedulerMetrics(platform.metrics)
    this.cache = new SchedulerCache(platform.clock)
    this.#random = platform.random.fork('scheduler')
    this.#explanations = new TokenBucket(platform.clock, explanationRate)
    this.#extenders = new Extenders(
      settings.extenders.map((extender) => new HttpExtender(platform, extender)),
      platform.log,
    )
    this.queue = new SchedulingQueue({
      ...settings.backoff,
      clock: platform.clock,
      // There is one queue-sort plugin and every profile must have it, so all give the same order.
      less: (a, b) => this.#frameworkOf(a.info).less(a, b),
      preEnqueue: (pod) => this.#frameworkOf(pod).preEnqueue(pod),
      hintsOf: (pod, plugin) => this.#frameworkOf(pod).hints.get(plugin) ?? otherHints.get(plugin) ?? [],
    })
    const handle: Omit<Handle, 'args' | 'filters'> = {
      features: this.#features,
      snapshot: () => this.#snapshot,
      podNow: (pod) => this.#podNow(pod),
      isOnNode: ({ uid }) => this.cache.nodeOf(uid) !== undefined,
      nominator: this.queue.nominator,
      extenders: this.#extenders,
      listers,
      api,
      activate: (uid) => this.queue.activate(uid),
      clock: platform.clock,
      random: platform.random.fork('scheduler plugins'),
      log: platform.log,
      tasks: this.#tasks,
    }
    this.#profiles = new Map(
      settings.profiles.map((profile) => [
        profile.schedulerName,
        {
          framework: frameworkOf(profile, handle),
          percentageOfNodesToScore: profile.percentageOfNodesToScore,
        },
      ]),
    )
  }

  /** Whether this scheduler is responsible for the pod. */
  hasProfileFor(pod: Pod): boolean {
    return this.#profiles.has(schedulerNameOf(pod))
  }

  /** Runs one cycle without assuming, preempting or writing anything. Must not overlap with `run`. */
  async dryRun(pod: PodInfo, signal: AbortSignal): Promise<SchedulingExplanation> {
    const choice = await this.#choose(pod, new CycleState(), signal)
    return explainChoice(choice, this.#snapshot.nodes)
  }

  /** Schedules until `signal` aborts, then stops in-flight work. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options.platform
    this.#tasks.run('expire assumed pods', (ending) => this.#expireLoop(ending))
    try {
      for (let inRow = 1; !signal.aborted; inRow += 1) {
        const queued = this.queue.pop()
        if (queued === undefined) {
          await this.queue.whenReady(signal)
          continue
        }
        await this.#scheduleOne(queued, signal)
        if (this.#bindings >= bindingsMax) await this.#bindingEnded(signal)
        if (inRow % burst === 0) await sleep(clock, 0)
      }
    } finally {
      await this.close()
    }
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.queue.close()
    await this.#tasks.close()
    this.#extenders.close()
  }

  async #scheduleOne(queued: QueuedPod, signal: AbortSignal): Promise<void> {
    const { info } = queued
    if (this.#shouldSkip(info)) {
      this.queue.done(info.uid)
      return
    }
    const startedMs = this.#options.platform.clock.monotonicMs()
    queued.attemptStartedMs = startedMs
    let state = new CycleState()
    let decision = await this.#decide(info, state, signal).catch(errorFailure)
    if (state.wantsConfirmation) {
      const confirmed = new AbortController()
      beginDecision(confirmed.signal)
      state = new CycleState(confirmed)
      decision = await this.#decideAgain(queued, state, signal).catch(errorFailure)
    }
    this.#metrics.cycleMs(this.#options.platform.clock.monotonicMs() - startedMs)
    // During the extender calls, leadership may have been lost, or the pod deleted or bound.
    if (signal.aborted || this.#shouldSkip(queued.info)) this.queue.done(info.uid)
    else if ('nodeName' in decision) this.#commit(queued, state, decision.nodeName)
    else this.#park(queued, decision)
    this.#metrics.pending(this.queue.lengths)
  }

  async #decide(pod: PodInfo, state: CycleState, signal: AbortSignal): Promise<Decision> {
    if (this.cache.nodesTotal === 0) return noNodesFailure
    const choice = await this.#choose(pod, state, signal)
    const { nodeName, diagnosis } = choice
    const decision =
      nodeName === undefined
        ? unschedulableFailure(
            diagnosis,
            await this.#frameworkOf(pod).postFilter(state, pod, diagnosis, signal),
          )
        : { nodeName }
    if (!state.wantsConfirmation && this.#explanations.tryTake())
      this.#options.api.event(pod, explanationEvent(explainChoice(choice, this.#snapshot.nodes)))
    return decision
  }

  /** Repeats a cycle with current caches, before a preemption. No other pod is scheduled meanwhile. */
  async #decideAgain(queued: QueuedPod, state: CycleState, signal: AbortSignal): Promise<Decision> {
    await this.#options.updateCaches(signal)
    queued.info = this.#stillWaiting(queued.info) ?? queued.info
    return this.#decide(queued.info, state, signal)
  }

  #choose(pod: PodInfo, state: CycleState, signal: AbortSignal): Promise<NodeChoice> {
    this.#snapshot = this.cache.snapshot()
    return chooseNode({
      ...this.#profileOf(pod),
      extenders: this.#extenders,
      snapshot: this.#snapshot,
      rotation: this.#rotation,
      random: this.#random,
      state,
      pod,
      signal,
    })
  }

  #profileOf({ pod, key }: PodInfo): RunningProfile {
    const profile = this.#profiles.get(schedulerNameOf(pod))
    assert(profile !== undefined, () => `pod ${key} was queued without a profile`)
    return profile
  }

  #frameworkOf(pod: PodInfo): Framework {
    return this.#profileOf(pod).framework
  }

  #commit(queued: QueuedPod, state: CycleState, nodeName: string): void {
    const pod = withNodeName(queued.info, nodeName)
    this.cache.assume(pod)
    this.queue.nominator.remove(pod.uid)
    const framework = this.#frameworkOf(pod)
    const rejection = framework.reserve(state, pod, nodeName)
    if (rejection) {
      this.#unreserve(state, pod)
      this.#park(queued, rejectionFailure(rejection))
      return
    }
    // Tells autoscalers, and the next leader, that the node is about to be used.
    if (this.#announcesNode(state)) this.#statuses.write(queued.info, { nominatedNodeName: nodeName })
    const slots = state.waitsForOthers ? 0 : 1
    this.#bindings += slots
    this.#tasks.run(`bind ${pod.key}`, async (signal) => {
      try {
        const { api, platform } = this.#options
        const outcome = await bindPod(
          { framework, extenders: this.#extenders, state, pod, nodeName, api, clock: platform.clock },
          signal,
        )
        if (!signal.aborted) this.#settle({ queued, state, pod, nodeName }, outcome)
      } finally {
        this.#bindings -= slots
        this.#onBindingEnd?.()
      }
    })
  }

  #settle(
    binding: { queued: QueuedPod; state: CycleState; pod: PodInfo; nodeName: string },
    outcome: BindingOutcome,
  ): void {
    const { queued, state, pod, nodeName } = binding
    if (outcome.kind === 'bound') {
      this.cache.finishBinding(pod.uid)
      this.queue.done(pod.uid)
      this.#metrics.scheduled(queued, this.#options.platform.clock.monotonicMs())
      const message = `Successfully assigned ${pod.key} to ${nodeName}`
      this.#options.api.event(pod, { type: 'Normal', reason: 'Scheduled', message })
      return
    }
    this.#unreserve(state, pod)
    const nominatedNodeName = this.#announcesNode(state) ? '' : undefined
    if (outcome.kind === 'failed') {
      this.#park(queued, { ...bindFailure(outcome.error), nominatedNodeName })
    } else if (outcome.kind === 'rejected') {
      this.#park(queued, rejectionFailure(outcome.rejection))
    } else {
      this.#options.platform.log.info(`pod ${pod.key} was not bound to ${nodeName}: it is ${outcome.kind}`)
      this.queue.done(pod.uid)
    }
  }

  #announcesNode({ waitsForOthers }: CycleState): boolean {
    return waitsForOthers && this.#features.gates.NominatedNodeNameForExpectation
  }

  /** Undoes reserve and assume, and requeues pods that may now fit. */
  #unreserve(state: CycleState, pod: PodInfo): void {
    this.#frameworkOf(pod).unreserve(state, pod, pod.pod.spec.nodeName ?? '')
    if (!this.cache.forget(pod.uid)) return
    this.queue.move({ resource: 'assignedPod', action: 'delete', previous: pod.pod })
  }

  #park(queued: QueuedPod, failure: Failure): void {
    const { api, platform } = this.#options
    const info = this.#stillWaiting(queued.info)
    const message = truncated(failure.message)
    api.event(info ?? queued.info, { type: 'Warning', reason: 'FailedScheduling', message })
    if (info === undefined) {
      this.queue.nominator.remove(queued.info.uid)
      this.queue.done(queued.info.uid)
      return
    }
    if (failure.nominatedNodeName !== undefined)
      this.queue.nominator.nominate(info, failure.nominatedNodeName)
    this.queue.requeue(queued, info, failure)
    this.#metrics.failed(failure.reason, queued, platform.clock.monotonicMs())
    platform.log.debug(`pod ${info.key} was not scheduled`, { reason: failure.reason, message })
    this.#writeStatus(info, failure)
  }

  #writeStatus(info: PodInfo, failure: Failure): void {
    const { status } = info.pod
    const previous = status.conditions?.find(({ type }) => type === 'PodScheduled')
    const now = formatTime(this.#options.platform.clock.wallMs())
    const condition: PodCondition = {
      type: 'PodScheduled',
      status: 'False',
      observedGeneration: this.#features.gates.PodObservedGenerationTracking
        ? info.pod.metadata.generation
        : undefined,
      reason: failure.reason,
      message: failure.message,
      lastTransitionTime: previous?.status === 'False' ? (previous.lastTransitionTime ?? now) : now,
    }
    const isSame = deepEqual(
      [previous?.status, previous?.reason, previous?.message, previous?.observedGeneration],
      [condition.status, condition.reason, condition.message, condition.observedGeneration],
    )
    const nominated = failure.nominatedNodeName
    const isNominatedSame = nominated === undefined || nominated === (status.nominatedNodeName ?? '')
    if (isSame && isNominatedSame) return
    this.#statuses.write(info, {
      condition: isSame ? undefined : condition,
      nominatedNodeName: isNominatedSame ? undefined : nominated,
    })
  }

  /** The latest version of the pod, if it has the same uid and is still unassigned. */
  #stillWaiting(info: PodInfo): PodInfo | undefined {
    const pod = this.#podNow(info)
    if (pod === undefined || (pod.spec.nodeName ?? '') !== '') return undefined
    return pod === info.pod ? info : podInfoOf(pod)
  }

  #podNow(info: PodInfo): Pod | undefined {
    const pod = this.#options.findPod(info.namespace, info.name)
    return pod?.metadata.uid === info.uid ? pod : undefined
  }

  /** Whether the pod is already assumed, deleted or terminating. */
  #shouldSkip(info: PodInfo): boolean {
    if (this.cache.nodeOf(info.uid) !== undefined || this.#stillWaiting(info) === undefined) return true
    if (info.pod.metadata.deletionTimestamp === undefined) return false
    const message = `skip schedule deleting pod: ${info.key}`
    this.#options.api.event(info, { type: 'Warning', reason: 'FailedScheduling', message })
    return true
  }

  /** Resolves when a binding has ended, or `signal` aborts. */
  #bindingEnded(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        this.#onBindingEnd = undefined
        signal.removeEventListener('abort', end)
        resolve()
      }
      this.#onBindingEnd = end
      signal.addEventListener('abort', end, { once: true })
      if (signal.aborted) end()
    })
  }

  async #expireLoop(signal: AbortSignal): Promise<void> {
    for (;;) {
      await sleep(pollingClock(this.#options.platform.clock), expiryCheckMs, signal)
      for (const pod of this.cache.expireAssumed()) {
        this.#options.platform.log.warn(`assumed pod ${pod.key} expired before its binding was observed`)
        this.queue.move({ resource: 'assignedPod', action: 'delete', previous: pod.pod })
        const waiting = this.#stillWaiting(pod)
        if (waiting) this.queue.add(waiting)
      }
    }
  }
}

const noNodesFailure: Failure = {
  reason: 'Unschedulable',
  message: 'no nodes available to schedule pods',
  rejectedBy: new Set([noNodes]),
  pendingOn: new Set(),
}

function unschedulableFailure(
  diagnosis: Diagnosis,
  { message, nominatedNodeName }: PostFilterResult,
): Failure {
  return {
    reason: 'Unschedulable',
    message: formatDiagnosis(diagnosis, message),
    rejectedBy: rejectingPlugins(diagnosis),
    pendingOn: pendingPlugins(diagnosis),
    nominatedNodeName,
  }
}

function rejectionFailure(rejection: SchedulingRejection): Failure {
  return {
    reason: 'Unschedulable',
    message: rejection.reasons.join(', '),
    rejectedBy: new Set([rejection.plugin]),
    pendingOn: new Set(rejection.code === 'pending' ? [rejection.plugin] : []),
  }
}

/** @throws the error if it is a failed assertion */
function errorFailure(error: unknown): Failure {
  if (error instanceof AssertionFailed) throw error
  return { reason: 'SchedulerError', message: messageOf(error), rejectedBy: new Set(), pendingOn: new Set() }
}

function bindFailure(error: Error): Failure {
  const failure = errorFailure(error)
  return { ...failure, message: `binding rejected: ${failure.message}` }
}

function truncated(message: string): string {
  const suffix = ' ...'
  return message.length <= eventMessageMax
    ? message
    : message.slice(0, eventMessageMax - suffix.length) + suffix
}
