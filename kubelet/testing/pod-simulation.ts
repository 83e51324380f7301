/**
 * A model of a pod for the property tests of `pod-plan.ts` and `pod-state.ts`. It applies actions and
 * external events, and asserts the lifecycle invariants.
 */
import { assert } from '../../lib/platform/assert.ts'
import { nextBackoff } from '../pods/backoff.ts'
import type { PodSandbox } from '../network/pod-network.ts'
import {
  isAlive,
  type ContainerOperation,
  type ContainerWork,
  type PodObservation,
  shouldRestart,
} from '../pods/pod-model.ts'
import { type PodAction, planPod } from '../pods/pod-plan.ts'
import { newPodState, observePodState, type PodStateEvent, stepPodState } from '../pods/pod-state.ts'
import { podStatusOf } from '../pods/pod-status.ts'
import type { PodStatus } from '../../lib/api/types.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { ContainerRecord } from '../runtime/oci-runtime.ts'
import { fixtureNowMs as startMs, testContainerRecord, sandboxOf } from './pod-fixtures.ts'
import { isSidecar } from '../../lib/api/core/pod-resources.ts'

export type PodEvent =
  | { readonly kind: 'finish'; readonly pick: number; readonly fails: boolean }
  | { readonly kind: 'exit'; readonly pick: number; readonly code: number }
  | { readonly kind: 'wait'; readonly ms: number }
  | { readonly kind: 'unhealthy'; readonly pick: number }
  | { readonly kind: 'reboot' }
  | { readonly kind: 'delete'; readonly graceSeconds: number }

const phaseOrder: Readonly<Record<string, number>> = { Pending: 0, Running: 1, Succeeded: 2, Failed: 2 }
const passesMax = 2000

export class PodSimulation {
  readonly #pod: KubeletPod
  #nowMs = startMs
  #state = newPodState()
  #sandboxes = 0
  #records: ContainerRecord[] = []
  #inFlight: readonly PodAction[] = []
  readonly #work = new Map<string, ContainerWork>()
  #status: PodStatus | undefined

  constructor(pod: KubeletPod) {
    this.#pod = pod
  }

  /** Applies an event, then plans again. */
  applyEvent(event: PodEvent): void {
    this.#apply(event)
    this.#pass()
  }

  /** Completes all operations and advances time, without further faults, until the pod converges. */
  settle(): void {
    for (let passes = 0; passes < passesMax; passes += 1) {
      const wakeAtMs = this.#pass()
      const [next] = this.#inFlight
      if (next !== undefined) {
        this.#finish(next, false)
      } else if (wakeAtMs !== undefined) {
        this.#nowMs = Math.max(this.#nowMs, wakeAtMs)
      } else {
        this.#checkRest()
        return
      }
    }
    assert(false, 'the plan does not converge')
  }

  #apply(event: PodEvent): void {
    switch (event.kind) {
      case 'finish': {
        const found = this.#inFlight[event.pick % Math.max(1, this.#inFlight.length)]
        if (found !== undefined) this.#finish(found, event.fails)
        return
      }
      case 'exit': {
        const alive = this.#records.filter((record) => record.state === 'running')
        const record = alive[event.pick % Math.max(1, alive.length)]
        if (record !== undefined) this.#end(record, event.code)
        return
      }
      case 'wait':
        this.#nowMs += event.ms
        return
      case 'unhealthy': {
        const names = Array.from(this.#work)
          .filter(([, { probeState }]) => probeState)
          .map(([name]) => name)
        const name = names[event.pick % Math.max(1, names.length)]
        const failure = { probe: 'liveness', message: '' } as const
        if (name !== undefined)
          this.#change(name, { probeState: { isStarted: true, isReady: false, failure } })
        return
      }
      case 'reboot':
        for (const record of this.#records.filter(isAlive)) this.#end(record, 137)
        this.#inFlight = []
        this.#step({ kind: 'interrupted' })
        for (const name of this.#work.keys()) this.#change(name, { operation: undefined })
        return this.#step({ kind: 'died' })
      case 'delete':
        this.#step({ kind: 'terminate', graceSeconds: event.graceSeconds })
    }
  }

  #observe(): PodObservation {
    return { ...observePodState(this.#state), containers: this.#records, work: this.#work }
  }

  get #sandbox(): PodSandbox | undefined {
    return observePodState(this.#state).sandbox
  }

  #step(event: PodStateEvent): void {
    this.#state = stepPodState(this.#state, event, this.#nowMs)
  }

  #pass(): number | undefined {
    const observed = this.#observe()
    const plan = planPod({ pod: this.#pod, observed, nowMs: this.#nowMs })
    const isCleaning = plan.actions.every((action) => action.kind === 'remove-container')
    assert(this.#state.lifecycle.kind !== 'finished' || isCleaning, 'a finished pod was restarted')
    for (const action of plan.actions) this.#begin(action)
    if (plan.isFinished) this.#step({ kind: 'released' })
    const before = this.#status?.phase ?? 'Pending'
    this.#status = podStatusOf({
      pod: this.#pod,
      observed,
      nowMs: this.#nowMs,
      monotonicMs: this.#nowMs,
      hostIP: '10.0.0.1',
      qosClass: 'BestEffort',
      previous: this.#status,
      isFinished: this.#state.lifecycle.kind === 'finished',
    })
    const phase = this.#status.phase ?? ''
    assert((phaseOrder[phase] ?? -1) >= (phaseOrder[before] ?? 9), `phase went from ${before} to ${phase}`)
    const isFinal = before === 'Succeeded' || before === 'Failed'
    assert(!isFinal || phase === before, `final phase ${before} became ${phase}`)
    return plan.wakeAtMs
  }

  #change(name: string, change: ContainerWork): void {
    this.#work.set(name, { ...this.#work.get(name), ...change })
  }

  #begin(action: PodAction): void {
    this.#inFlight = [...this.#inFlight, action]
    const work = (name: string, operation: ContainerOperation) => {
      assert(this.#work.get(name)?.operation === undefined, `${operation} ${name} although it is busy`)
      this.#change(name, { operation })
    }
    switch (action.kind) {
      case 'create-sandbox':
        return this.#step(action)
      case 'remove-sandbox':
        assert(!this.#records.some(isAlive), 'the sandbox was removed while a container was running')
        return this.#step(action)
      case 'pull-image':
        return work(action.container.name, 'pulling')
      case 'start-container':
        this.#checkStart(action)
        return work(action.container.name, 'starting')
      case 'resize-container':
        return work(action.container.name, 'resizing')
      case 'kill-container':
        return work(action.record.containerName, 'killing')
      case 'remove-container':
        assert(!isAlive(action.record), 'a running container was removed')
        return work(action.record.containerName, 'removing')
    }
  }

  #checkStart(action: Extract<PodAction, { kind: 'start-container' }>): void {
    const { container, attempt, type } = action
    const own = this.#records.filter((record) => record.containerName === container.name)
    assert(this.#sandbox?.isReady === true, 'a start without a sandbox')
    const phase = this.#status?.phase
    assert(phase !== 'Succeeded' && phase !== 'Failed', `${container.name} starts in a pod that is ${phase}`)
    assert(
      observePodState(this.#state).termination === undefined,
      `${container.name} starts in a terminating pod`,
    )
    assert(!own.some(isAlive), `${container.name} is already running`)
    assert(
      !own.some((record) => record.attempt >= attempt),
      `attempt ${attempt} of ${container.name} already exists`,
    )
    const last = own.sort((a, b) => b.attempt - a.attempt)[0]
    const isNewSandbox = last?.sandboxId !== this.#sandbox.id
    if (last !== undefined && !(isNewSandbox && type === 'init')) {
      assert(
        shouldRestart(this.#pod, container, type, last.exitCode),
        `${container.name} runs again against the restartPolicy`,
      )
    }
    if (type === 'main') {
      for (const init of this.#pod.spec.initContainers ?? []) {
        const record = this.#records.find(
          (one) => one.containerName === init.name && one.sandboxId === this.#sandbox?.id,
        )
        assert(record !== undefined, `${container.name} starts before ${init.name}`)
        assert(
          isSidecar(init) || record.exitCode === 0 || own.length > 0 || record.state === 'exited',
          `${init.name} is not done`,
        )
      }
    }
  }

  #finish(action: PodAction, fails: boolean): void {
    this.#inFlight = this.#inFlight.filter((one) => one !== action)
    if ('record' in action) this.#change(action.record.containerName, { operation: undefined })
    else if ('container' in action) this.#change(action.container.name, { operation: undefined })
    switch (action.kind) {
      case 'create-sandbox':
        if (fails) return this.#step({ kind: 'not-created', message: '', isOfNetwork: false })
        this.#sandboxes += 1
        return this.#step({ kind: 'created', sandbox: sandboxOf({ id: `s${this.#sandboxes}` }) })
      case 'remove-sandbox':
        return this.#step({ kind: 'removed' })
      case 'pull-image':
        if (fails) return this.#fail(action.container.name)
        return this.#change(action.container.name, { failure: undefined, imageReadyFor: action.attempt })
      case 'start-container':
        if (fails || this.#sandbox === undefined) return this.#fail(action.container.name)
        return this.#started(action)
      case 'resize-container':
        return
      case 'kill-container':
        return this.#end(action.record, 143)
      case 'remove-container':
        this.#records = this.#records.filter((record) => record.id !== action.record.id)
    }
  }

  #started(action: Extract<PodAction, { kind: 'start-container' }>): void {
    const { container, attempt, type } = action
    const record = testContainerRecord(container.name, {
      attempt,
      kind: type,
      sandboxId: this.#sandbox?.id ?? '',
      createdAtMs: this.#nowMs,
      startedAtMs: this.#nowMs,
    })
    this.#records.push(record)
    const before = this.#work.get(container.name)?.crashBackoff
    this.#change(container.name, {
      failure: undefined,
      probeState: { isStarted: true, isReady: true },
      crashBackoff: attempt > 0 ? nextBackoff(before, this.#nowMs) : before,
    })
  }

  #end(record: ContainerRecord, exitCode: number): void {
    this.#change(record.containerName, { probeState: undefined, exitedAtMs: this.#nowMs })
    this.#records = this.#records.map((one) =>
      one.id === record.id && one.state !== 'exited'
        ? { ...one, state: 'exited', exitCode, finishedAtMs: this.#nowMs }
        : one,
    )
  }

  #fail(name: string): void {
    const backoff = nextBackoff(this.#work.get(name)?.failure?.backoff, this.#nowMs)
    const waiting = { reason: 'Failed', message: '' }
    this.#change(name, { failure: { atMs: this.#nowMs, backoff, waiting } })
  }

  /** After convergence, the pod is either fully running or fully terminated. */
  #checkRest(): void {
    const alive = this.#records.filter(isAlive)
    if (this.#state.lifecycle.kind === 'finished') {
      assert(alive.length === 0 && this.#sandbox === undefined, 'a finished pod left something behind')
      const phase = this.#status?.phase
      if (observePodState(this.#state).termination !== undefined)
        assert(phase === 'Succeeded' || phase === 'Failed', `a deleted pod is stuck in ${phase}`)
      return
    }
    assert(observePodState(this.#state).termination === undefined, 'a deleted pod does not terminate')
    const waitsForInit = alive.some((record) => record.kind === 'init')
    for (const container of this.#pod.spec.containers) {
      const records = this.#records
        .filter((one) => one.containerName === container.name)
        .sort((a, b) => b.attempt - a.attempt)
      const isActive =
        records[0] !== undefined &&
        (isAlive(records[0]) || !shouldRestart(this.#pod, container, 'main', records[0].exitCode))
      assert(isActive || waitsForInit, `${container.name} should be running`)
    }
  }
}
