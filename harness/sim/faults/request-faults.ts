/**
 * Faults of single requests and watch events, between a process and a model of its server. They complement
 * the schedule, whose faults affect whole processes and links.
 */
import { isOfKind } from '../../../lib/faults/active/fault-target.ts'
import { pick, type Random } from '../../../lib/platform/random.ts'
import type { Injection } from '../../../lib/faults/fault.ts'
import { between, optional, type ValueRule, recordRule } from '../../workloads/scenario-rules.ts'
import type { Simulation } from '../run/simulation.ts'

/** The percentage of requests or events that each fault affects. */
export interface RequestFaultRates {
  /** The request or its response is lost. */
  readonly lose: number
  /** The request or its response is held back, sometimes beyond its timeout. */
  readonly hold: number
  /** A watch falls behind. */
  readonly lag: number
  /** A watch breaks, or its history expires. */
  readonly expire: number
  /** The server refuses the request. */
  readonly refuse: number
  /** A rival changes objects around a component's request; see `races/races.ts`. */
  readonly race?: number
  /** A component's watch of one kind stalls. This is a percentage of the watches, at any time. */
  readonly stall?: number
}

type Name = keyof RequestFaultRates

const names: readonly Name[] = ['lose', 'hold', 'lag', 'expire', 'refuse', 'race', 'stall']

export const noRequestFaults: RequestFaultRates = { lose: 0, hold: 0, lag: 0, expire: 0, refuse: 0 }

export const ratesRule: ValueRule = recordRule({
  ...Object.fromEntries(names.map((name) => [name, between(0, 100)])),
  race: optional(between(0, 100)),
  stall: optional(between(0, 100)),
})

export function drawRates(random: Random): RequestFaultRates {
  const draw = (): number => pick(random, [0, 0, 3, 15])
  return { lose: draw(), hold: draw(), lag: draw() * 2, expire: draw(), refuse: draw() }
}

export function* simplerRates(rates: RequestFaultRates): Generator<RequestFaultRates> {
  for (const name of names) if (rates[name]) yield { ...rates, [name]: 0 }
}

export function describeRates(rates: RequestFaultRates): string {
  const active = names.filter((name) => rates[name]).map((name) => `${name} ${rates[name]} %`)
  return `faults of single requests: ${active.join(', ') || 'none'}`
}

export interface RequestFaultOptions {
  readonly rates: RequestFaultRates
  readonly startMs: number
  readonly endMs: number
  /** How far a cache can be behind without any fault. */
  readonly usualLagMs: number
  /** How long a cache can take to catch up after a fault of the schedule. */
  readonly recoveryMs: number
  readonly injections: () => readonly Injection[]
}

interface Delay {
  readonly startMs: number
  readonly endMs: number
}

export class RequestFaults {
  readonly random: Random
  readonly #simulation: Simulation
  readonly #options: RequestFaultOptions
  readonly #delays: Delay[] = []

  constructor(simulation: Simulation, options: RequestFaultOptions) {
    this.random = simulation.world.random.fork('request faults')
    this.#simulation = simulation
    this.#options = options
  }

  /** Whether the period of faults has begun and not yet ended, whatever the rates of the faults are. */
  get isInPeriod(): boolean {
    const { nowMs } = this.#simulation.world
    return nowMs >= this.#options.startMs && nowMs < this.#options.endMs
  }

  isActive(name: Name): boolean {
    return Boolean(this.#options.rates[name]) && this.isInPeriod
  }

  /**
   * Decides whether the fault affects the next request. A given `percentile` replaces the random draw from 0
   * to 99.
   */
  occurs(name: Name, percentile?: number): boolean {
    return this.isActive(name) && (percentile ?? this.random.int(100)) < (this.#options.rates[name] ?? 0)
  }

  /**
   * Records that some process may act on the present state for `durationMs` longer. This holds `horizonMs`
   * back, so that the invariants excuse such stale writes. Returns `durationMs`.
   */
  noteDelay(durationMs: number): number {
    const { nowMs } = this.#simulation.world
    this.#delays.push({ startMs: nowMs, endMs: nowMs + durationMs })
    return durationMs
  }

  /** Records that a process still acts on the state that it saw at `startMs`. */
  noteDelaySince(startMs: number): void {
    this.#delays.push({ startMs, endMs: this.#simulation.world.nowMs })
  }

  /** The *horizon*: the time before which every change has reached every cache. Overlapping delays add up. */
  horizonMs(): number {
    const { usualLagMs } = this.#options
    let horizonMs = this.#simulation.world.nowMs - usualLagMs
    for (const { startMs, endMs } of this.#allDelays().sort((a, b) => b.endMs - a.endMs))
      if (endMs >= horizonMs) horizonMs = Math.min(horizonMs, startMs - usualLagMs)
    return horizonMs
  }

  /** The time at which the delays of all faults so far have ended. */
  recoveredMs(): number {
    return Math.max(0, ...this.#allDelays().map(({ endMs }) => endMs))
  }

  #allDelays(): Delay[] {
    const { recoveryMs, injections } = this.#options
    // A restart causes no delay, because the new process begins with fresh caches.
    const isRestart = ({ fault, targets }: Injection): boolean =>
      (fault.kind === 'kill' || fault.kind === 'stop') &&
      targets.every((name) => isOfKind(name, 'controller-manager', 'scheduler', 'kubelet'))
    const scheduled = injections()
      .filter((injection) => !isRestart(injection))
      .map((injection) => ({ ...injection, endMs: injection.endMs + recoveryMs }))
    return [...this.#delays, ...scheduled]
  }
}
