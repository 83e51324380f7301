/**
 * The sync loop of one pod. Each pass observes the runtime and the probes, calls `planPod`, starts the
 * planned actions and reports the status. Passes are serialized. Slow operations run in the background, at
 * most one for the sandbox and one per container, and are visible to the plan so that none is started twice.
 *
 *     spec change ─┐                      ┌─ operations ─┐
 *     exit, probe ─┼─► pass: observe → plan              ├─► next pass
 *     timer ───────┘                      └─ status ─────┘
 *
 * Backoffs and grace periods are on the monotonic clock. `activeDeadlineSeconds` and tokens are on the wall
 * clock, which can step, so they are judged again by a pass in every sync period.
 */
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { isPodReady, isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { qosClass } from '../../lib/api/core/pod-resources.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { PodStatus, ResourceRequirements } from '../../lib/api/types.ts'
import { assert, AssertionFailed, messageOf, unreachable } from '../../lib/platform/assert.ts'
import { parseTime, pollingClock, sleep, type Timer } from '../../lib/platform/clock.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { quickBackoff, retryAtMs } from './backoff.ts'
import { removeSandboxLater } from './pod-removal.ts'
import { containerResources } from '../containers/container-spec.ts'
import { pullErrorShownMs } from '../containers/container-status.ts'
import { podGroup } from './control-groups.ts'
import {
  ContainerWorker,
  type PodWorkerHandle,
  type ProbeCount,
  checkMemoryLimit,
  updateResources,
} from '../containers/container-worker.ts'
import { ClaimError } from '../devices/claimed-devices.ts'
import { withDeviceHealth } from '../devices/device-health.ts'
import { withLostRecords } from '../state/lost-records.ts'
import { type PodSandbox, SandboxNetworkError } from '../network/pod-network.ts'
import { PolicyGate } from '../network/policy-gate.ts'
import { newBackoffs, podReferenceTo, resizeEvents } from './pod-events.ts'
import {
  allContainersOf,
  isAlive,
  isIdle,
  latestRecord,
  type PodObservation,
  superseded,
  type Termination,
} from './pod-model.ts'
import { isPodDone, graceSecondsOf, type PodAction, type PodPlan, planPod } from './pod-plan.ts'
import { newPodState, observePodState, type PodState, type PodStateEvent, stepPodState } from './pod-state.ts'
import { podStatusOf } from './pod-status.ts'
import type { KubeletPod } from './pod.ts'
import { type ResizePending, withPodResources } from './resize.ts'
import { runtimeHandlerOf } from './runtime-handler.ts'
import type { ContainerRecord } from '../runtime/oci-runtime.ts'
import { PodVolumes } from '../volumes/pod-volumes.ts'
import { syncPeriodMsDefault, VolumeUpkeep } from '../volumes/volume-upkeep.ts'
import type { WorkerContext } from './worker-context.ts'
import { isStaticPod } from '../static/local-pod.ts'
import { sandboxRequestOf } from './sandbox-request.ts'

/** Actions that must wait for the first pod list. */
const startActions: ReadonlySet<PodAction['kind']> = new Set([
  'create-sandbox',
  'remove-sandbox',
  'pull-image',
  'start-container',
])

export interface PodWorkerOptions {
  readonly context: WorkerContext
  readonly pod: KubeletPod
  /** The existing sandbox of an adopted pod. */
  readonly sandbox: PodSandbox | undefined
  /** What an earlier worker in this process has reported. */
  readonly status?: PodStatus | undefined
  /** Called once, when the pod has fully terminated. */
  readonly onFinished: () => void
  /** Called after a pass if the pod is ready, and a worker that adopted it now would lack nothing. */
  readonly onSteady: () => void
}

export class PodWorker {
  readonly #context: WorkerContext
  readonly #tasks: TaskGroup
  readonly #upkeep: VolumeUpkeep
  readonly #firstSeenAtMs: number
  readonly #onFinished: () => void
  readonly #onSteady: () => void
  readonly #handle: PodWorkerHandle
  /** By container name. */
  readonly #workers = new Map<string, ContainerWorker>()
  /** The ids of the records from before the last restart of all containers. */
  #superseded: ReadonlySet<string> = new Set()
  /** The pod-level resources that the cgroups have. */
  #podResources: ResourceRequirements | undefined
  #pod: KubeletPod
  #state: PodState
  #status: PodStatus | undefined
  #resizePending: ResizePending | undefined
  #podResizeError: string | undefined
  #timer: Timer | undefined
  /** `outdated`: something has changed since the last pass began, so another one follows. */
  #loop: 'idle' | 'running' | 'outdated' = 'idle'
  /** Until this worker has reported a status, `#status` follows the status in the API. */
  #hasReported: boolean

  constructor(options: PodWorkerOptions) {
    const { context, pod } = options
    const { log, clock } = context.platform
    this.#context = context
    this.#pod = pod
    this.#state = newPodState(options.sandbox)
    this.#status = options.status ?? pod.status
    this.#hasReported = options.status !== undefined
    this.#firstSeenAtMs = clock.monotonicMs()
    this.#onFinished = options.onFinished
    this.#onSteady = options.onSteady
    this.#tasks = new TaskGroup((error, name) => {
      if (error instanceof AssertionFailed) return context.platform.fatal(error)
      log.error('a pod operation failed', {
        pod: this.#pod.metadata.name,
        operation: name,
        error: messageOf(error),
      })
      this.#wakeAfter(1000)
    })
    const volumes = new PodVolumes({
      clock,
      client: context.client,
      readConfigMap: context.readConfigMap,
      host: context.host.volumes,
      images: context.host.images,
      storage: context.storage,
      skipsTokens: context.config.skipsTokens ?? false,
      pod: () => this.#pod,
    })
    this.#upkeep = new VolumeUpkeep({
      context,
      tasks: this.#tasks,
      volumes,
      notify: () => this.notify(),
      onFailure: (message) => {
        // Record no event for a terminating pod, because its ConfigMaps and Secrets are often deleted
        // together with it.
        if (!this.#hasTermination)
          context.events.eventFor(podReferenceTo(this.#pod), 'Warning', 'FailedMount', message)
      },
    })
    this.#handle = {
      context,
      tasks: this.#tasks,
      volumes,
      policyGate: new PolicyGate(context, () => this.#pod, this.#tasks.signal),
      pod: () => this.#pod,
      sandbox: () => this.sandbox,
      status: () => this.#status,
      loadVolumes: () => this.#upkeep.ready(),
      notify: () => this.notify(),
    }
  }

  get pod(): KubeletPod {
    return this.#pod
  }

  get probeCounts(): readonly ProbeCount[] {
    return [...this.#workers.values()].flatMap((worker) => worker.probeCounts)
  }

  get sandbox(): PodSandbox | undefined {
    return observePodState(this.#state).sandbox
  }

  /** All containers have exited and the sandbox has been removed. */
  get isFinished(): boolean {
    return this.#state.lifecycle.kind === 'finished'
  }

  /** Why the pod cannot run, if that is the node's fault and not the pod's. */
  get nodeFailure(): string | undefined {
    if (this.#hasTermination) return undefined
    const failure = 'failure' in this.#state.sandbox ? this.#state.sandbox.failure : undefined
    if (failure?.isOfNetwork) return failure.waiting.message
    return this.#handle.policyGate.obstacle ?? this.#upkeep.lostVolume
  }

  get hasStaleVolumes(): boolean {
    const hasStarted = this.#pod.status?.phase === 'Running' || this.sandbox?.isReady === true
    return hasStarted && this.#state.lifecycle.kind === 'active' && this.#upkeep.isStale
  }

  /** What was last reported. */
  get status(): PodStatus | undefined {
    return this.#status
  }

  /** Sets a new version of the pod. Its resources are the allocated ones, which may lag behind a resize. */
  update(pod: KubeletPod, resizePending?: ResizePending): void {
    this.#resizePending = resizePending
    const { labels, annotations } = this.#pod.metadata
    const isSame = deepEqual([labels, annotations], [pod.metadata.labels, pod.metadata.annotations])
    if (!isSame) this.#upkeep.invalidate()
    this.#pod = pod
    // The worker may have begun with a checkpoint, which can be older than the status in the API.
    if (!this.#hasReported) this.#status = pod.status ?? this.#status
    const { deletionTimestamp, deletionGracePeriodSeconds } = pod.metadata
    if (deletionTimestamp !== undefined)
      this.terminate({ graceSeconds: deletionGracePeriodSeconds ?? graceSecondsOf(pod) })
    else if (isPodTerminal(pod)) this.terminate({ graceSeconds: graceSecondsOf(pod) })
    this.notify()
  }

  /** Starts termination. A later call can shorten the grace period, but not extend it. */
  terminate(request: Omit<Termination, 'startedAtMs'>): void {
    const before = this.#state
    this.#step({ kind: 'terminate', ...request })
    if (this.#state === before) return
    const deadlineMs = this.#context.platform.clock.monotonicMs() + request.graceSeconds * 1000
    if (request.failure?.reason === 'Evicted')
      this.#tasks.run('record the eviction', () =>
        this.#context.host.checkpoints.markEvicted(this.#pod.metadata.uid),
      )
    for (const worker of this.#workers.values()) worker.terminateBy(deadlineMs)
    this.notify()
  }

  /** Requests a sync. */
  notify(): void {
    for (const worker of this.#workers.values()) worker.wake()
    const isUnderWay = this.#loop !== 'idle'
    this.#loop = 'outdated'
    if (isUnderWay) return
    this.#tasks.run('pass', async () => {
      try {
        while (this.#loop === 'outdated' && !this.#tasks.isClosed) {
          this.#loop = 'running'
          await this.#context.metrics.podSync(() => this.#pass())
        }
      } finally {
        this.#loop = 'idle'
      }
      if (this.#isSteady) this.#onSteady()
    })
  }

  /** Stops the worker and waits for its tasks. Containers keep running. */
  async close(): Promise<void> {
    this.#timer?.cancel()
    for (const worker of this.#workers.values()) worker.stop()
    await this.#tasks.close()
  }

  get #isSteady(): boolean {
    if (this.#tasks.isClosed || this.#state.lifecycle.kind !== 'active' || !this.#context.mayStart())
      return false
    if (this.#resizePending !== undefined || this.#superseded.size > 0 || this.hasStaleVolumes) return false
    const isBusy = [...this.#workers.values()].some((one) => one.operation ?? one.failure ?? one.crashBackoff)
    return !isBusy && isPodReady({ ...this.#pod, status: this.#status })
  }

  get #hasTermination(): boolean {
    return observePodState(this.#state).termination !== undefined
  }

  #step(event: PodStateEvent): void {
    this.#state = stepPodState(this.#state, event, this.#context.platform.clock.monotonicMs())
  }

  async #pass(): Promise<void> {
    const { clock } = this.#context.platform
    this.#context.host.runtime.observePod?.(this.#pod)
    const containers = await this.#containers()
    await this.#resizePod(containers)
    if (this.sandbox?.isReady && this.#context.host.network.hasEnded?.(this.sandbox.id))
      this.#step({ kind: 'died' })
    this.#watchDeadline(containers)
    this.#sync(containers)
    const nowMs = clock.monotonicMs()
    const plan = planPod({ pod: this.#pod, observed: this.#observe(containers), nowMs })
    // Start nothing before the first pod list, because the pod may come from an outdated checkpoint. The
    // arrival of the list triggers another pass.
    const isCurrent = this.#context.mayStart() || isStaticPod(this.#pod)
    for (const action of plan.actions)
      if (isCurrent || !startActions.has(action.kind)) this.#begin(action, containers)
    if (plan.isFinished && isIdle(this.#observe(containers))) await this.#finish(containers)
    if (isCurrent) this.#report(this.#observe(containers))
    const refreshInMs = isCurrent && this.sandbox?.isReady ? this.#upkeep.sync() : undefined
    this.#schedule(plan, containers, refreshInMs)
  }

  async #containers(): Promise<readonly ContainerRecord[]> {
    const { host, isSimulated, platform } = this.#context
    const pod = this.#pod
    const found = await host.runtime.list(pod.metadata.uid)
    // Simulated containers end with their kubelet's process, and then start again as if nothing had happened,
    // so their records are not restored from the status.
    const statuses = isSimulated ? [] : [this.#status, pod.status]
    return withLostRecords(found, { pod, statuses, wallMs: platform.clock.wallMs() }).map((record) =>
      this.#superseded.has(record.id) ? superseded(record) : record,
    )
  }

  /** Creates the container workers and updates their probes. */
  #sync(containers: readonly ContainerRecord[]): void {
    for (const container of allContainersOf(this.#pod))
      this.#workerOf(container.name).sync(container, latestRecord({ containers }, container.name))
  }

  #workerOf(name: string): ContainerWorker {
    const found = this.#workers.get(name)
    if (found !== undefined) return found
    const made = new ContainerWorker(this.#handle)
    this.#workers.set(name, made)
    return made
  }

  #observe(containers: readonly ContainerRecord[]): PodObservation {
    return { ...observePodState(this.#state), containers, work: this.#workers }
  }

  /** The time until `activeDeadlineSeconds` ends the pod. Infinity if it never will. */
  #untilDeadlineMs(containers: readonly ContainerRecord[]): number {
    const seconds = this.#pod.spec.activeDeadlineSeconds
    const startMs = parseTime(this.#status?.startTime ?? '')
    if (seconds === undefined || startMs === undefined || this.#hasTermination) return Infinity
    const deadlineMs = startMs + seconds * 1000
    // Use the containers' records to decide whether the pod finished before its deadline. The status in the
    // API may not show the end yet, and after a kubelet restart the checkpoint does not show it either.
    const isInTime = containers.every(({ finishedAtMs = Infinity }) => finishedAtMs < deadlineMs)
    if (isInTime && isPodDone(this.#pod, this.#observe(containers))) return Infinity
    return deadlineMs - this.#context.platform.clock.wallMs()
  }

  #watchDeadline(containers: readonly ContainerRecord[]): void {
    if (this.#untilDeadlineMs(containers) > 0) return
    const message = 'Pod was active on the node longer than the specified deadline'
    this.#context.events.eventFor(podReferenceTo(this.#pod), 'Normal', 'DeadlineExceeded', message)
    this.terminate({
      graceSeconds: graceSecondsOf(this.#pod),
      failure: { reason: 'DeadlineExceeded', message },
    })
  }

  /** Applies a change of the pod-level resources, which containers without limits of their own inherit. */
  async #resizePod(records: readonly ContainerRecord[]): Promise<void> {
    const pod = this.#pod
    const wanted = pod.spec.resources
    this.#podResizeError = undefined
    if (!this.sandbox?.isReady || this.#hasTermination || deepEqual(wanted, this.#podResources)) return
    const { host, config, nodeMemoryBytes, events } = this.#context
    const { path, resources } = podGroup(pod, config.podPidsLimit, config.cpuPeriodUs)
    const running = records.filter(({ state }) => state === 'running')
    try {
      await checkMemoryLimit(host.runtime, running, 'pod', resources.memoryLimitBytes)
      // The pod's cgroup must grow before its containers do, and shrink after them.
      await host.runtime.setGroup(path, resources).catch(() => undefined)
      for (const record of running) {
        const actual = { name: record.containerName, resources: record.resources }
        await updateResources(
          host.runtime,
          record,
          containerResources(pod, actual, nodeMemoryBytes, config.cpuPeriodUs),
          record.resources ?? {},
        )
      }
      await host.runtime.setGroup(path, resources)
      this.#podResources = wanted
    } catch (error) {
      this.#podResizeError = messageOf(error)
      events.eventFor(podReferenceTo(pod), 'Warning', 'ResizeError', this.#podResizeError)
    }
  }

  #begin(action: PodAction, records: readonly ContainerRecord[]): void {
    switch (action.kind) {
      case 'start-over':
        this.#superseded = new Set(records.map(({ id }) => id))
        return this.notify()
      case 'create-sandbox':
        return this.#operate(action.kind, () => this.#createSandbox())
      case 'remove-sandbox':
        assert(
          !records.some(isAlive),
          `pod ${this.#pod.metadata.uid} has no live container in a sandbox to remove`,
        )
        return this.#operate(action.kind, () => this.#removeSandbox())
      case 'pull-image':
      case 'start-container':
      case 'resize-container':
        return this.#workerOf(action.container.name).begin(action)
      case 'kill-container':
      case 'remove-container':
        return this.#workerOf(action.record.containerName).begin(action)
      default:
        return unreachable(action)
    }
  }

  #operate(kind: 'create-sandbox' | 'remove-sandbox', work: () => Promise<PodStateEvent>): void {
    this.#step({ kind })
    this.#tasks.run(kind, async (signal) => {
      try {
        this.#step(await work())
      } catch (error) {
        await sleep(this.#context.platform.clock, quickBackoff.initialMs, signal)
        this.#step({ kind: 'interrupted' })
        throw error
      } finally {
        if (!this.#tasks.isClosed) this.notify()
      }
    })
  }

  async #createSandbox(): Promise<PodStateEvent> {
    const { host, platform, events, config } = this.#context
    const { metadata, spec } = this.#pod
    const nowMs = platform.clock.wallMs()
    const bytes = platform.crypto.digest(`${metadata.uid}/sandbox/${nowMs}`)
    const id = toHex(bytes).slice(0, 40)
    let hasVolumes = false
    const group = podGroup(this.#pod, this.#context.config.podPidsLimit, this.#context.config.cpuPeriodUs)
    try {
      await this.#upkeep.ready()
      hasVolumes = true
      this.#handle.policyGate.prepare()
      await this.#context.claims.prepare(this.#pod, this.#tasks.signal)
      this.#checkSandboxUser()
      const runtimeHandler = await runtimeHandlerOf(this.#context, this.#pod, this.#tasks.signal)
      await this.#context.metrics.cgroup('create', () => host.runtime.setGroup(group.path, group.resources))
      const sandbox = await this.#context.metrics.runtime('run_podsandbox', () =>
        host.network.setUp(sandboxRequestOf(this.#pod, config, { id, runtimeHandler })),
      )
      const policy = spec.dnsPolicy
      const wantsClusterDns =
        policy === 'ClusterFirstWithHostNet' || (policy === 'ClusterFirst' && !spec.hostNetwork)
      if (wantsClusterDns && !config.clusterDns?.length && !this.#context.isSimulated) {
        const message =
          "the kubelet has no --cluster-dns, so the pod uses the node's DNS servers and cannot resolve Services"
        events.eventFor(podReferenceTo(this.#pod), 'Warning', 'MissingClusterDNS', message)
      }
      return { kind: 'created', sandbox }
    } catch (error) {
      const message = messageOf(error)
      const [reason, summary] = !hasVolumes
        ? ['FailedMount', 'MountVolume.SetUp failed']
        : error instanceof ClaimError
          ? ['FailedPrepareDynamicResources', 'Failed to prepare dynamic resources']
          : ['FailedCreatePodSandBox', 'Failed to create pod sandbox']
      if (!this.#tasks.isClosed)
        events.eventFor(podReferenceTo(this.#pod), 'Warning', reason, `${summary}: ${message}`)
      // Tear the sandbox down, because a setup that failed half-way may have reserved an IP address.
      if (hasVolumes) removeSandboxLater(this.#context, id)
      return { kind: 'not-created', message, isOfNetwork: error instanceof SandboxNetworkError }
    }
  }

  /**
   * Checks for `runAsGroup` without `runAsUser`, which CRI requires a runtime to refuse. Earlier releases ran
   * such pods, so a cluster that names no Kubernetes release only warns.
   */
  #checkSandboxUser(): void {
    const { features, events, isSimulated } = this.#context
    const { runAsUser, runAsGroup } = this.#pod.spec.securityContext
    if (isSimulated || runAsGroup === undefined || runAsUser !== undefined) return
    const message = `user group "${runAsGroup}" is specified without user; set the pod's runAsUser`
    if (!features.isLenient) throw new Error(message)
    events.eventFor(
      podReferenceTo(this.#pod),
      'Warning',
      'NotPortable',
      `containerd would refuse this pod: ${message}`,
    )
  }

  async #removeSandbox(): Promise<PodStateEvent> {
    const { network, runtime } = this.#context.host
    await runtime.closePidNamespace(this.#pod.metadata.uid)
    const id = this.sandbox?.id
    if (id !== undefined) await network.tearDown(id).catch(() => removeSandboxLater(this.#context, id))
    return { kind: 'removed' }
  }

  /**
   * Releases the volumes and devices of a finished pod. A failure to do so does not prevent the final status
   * from being reported.
   */
  async #finish(records: readonly ContainerRecord[]): Promise<void> {
    const { metrics, storage, claims, cleanups } = this.#context
    const { uid } = this.#pod.metadata
    const subject = `the volumes and devices of pod ${uid}`
    if (this.isFinished || cleanups.isPending(subject)) return
    assert(!this.sandbox && !records.some(isAlive), `nothing still uses ${subject}`)
    const release = async (signal: AbortSignal): Promise<void> => {
      await this.#upkeep.end()
      await metrics.storage('volume_unmount', () => storage.removePod(uid))
      await claims.release(uid, signal)
      this.#step({ kind: 'released' })
      this.#onFinished()
    }
    await release(this.#tasks.signal).catch(() =>
      cleanups.run(subject, (signal) => release(signal).then(() => this.notify())),
    )
  }

  #report(observed: PodObservation): void {
    const { metrics, platform } = this.#context
    const known = this.#status
    this.#hasReported = true
    // Without container records, a terminal status cannot be computed again, so reuse the known one. This
    // happens after a kubelet restart if no container of the pod ever ran.
    const final = [known, this.#pod.status].find((status) => isPodTerminal({ ...this.#pod, status }))
    if (final && observed.containers.length === 0) {
      this.#status = final
      this.#context.report(this.#pod, final, this.isFinished)
      return
    }
    const { gates } = this.#context.features
    const base = podStatusOf({
      pod: this.#pod,
      observed,
      nowMs: platform.clock.wallMs(),
      monotonicMs: platform.clock.monotonicMs(),
      hostIP: this.#context.config.address,
      otherHostIP: this.#context.config.otherAddress,
      qosClass: qosClass(this.#pod),
      previous: this.#status,
      resizePending: this.#resizePending,
      podResizeError: this.#podResizeError,
      observedGeneration: gates.PodObservedGenerationTracking ? this.#pod.metadata.generation : undefined,
      isFinished: this.isFinished,
      hasRecursiveReadOnly: this.#context.hasRecursiveReadOnly,
    })
    const sized = gates.InPlacePodLevelResourcesVerticalScaling
      ? withPodResources(base, this.#pod, this.#podResources)
      : base
    const status = withDeviceHealth(this.#context, this.#pod, sized)
    for (const { container, type, message } of newBackoffs(this.#pod, this.#status, status))
      this.#context.events.eventFor(podReferenceTo(this.#pod, container), type, 'BackOff', message)
    for (const event of resizeEvents(this.#context.features.minor, this.#pod, this.#status, status))
      this.#context.events.eventFor(podReferenceTo(this.#pod), ...event)
    if (status.phase === 'Running' && known?.phase !== 'Running')
      metrics.podStartSeconds.observe((platform.clock.monotonicMs() - this.#firstSeenAtMs) / 1000)
    metrics.countTerminations(this.#status, status)
    this.#status = status
    this.#context.report(this.#pod, status, this.isFinished)
  }

  #schedule(plan: PodPlan, containers: readonly ContainerRecord[], refreshInMs = Infinity): void {
    const { platform, config } = this.#context
    const nowMs = platform.clock.monotonicMs()
    const delays = [refreshInMs, Math.max(1, this.#untilDeadlineMs(containers))]
    for (const { failure } of [observePodState(this.#state).sandboxWork, ...this.#workers.values()]) {
      if (failure === undefined) continue
      const shownUntilMs = failure.atMs + pullErrorShownMs
      delays.push((nowMs < shownUntilMs ? shownUntilMs : retryAtMs(failure.backoff, failure.atMs)) - nowMs)
    }
    if (plan.wakeAtMs !== undefined) delays.push(Math.max(1, plan.wakeAtMs - nowMs))
    const dueInMs = Math.min(...delays.filter((delay) => delay > 0))
    const periodMs = this.isFinished ? dueInMs : (config.syncPeriodMs ?? syncPeriodMsDefault)
    if (periodMs < dueInMs) this.#wakeAfter(periodMs, pollingClock(platform.clock, dueInMs))
    else if (Number.isFinite(dueInMs)) this.#wakeAfter(dueInMs)
  }

  #wakeAfter(delayMs: number, clock = this.#context.platform.clock): void {
    this.#timer?.cancel()
    if (this.#tasks.isClosed) return
    this.#timer = clock.setTimer(delayMs, () => this.notify())
  }
}
