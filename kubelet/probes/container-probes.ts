/**
 * Runs the probes of a container: the startup probe first, then liveness and readiness, each with its own
 * period.
 *
 * The state changes after `successThreshold` or `failureThreshold` consecutive results. This class only
 * reports failures; `pod-plan.ts` decides to kill the container.
 * Source: kubelet `prober/worker.go`.
 */
import type { Container, Probe } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Timer } from '../../lib/platform/clock.ts'
import type { ProbeState } from '../pods/pod-model.ts'
import type { WorkerContext } from '../pods/worker-context.ts'
import { type ProbeResult, runProbe } from './run-probe.ts'

export type ProbeName = 'startup' | 'liveness' | 'readiness'

export interface ContainerProbesOptions {
  readonly context: WorkerContext
  readonly container: Container
  readonly containerId: string
  readonly podIP: string
  readonly startedAtMs: number
  /** Limits `initialDelaySeconds`. */
  readonly delayMsMax?: number | undefined
  readonly isVerbatim?: boolean
  /** The last reported state, so that an adopted container stays ready across a kubelet restart. */
  readonly wasReady: boolean
  readonly wasStarted: boolean
  readonly onChange: () => void
  /** Called for every attempt, to record metrics and events. */
  readonly onResult: (probe: ProbeName, result: ProbeResult) => void
  readonly signal: AbortSignal
}

interface Tally {
  readonly probe: Probe
  successes: number
  failures: number
  timer: Timer | undefined
}

export class ContainerProbes {
  readonly #options: ContainerProbesOptions
  readonly #tallies = new Map<ProbeName, Tally>()
  #isStarted: boolean
  #isReady: boolean
  #failure: ProbeState['failure']
  #isStopped = false

  /** Starts probing. */
  constructor(options: ContainerProbesOptions) {
    this.#options = options
    const { container, wasReady, wasStarted } = options
    this.#isStarted = container.startupProbe === undefined || wasStarted
    this.#isReady = container.readinessProbe === undefined || wasReady
    if (this.#isStarted) this.#startRest()
    else if (container.startupProbe !== undefined) this.#begin('startup', container.startupProbe)
  }

  probeState(): ProbeState {
    return {
      isStarted: this.#isStarted,
      isReady: this.#isStarted && this.#isReady,
      ...(this.#failure === undefined ? {} : { failure: this.#failure }),
    }
  }

  /** Stops probing. No callback is invoked afterwards. */
  stop(): void {
    this.#isStopped = true
    for (const tally of this.#tallies.values()) tally.timer?.cancel()
  }

  #startRest(): void {
    const { livenessProbe, readinessProbe } = this.#options.container
    if (livenessProbe !== undefined) this.#begin('liveness', livenessProbe)
    if (readinessProbe !== undefined) this.#begin('readiness', readinessProbe)
  }

  #begin(name: ProbeName, probe: Probe): void {
    const tally: Tally = { probe, successes: 0, failures: 0, timer: undefined }
    this.#tallies.set(name, tally)
    const ageMs = Math.max(0, this.#options.context.platform.clock.wallMs() - this.#options.startedAtMs)
    const delayMs = Math.min((probe.initialDelaySeconds ?? 0) * 1000, this.#options.delayMsMax ?? Infinity)
    this.#schedule(name, tally, Math.max(0, delayMs - ageMs))
  }

  #schedule(name: ProbeName, tally: Tally, delayMs: number): void {
    if (this.#isStopped) return
    tally.timer = this.#options.context.platform.clock.setTimer(delayMs, () => {
      this.#probe(name, tally).catch((error: unknown) => {
        if (!this.#isStopped)
          this.#options.context.platform.log.error('a probe could not be run', { error: messageOf(error) })
      })
    })
  }

  async #probe(name: ProbeName, tally: Tally): Promise<void> {
    const { context, ...target } = this.#options
    const result = await runProbe(
      { ...target, host: context.host, userAgent: `kube-probe/${context.features.version}` },
      tally.probe,
    )
    if (this.#isStopped || this.#tallies.get(name) !== tally) return
    if (result.isSuccess) {
      tally.successes += 1
      tally.failures = 0
    } else if (!result.isUnknown) {
      tally.failures += 1
      tally.successes = 0
    }
    this.#options.onResult(name, result)
    this.#applyThresholds(name, tally, result.message)
    const isOver = this.#tallies.get(name) !== tally || this.#failure !== undefined
    if (!isOver) this.#schedule(name, tally, (tally.probe.periodSeconds ?? 10) * 1000)
  }

  #applyThresholds(name: ProbeName, tally: Tally, message: string): void {
    const { probe } = tally
    const hasSucceeded = tally.successes >= (probe.successThreshold ?? 1)
    const hasFailed = tally.failures >= (probe.failureThreshold ?? 3)
    if (name === 'readiness') {
      const isReady = hasSucceeded || (this.#isReady && !hasFailed)
      if (isReady !== this.#isReady) {
        this.#isReady = isReady
        this.#options.onChange()
      }
      return
    }
    if (name === 'startup' && hasSucceeded) {
      this.#tallies.delete(name)
      this.#isStarted = true
      this.#startRest()
      this.#options.onChange()
    }
    if (hasFailed && this.#failure === undefined) {
      const grace = probe.terminationGracePeriodSeconds
      this.#failure = { probe: name, message, ...(grace === undefined ? {} : { graceSeconds: grace }) }
      this.#options.onChange()
    }
  }
}
