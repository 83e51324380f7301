/**
 * Computes the next actions for a pod from its spec and observed state. Pure. It never repeats an action that
 * is in flight, and applying its actions repeatedly converges.
 *
 * Startup order: the sandbox, then init containers one at a time (a sidecar only has to start), then app
 * containers, each after the previous one's postStart hook. Shutdown order: app containers, sidecars in
 * reverse, then the sandbox. restartPolicy decides whether an exited container restarts, and the backoff
 * decides when.
 *
 * Ephemeral containers run once, independently of the others.
 *
 * Source: kubelet `kuberuntime_manager.go` computePodActions; KEP-753 (sidecars), KEP-277 (ephemeral
 * containers).
 */
import type { Container } from '../../lib/api/types.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { retryAtMs } from './backoff.ts'
import {
  allContainersOf,
  deadlineMsOf,
  ephemeralContainersOf,
  type AttemptFailure,
  initContainersOf,
  isAlive,
  isContainerBusy,
  isIdle,
  isSuperseded,
  latestRecord,
  mainContainersOf,
  mustRestartAll,
  type PodObservation,
  type PodView,
  presentRecord,
  shouldRestart,
  type Termination,
} from './pod-model.ts'
import type { KubeletPod } from './pod.ts'
import type { ContainerKind, ContainerRecord } from '../runtime/oci-runtime.ts'
import { containerResizeOf } from './resize.ts'
import { containerSpecHash } from '../containers/spec-hash.ts'
import { isSidecar } from '../../lib/api/core/pod-resources.ts'

export type PodAction =
  | { readonly kind: 'create-sandbox' }
  | { readonly kind: 'remove-sandbox' }
  /** Everything has stopped for a `RestartAllContainers` rule. */
  | { readonly kind: 'start-over' }
  | { readonly kind: 'pull-image'; readonly container: Container; readonly attempt: number }
  | {
      readonly kind: 'start-container'
      readonly container: Container
      readonly type: ContainerKind
      readonly attempt: number
    }
  /** An in-place resize. */
  | { readonly kind: 'resize-container'; readonly container: Container; readonly record: ContainerRecord }
  | {
      readonly kind: 'kill-container'
      readonly record: ContainerRecord
      readonly container: Container | undefined
      /** When to send SIGKILL, on the monotonic clock. */
      readonly deadlineMs: number
      readonly reason: string
    }
  /** Garbage collection of an exited container. */
  | { readonly kind: 'remove-container'; readonly record: ContainerRecord }

export interface PodPlan {
  readonly actions: readonly PodAction[]
  /** When to plan again if nothing else triggers a sync, on the monotonic clock. */
  readonly wakeAtMs: number | undefined
  /** All containers have terminated permanently, and the sandbox has been removed. */
  readonly isFinished: boolean
}

export function planPod(view: PodView): PodPlan {
  const planning = new Planning(view)
  const { termination } = view.observed
  if (termination !== undefined) planning.terminate(termination)
  else if (isPodDone(view.pod, view.observed))
    planning.terminate({ graceSeconds: graceSecondsOf(view.pod), startedAtMs: view.nowMs })
  else planning.run()
  planning.removeOldRecords()
  return planning.result()
}

/** Whether no container will run again, which makes the phase Succeeded or Failed. */
export function isPodDone(pod: KubeletPod, observed: PodObservation): boolean {
  if (mustRestartAll(pod, observed)) return false
  const hasFailedInit = initContainersOf(pod).some((container) => {
    const record = latestRecord(observed, container.name)
    return (
      record?.state === 'exited' &&
      !isSuperseded(record) &&
      record.exitCode !== 0 &&
      !shouldRestart(pod, container, 'init', record.exitCode)
    )
  })
  if (hasFailedInit) return true
  return mainContainersOf(pod).every((container) => {
    const record = latestRecord(observed, container.name)
    if (record?.state !== 'exited' || observed.work.get(container.name)?.replaced !== undefined) return false
    return !isSuperseded(record) && !shouldRestart(pod, container, 'main', record.exitCode)
  })
}

export function graceSecondsOf(pod: KubeletPod): number {
  return pod.spec.terminationGracePeriodSeconds
}

/** Collects the actions of one pass. */
class Planning {
  readonly #pod: KubeletPod
  readonly #observed: PodObservation
  readonly #nowMs: number
  readonly #actions: PodAction[] = []
  #wakeAtMs: number | undefined
  #isFinished = false

  constructor(view: PodView) {
    this.#pod = view.pod
    this.#observed = view.observed
    this.#nowMs = view.nowMs
  }

  result(): PodPlan {
    return { actions: this.#actions, wakeAtMs: this.#wakeAtMs, isFinished: this.#isFinished }
  }

  run(): void {
    const sandbox = this.#observed.sandbox
    if (sandbox === undefined) {
      this.#createSandbox()
      return
    }
    if (!sandbox.isReady) {
      sometimes('kubelet: a dead sandbox is replaced')
      this.#stopAll('SandboxChanged', { kind: 'remove-sandbox' })
      return
    }
    if (mustRestartAll(this.#pod, this.#observed)) {
      if (this.#finishStarting()) return
      this.#stopAll('RestartingAllContainers', { kind: 'start-over' })
      return
    }
    // Ephemeral containers come first, so that a pod with a failing init container can be debugged.
    for (const container of ephemeralContainersOf(this.#pod)) this.#runContainer(container, 'ephemeral')
    if (this.#runInitContainers()) this.#runMainContainers()
  }

  terminate(termination: Termination): void {
    const sidecarNames = initContainersOf(this.#pod)
      .filter(isSidecar)
      .map((container) => container.name)
    const alive = this.#observed.containers.filter(isAlive)
    const first = alive.filter((record) => !sidecarNames.includes(record.containerName))
    const deadlineMs = deadlineMsOf(termination)
    const isGraceOver = this.#nowMs >= deadlineMs
    if (first.length > 0 || alive.length === 0) {
      for (const record of first) this.#kill(record, deadlineMs, 'Killing')
    }
    if (first.length === 0 || isGraceOver) {
      const order = [...sidecarNames].reverse()
      const last = order.map((name) => alive.find((record) => record.containerName === name)).filter(isRecord)
      for (const record of isGraceOver ? last : last.slice(0, 1)) this.#kill(record, deadlineMs, 'Killing')
    }
    if (alive.length > 0 || !isIdle(this.#observed)) return
    if (this.#observed.sandbox !== undefined) this.#actions.push({ kind: 'remove-sandbox' })
    else this.#isFinished = true
  }

  /** Keeps the two newest records of each container, and removes the others oldest first. */
  removeOldRecords(): void {
    const byName = new Map<string, ContainerRecord[]>()
    for (const record of this.#observed.containers) {
      byName.set(record.containerName, [...(byName.get(record.containerName) ?? []), record])
    }
    for (const [name, records] of byName) {
      if (isContainerBusy(this.#observed, name) || this.#hasActionFor(name)) continue
      const oldest = records
        .sort((a, b) => b.attempt - a.attempt)
        .slice(2)
        .at(-1)
      if (oldest !== undefined && !isAlive(oldest))
        this.#actions.push({ kind: 'remove-container', record: oldest })
    }
  }

  #createSandbox(): void {
    const { operation, failure } = this.#observed.sandboxWork
    if (operation !== undefined || this.#mustWaitFor(failure)) return
    this.#actions.push({ kind: 'create-sandbox' })
  }

  /** Kills the remaining containers without a grace period, and then takes the action. */
  #stopAll(reason: string, action: PodAction): void {
    const alive = this.#observed.containers.filter(isAlive)
    for (const record of alive) this.#kill(record, this.#nowMs, reason)
    if (alive.length === 0 && isIdle(this.#observed)) this.#actions.push(action)
  }

  /**
   * Starts the main containers that have never run, before a restart of all containers. Kubernetes starts
   * every main container before it notices that one has exited, so all of them take part in the restart.
   * Returns true while one is still being started.
   */
  #finishStarting(): boolean {
    const all = mainContainersOf(this.#pod)
    if (!all.some(({ name }) => presentRecord(this.#observed, name))) return false
    if (all.some(({ name }) => this.#observed.work.get(name)?.operation === 'starting')) return true
    return this.#runMainContainers(all.filter(({ name }) => !latestRecord(this.#observed, name)))
  }

  /** True once the main containers may start. */
  #runInitContainers(): boolean {
    const hasStartedMain = mainContainersOf(this.#pod).some((container) =>
      presentRecord(this.#observed, container.name),
    )
    for (const container of initContainersOf(this.#pod)) {
      const record = presentRecord(this.#observed, container.name)
      if (isSidecar(container)) {
        this.#runContainer(container, 'init')
        const isStarted =
          record?.state === 'running' &&
          (this.#observed.work.get(container.name)?.probeState?.isStarted ?? false)
        if (!isStarted && !hasStartedMain) return false
        continue
      }
      if (hasStartedMain || (record?.state === 'exited' && record.exitCode === 0)) continue
      this.#runContainer(container, 'init')
      return false
    }
    return true
  }

  /**
   * Starts the main containers. Different images are pulled concurrently, but containers start in order, so a
   * postStart hook delays the later containers. A container in backoff delays no other. Returns true while
   * any container is being pulled or started.
   */
  #runMainContainers(containers = mainContainersOf(this.#pod)): boolean {
    let isHeldBack = false
    const pulling = new Set<string | undefined>()
    for (const container of containers) {
      const before = this.#actions.length
      this.#runContainer(container, 'main')
      const [action] = this.#actions.slice(before)
      if (isHeldBack && action?.kind === 'start-container') this.#actions.pop()
      const operation = this.#observed.work.get(container.name)?.operation
      if (action?.kind === 'pull-image' && pulling.has(container.image)) this.#actions.pop()
      const isPulling = operation === 'pulling' || action?.kind === 'pull-image'
      if (isPulling) pulling.add(container.image)
      isHeldBack ||= isPulling || operation === 'starting' || action?.kind === 'start-container'
    }
    return isHeldBack
  }

  #runContainer(container: Container, type: ContainerKind): void {
    if (isContainerBusy(this.#observed, container.name)) return
    const record = latestRecord(this.#observed, container.name)
    if (record === undefined) {
      this.#start(container, type, 0)
      return
    }
    if (record.state === 'running') {
      // An ordinary init container runs to completion, even if its image changes.
      if (type !== 'init' || isSidecar(container)) this.#keepRunning(container, record)
      else this.#resize(container, record, 0)
      return
    }
    if (record.state === 'created') {
      sometimes('kubelet: a container was created but never started')
      // The kubelet crashed between create and start. The container is discarded and created again.
      this.#kill(record, this.#nowMs, 'NeverStarted')
      return
    }
    const isOfOldSandbox = record.sandboxId !== this.#observed.sandbox?.id
    const isAgain = type === 'init' ? isOfOldSandbox : type === 'main' && isSuperseded(record)
    const work = this.#observed.work.get(container.name)
    const mustRestart = isAgain || work?.replaced !== undefined
    if (!mustRestart && !shouldRestart(this.#pod, container, type, record.exitCode)) return
    const restartAtMs = retryAtMs(work?.crashBackoff, work?.exitedAtMs ?? this.#nowMs)
    if ((!isOfOldSandbox || isSuperseded(record)) && restartAtMs > this.#nowMs) {
      this.#wakeAt(restartAtMs)
      return
    }
    this.#start(container, type, record.attempt + 1)
  }

  #keepRunning(container: Container, record: ContainerRecord): void {
    const failure = this.#observed.work.get(container.name)?.probeState?.failure
    const graceMs = (failure?.graceSeconds ?? graceSecondsOf(this.#pod)) * 1000
    if (failure !== undefined) this.#kill(record, this.#nowMs + graceMs, 'Unhealthy')
    else if (record.specHash !== containerSpecHash(container))
      this.#kill(record, this.#nowMs + graceMs, 'SpecChanged')
    else this.#resize(container, record, graceMs)
  }

  #resize(container: Container, record: ContainerRecord, graceMs: number): void {
    const resize = record.kind === 'ephemeral' ? 'none' : containerResizeOf(this.#pod, container, record)
    if (resize === 'restart') this.#kill(record, this.#nowMs + graceMs, 'Resized')
    if (resize === 'in-place' && !this.#mustWaitFor(this.#observed.work.get(container.name)?.failure))
      this.#actions.push({ kind: 'resize-container', container, record })
  }

  #start(container: Container, type: ContainerKind, attempt: number): void {
    const work = this.#observed.work.get(container.name)
    if (this.#mustWaitFor(work?.failure)) return
    if (work?.imageReadyFor === attempt)
      this.#actions.push({ kind: 'start-container', container, type, attempt })
    else this.#actions.push({ kind: 'pull-image', container, attempt })
  }

  #kill(record: ContainerRecord, deadlineMs: number, reason: string): void {
    if (isContainerBusy(this.#observed, record.containerName)) return
    const container = allContainersOf(this.#pod).find((candidate) => candidate.name === record.containerName)
    this.#actions.push({ kind: 'kill-container', record, container, deadlineMs, reason })
  }

  #mustWaitFor(failure: AttemptFailure | undefined): boolean {
    if (failure === undefined) return false
    const atMs = retryAtMs(failure.backoff, failure.atMs)
    if (atMs <= this.#nowMs) return false
    this.#wakeAt(atMs)
    return true
  }

  #wakeAt(atMs: number): void {
    this.#wakeAtMs = this.#wakeAtMs === undefined ? atMs : Math.min(this.#wakeAtMs, atMs)
  }

  #hasActionFor(name: string): boolean {
    return this.#actions.some((action) => {
      if ('container' in action && action.container?.name === name) return true
      return 'record' in action && action.record.containerName === name
    })
  }
}

function isRecord(record: ContainerRecord | undefined): record is ContainerRecord {
  return record !== undefined
}
