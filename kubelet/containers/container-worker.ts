/**
 * The per-container state of a pod worker: the operation in flight, the probes of the running container, and
 * the backoffs. `pod-plan.ts` reads this state to decide the next action.
 */
import { recordSignalsAnnotation } from '../../lib/api/core/test-annotations.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { Container, PodStatus } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { monotonicTimeOf, sleep } from '../../lib/platform/clock.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import {
  type BackoffLimits,
  type BackoffState,
  crashBackoffLimitsOf,
  nextBackoff,
  quickBackoff,
} from '../pods/backoff.ts'
import { GracePeriod, killContainer } from './container-kill.ts'
import { containerResources, resourceTextsOf } from './container-spec.ts'
import { startContainer } from './container-start.ts'
import { containerIdText } from './container-status.ts'
import { podGroup } from '../pods/control-groups.ts'
import { ensureImage } from './image-puller.ts'
import type { PolicyGate } from '../network/policy-gate.ts'
import type { PodSandbox } from '../network/pod-network.ts'
import { podReferenceTo } from '../pods/pod-events.ts'
import type {
  ContainerOperation,
  ContainerWork,
  AttemptFailure,
  ProbeState,
  ReplacedContainer,
  WaitingState,
} from '../pods/pod-model.ts'
import type { PodAction } from '../pods/pod-plan.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { ContainerProbes } from '../probes/container-probes.ts'
import type { ContainerRecord, ContainerResources, ResourceTexts } from '../runtime/oci-runtime.ts'
import type { PodVolumes } from '../volumes/pod-volumes.ts'
import type { WorkerContext } from '../pods/worker-context.ts'

const slowBackoff: BackoffLimits = { initialMs: 10_000, maxMs: 300_000, forgetAfterMs: 1_200_000 }

/** The container worker's view of its pod worker. */
export interface PodWorkerHandle {
  readonly context: WorkerContext
  readonly tasks: TaskGroup
  readonly volumes: PodVolumes
  readonly policyGate: PolicyGate
  /** `pod`, `sandbox` and `status` return the current values. */
  readonly pod: () => KubeletPod
  readonly sandbox: () => PodSandbox | undefined
  readonly status: () => PodStatus | undefined
  /** Resolves when the pod's volumes are ready, and rejects if their setup fails. */
  readonly loadVolumes: () => Promise<void>
  /** Requests another sync of the pod. */
  readonly notify: () => void
}

/** A sample of `prober_probe_total`, with its labels. */
export interface ProbeCount {
  readonly container: string
  readonly probe_type: string
  readonly result: string
  readonly count: number
}

export class ContainerWorker implements ContainerWork {
  readonly #probeCounts = new Map<string, ProbeCount>()
  readonly #parent: PodWorkerHandle
  #operation: ContainerOperation | undefined
  #probes: { readonly containerId: string; readonly running: ContainerProbes } | undefined
  #grace: GracePeriod | undefined
  /** Cancels the wait for NetworkPolicies, or a running postStart hook. */
  #hook: AbortController | undefined
  /** Set if the postStart hook failed, in which case the container must be killed. */
  #hookFailure: string | undefined
  #imageReadyFor: number | undefined
  #crashBackoff: BackoffState | undefined
  #exit: { readonly containerId: string; readonly atMs: number } | undefined
  /** The image and resources that the backoffs apply to. */
  #backoffKey: Pick<ContainerRecord, 'image' | 'resources'> | undefined
  #failure: AttemptFailure | undefined
  #replaced: ReplacedContainer | undefined

  constructor(parent: PodWorkerHandle) {
    this.#parent = parent
  }

  get operation(): ContainerOperation | undefined {
    return this.#operation
  }

  get probeState(): ProbeState | undefined {
    if (this.#hookFailure === undefined) return this.#probes?.running.probeState()
    return { isStarted: false, isReady: false, failure: { probe: 'postStart', message: this.#hookFailure } }
  }

  get probeCounts(): readonly ProbeCount[] {
    return [...this.#probeCounts.values()]
  }

  get imageReadyFor(): number | undefined {
    return this.#imageReadyFor
  }

  get crashBackoff(): BackoffState | undefined {
    return this.#crashBackoff
  }

  get exitedAtMs(): number | undefined {
    return this.#exit?.atMs
  }

  get failure(): AttemptFailure | undefined {
    return this.#failure
  }

  get replaced(): ReplacedContainer | undefined {
    return this.#replaced
  }

  get #crashLimits(): BackoffLimits {
    return crashBackoffLimitsOf(this.#parent.context.config.restartDelayMsMax)
  }

  /**
   * Updates backoffs and probes for the current spec and container. Probes start after the postStart hook.
   */
  sync(container: Container, latest: ContainerRecord | undefined): void {
    if (this.#operation === undefined) this.#resetBackoffOnChange(container)
    if (latest?.finishedAtMs !== undefined && latest.id !== this.#exit?.containerId) {
      const atMs = monotonicTimeOf(this.#parent.context.platform.clock, latest.finishedAtMs)
      this.#exit = { containerId: latest.id, atMs }
    }
    const running = latest?.state === 'running' ? latest : undefined
    if (running === undefined) this.#hookFailure = undefined
    if (running?.id === this.#probes?.containerId) return
    this.#probes?.running.stop()
    this.#probes = undefined
    if (running === undefined || this.#operation === 'starting') return
    this.#probes = { containerId: running.id, running: this.#openProbes(container, running) }
  }

  /** Starts an action, unless another one is in flight. */
  begin(action: Extract<PodAction, { kind: `${string}-image` | `${string}-container` }>): void {
    switch (action.kind) {
      case 'pull-image':
        return this.#operate('pulling', (signal) => this.#pull(action.container, action.attempt, signal))
      case 'start-container':
        return this.#operate('starting', (signal) => this.#start(action, signal))
      case 'resize-container':
        return this.#operate('resizing', () => this.#resize(action.container, action.record))
      case 'kill-container':
        return this.#operate('killing', (signal) => this.#kill(action, signal))
      case 'remove-container':
        return this.#operate('removing', () => this.#parent.context.host.runtime.remove(action.record.id))
    }
  }

  /** The pod is terminating: cancels the postStart hook and shortens any running grace period. */
  terminateBy(deadlineMs: number): void {
    // Keep `#replaced` while a start is in flight. That start may still succeed, so the exit of the replaced
    // container is not final yet.
    if (this.#operation !== 'starting') this.#replaced = undefined
    this.#hook?.abort()
    this.#grace?.shorten(deadlineMs)
  }

  /** Makes a pending kill check again whether the container has exited. */
  wake(): void {
    this.#grace?.wake()
  }

  /** Stops the probes. */
  stop(): void {
    this.#probes?.running.stop()
  }

  /** A new image or new resources may be the fix, so they are tried immediately. */
  #resetBackoffOnChange(container: Container): void {
    const key = { image: container.image ?? '', resources: resourceTextsOf(container) }
    if (deepEqual(key, this.#backoffKey)) return
    this.#backoffKey = key
    this.#crashBackoff = undefined
    this.#failure = undefined
    this.#imageReadyFor = undefined
  }

  #operate(operation: ContainerOperation, work: (signal: AbortSignal) => Promise<void>): void {
    if (this.#operation !== undefined) return
    this.#operation = operation
    this.#parent.tasks.run(operation, async (signal) => {
      try {
        await work(signal)
      } catch (error) {
        this.#replaced = undefined
        // Pause before failing. The plan repeats the action at once, which would be a busy loop while the
        // runtime is down.
        await sleep(this.#parent.context.platform.clock, quickBackoff.initialMs, signal)
        throw error
      } finally {
        this.#operation = undefined
        if (!this.#parent.tasks.isClosed) this.#parent.notify()
      }
    })
  }

  async #pull(container: Container, attempt: number, signal: AbortSignal): Promise<void> {
    const pod = this.#parent.pod()
    const reference = podReferenceTo(pod, container)
    for (const wanted of imagesOf(pod, container)) {
      const result = await ensureImage(this.#parent.context, { pod, container: wanted, reference, signal })
      if ('waiting' in result) return this.#fail(result.waiting, slowBackoff)
    }
    this.#failure = undefined
    this.#imageReadyFor = attempt
  }

  async #start(action: Extract<PodAction, { kind: 'start-container' }>, signal: AbortSignal): Promise<void> {
    const { container, attempt, type } = action
    const { context, volumes, loadVolumes } = this.#parent
    const pod = this.#parent.pod()
    const sandbox = this.#parent.sandbox()
    if (sandbox === undefined) return
    this.#hook = new AbortController()
    const mayStart = await withAnySignal([signal, this.#hook.signal], (either) =>
      this.#parent.policyGate.pass(sandbox, either),
    )
    if (!mayStart) return
    // A resize can take effect through this restart, so the pod's cgroup is updated first. An error is
    // ignored, because shrinking fails until the other containers have shrunk.
    if (attempt > 0) await this.#updatePodGroup().catch(() => undefined)
    const result = await withAnySignal([signal, this.#hook.signal], (hookSignal) =>
      startContainer(context, {
        pod,
        container,
        kind: type,
        attempt,
        sandbox,
        volumes,
        volumesReady: loadVolumes,
        reference: podReferenceTo(pod, container),
        signal,
        hookSignal,
      }),
    )
    if ('waiting' in result) {
      this.#fail(result.waiting, result.isQuick ? quickBackoff : slowBackoff)
      // The image may have been garbage collected since it was pulled.
      for (const { image = '' } of imagesOf(pod, container))
        if ((await context.host.images.find(image)) === undefined) this.#imageReadyFor = undefined
      return
    }
    this.#failure = undefined
    this.#replaced = undefined
    this.#hookFailure = result.hookFailure
    if (attempt > 0)
      this.#crashBackoff = nextBackoff(
        this.#crashBackoff,
        context.platform.clock.monotonicMs(),
        this.#crashLimits,
      )
  }

  async #resize(container: Container, record: ContainerRecord): Promise<void> {
    const { runtime } = this.#parent.context.host
    const { nodeMemoryBytes } = this.#parent.context
    const pod = this.#parent.pod()
    try {
      // The pod's cgroup must grow before its containers do, and shrink after them.
      await this.#updatePodGroup().catch(() => undefined)
      const resources = containerResources(
        pod,
        container,
        nodeMemoryBytes,
        this.#parent.context.config.cpuPeriodUs,
      )
      await updateResources(runtime, record, resources, resourceTextsOf(container))
      await this.#updatePodGroup()
      this.#failure = undefined
    } catch (error) {
      this.#fail({ reason: 'ResizeError', message: messageOf(error) }, slowBackoff)
    }
  }

  async #updatePodGroup(): Promise<void> {
    const { host, config } = this.#parent.context
    const group = podGroup(this.#parent.pod(), config.podPidsLimit, config.cpuPeriodUs)
    await host.runtime.setGroup(group.path, group.resources)
  }

  async #kill(action: Extract<PodAction, { kind: 'kill-container' }>, signal: AbortSignal): Promise<void> {
    const { record, container, deadlineMs, reason } = action
    const { context } = this.#parent
    const grace = new GracePeriod(context.platform.clock, deadlineMs)
    this.#grace = grace
    if (reason === 'SpecChanged' || reason === 'Resized')
      this.#replaced = { record, probeState: this.probeState }
    const probe = this.probeState?.failure?.probe ?? 'liveness'
    const messages: Readonly<Record<string, string>> = {
      Unhealthy:
        probe === 'postStart'
          ? `Container ${record.containerName} failed its postStart hook, will be restarted`
          : `Container ${record.containerName} failed ${probe} probe, will be restarted`,
      Resized: `Container ${record.containerName} resize requires restart`,
      SpecChanged: `Container ${record.containerName} definition changed, will be restarted`,
    }
    try {
      await killContainer(context, {
        record,
        container,
        reference: podReferenceTo(this.#parent.pod(), container),
        podIP: this.#parent.sandbox()?.ip || context.config.address,
        message: messages[reason] ?? `Stopping container ${record.containerName}`,
        recordsSignals: this.#parent.pod().metadata.annotations?.[recordSignalsAnnotation] !== undefined,
        grace,
        signal,
      })
    } finally {
      this.#grace = undefined
    }
  }

  #fail(waiting: WaitingState, limits: BackoffLimits): void {
    const nowMs = this.#parent.context.platform.clock.monotonicMs()
    this.#replaced = undefined
    this.#failure = { atMs: nowMs, backoff: nextBackoff(this.#failure?.backoff, nowMs, limits), waiting }
  }

  #openProbes(container: Container, record: ContainerRecord): ContainerProbes {
    const { context, notify, tasks } = this.#parent
    const status = this.#parent.status()
    const known = [...(status?.containerStatuses ?? []), ...(status?.initContainerStatuses ?? [])].find(
      (one) => one.containerID === containerIdText(record),
    )
    return new ContainerProbes({
      context,
      container,
      containerId: record.id,
      podIP: this.#parent.sandbox()?.ip || context.config.address,
      startedAtMs: record.startedAtMs ?? record.createdAtMs,
      delayMsMax: record.probeDelayMsMax,
      // A record without `imageName` is from an earlier release, which did not expand `$(NAME)` in probes.
      isVerbatim: record.imageName === undefined,
      wasReady: known?.ready === true,
      wasStarted: known?.started === true,
      onChange: notify,
      onResult: (probe, { isSuccess, isWarning, isUnknown, message }) => {
        const name = `${probe.charAt(0).toUpperCase()}${probe.slice(1)}`
        const result = isSuccess ? 'successful' : 'failed'
        const count = (this.#probeCounts.get(name + result)?.count ?? 0) + 1
        this.#probeCounts.set(name + result, { container: container.name, probe_type: name, result, count })
        if (isSuccess && !isWarning) return
        const reference = podReferenceTo(this.#parent.pod(), container)
        const outcome = isWarning ? 'warning' : isUnknown ? 'errored and resulted in unknown state' : 'failed'
        context.events.eventFor(
          reference,
          'Warning',
          isWarning ? 'ProbeWarning' : 'Unhealthy',
          `${name} probe ${outcome}: ${message}`,
        )
      },
      signal: tasks.signal,
    })
  }
}

/** A container's own image and those of its image volumes. */
function imagesOf(pod: KubeletPod, container: Container): readonly Container[] {
  const mounted = (pod.spec.volumes ?? [])
    .map(({ name, image }) =>
      image && container.volumeMounts?.some((mount) => mount.name === name)
        ? { name: container.name, image: image.reference, imagePullPolicy: image.pullPolicy }
        : undefined,
    )
    .filter(isDefined)
  return [container, ...mounted]
}

/** @throws Error if the new memory limit would have the container killed */
export async function updateResources(
  runtime: WorkerContext['host']['runtime'],
  record: ContainerRecord,
  resources: ContainerResources,
  texts: ResourceTexts,
): Promise<void> {
  await checkMemoryLimit(runtime, [record], `container "${record.containerName}"`, resources.memoryLimitBytes)
  await runtime.update(record.id, resources, texts)
}

/** @throws Error if the containers together use more than `limitBytes` */
export async function checkMemoryLimit(
  runtime: WorkerContext['host']['runtime'],
  records: readonly ContainerRecord[],
  subject: string,
  limitBytes: number | undefined,
): Promise<void> {
  if (limitBytes === undefined) return
  let usedBytes = 0
  for (const { id } of records) usedBytes += (await runtime.usage(id))?.workingSetBytes ?? 0
  if (usedBytes > limitBytes)
    throw new Error(
      `attempting to set ${subject} memory limit (${limitBytes}) below current usage (${usedBytes})`,
    )
}
