/** The shared state of one simulated run: the world, supervised processes, triggers and violations. */
import { trusted } from '../../../lib/api/meta/json.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { propertiesOf } from '../../../lib/platform/narrowing.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { pick } from '../../../lib/platform/random.ts'
import { SimWorld } from '../../../lib/platform/sim/index.ts'
import { overrideTunables } from '../../../lib/platform/instrumentation/tunable.ts'
import type { TraceEvent } from '../../../lib/trace/events.ts'
import { verdictOf, type Violation, type ViolationDetails } from '../../checkers/verdict.ts'
import type { Run } from '../../checkers/run.ts'
import type { ProcessOrRole, Trigger } from '../../../lib/faults/fault.ts'
import { missesOf } from '../../../lib/faults/misses.ts'
import { EventLog } from './event-log.ts'
import type { BaseScenario, LayerRunOptions, SimResult } from '../layers/layer.ts'
import type { Slot } from './slot.ts'

/** Eight seconds before a full minute, so that CronJobs are due during the faults. */
const startMs = Date.UTC(2026, 0, 1, 0, 0, 52)
const pollMs = 50
/**
 * The deadline of a run, counted from the end of its faults. Every wait has a shorter deadline of its own, so
 * this one catches only a task that never ends.
 */
const endWithinMs = 600_000

/** What a layer adds to the record of a run. `verdict` is merged with the simulation's own violations. */
export interface Observations extends Partial<Pick<Run, 'history' | 'checkOptions' | 'samples' | 'verdict'>> {
  /** What was simulated, such as `3 simulated members`. */
  readonly subject: string
  /** The faults that were injected. */
  readonly injections?: Run['strikes']
  /** The fields of the scenario that the layer accepts and does not use, by their paths. */
  readonly ignored?: Readonly<Record<string, unknown>>
}

/** A description of what is still wrong, or undefined. */
export type UnmetCondition = string | undefined

export class Simulation {
  readonly world: SimWorld
  /** The platform of clients and administrators. They are outside the cluster, so faults spare them. */
  readonly outside: Platform
  readonly slots = new Map<string, Slot>()
  /** For each role that a fault can name, the processes that have it now. */
  readonly roles = new Map<ProcessOrRole, () => readonly string[]>()
  /** Called at the end of a run with a violation, to log what would be too costly to log in every run. */
  readonly onViolation: (() => void)[] = []
  /** Returns the changes of API objects. Called at the end of a recorded run. */
  objectChanges: () => readonly TraceEvent[] = () => []
  /** Receives the steps of every member's Raft. */
  trace: Platform['trace']
  readonly #waiting = new Map<Trigger, ((name: string) => void)[]>()
  /** By its message, the checker that reported each violation. */
  readonly #sources = new Map<string, Pick<Violation, 'checker'> & ViolationDetails>()
  readonly #events = new EventLog()
  readonly #recorder = { isComplete: false, record: (event: object) => this.#events.add(trusted(event)) }

  readonly #faultsEndMs: number
  #hasDrawnLimits = false

  constructor(seed: bigint, faultsEndMs: number = 0) {
    this.#faultsEndMs = faultsEndMs
    this.world = new SimWorld(seed, { startMs })
    this.outside = this.world.startProcess({
      name: 'outside',
      machine: this.world.machine('outside'),
    }).platform
    this.world.recorder = this.#recorder
  }

  get isRecorded(): boolean {
    return this.#recorder.isComplete
  }

  /** The violations so far. One that no checker reported is attributed to the checker `crash`. */
  get violations(): readonly Violation[] {
    return this.world.violations.map(({ atMs, message }) => ({
      ...(this.#sources.get(message) ?? { checker: 'crash' }),
      message,
      atMs,
      operations: [],
    }))
  }

  /**
   * Lowers about half of the tunable limits until `run` ends. They are global, so no other cluster may run in
   * this process meanwhile.
   */
  drawLimits(): void {
    const drawn = new Map<string, number | undefined>()
    this.#hasDrawnLimits = true
    overrideTunables((name, small) => {
      if (drawn.has(name)) return drawn.get(name)
      const random = this.world.random.fork(`limit ${name}`)
      const value = random.int(2) === 0 ? pick(random, small) : undefined
      if (value !== undefined) this.world.log('world', 'limit', `${name}: ${value}`)
      drawn.set(name, value)
      return value
    })
  }

  /** Runs the world until `main` has finished, a violation occurs or `untilMs` is reached. */
  async run(
    main: Promise<unknown>,
    { onStart, untilMs, signal, isRecorded = false }: LayerRunOptions,
  ): Promise<void> {
    const { world } = this
    this.#recorder.isComplete = isRecorded
    onStart?.((error) =>
      world.violate(`unhandled rejection: ${error instanceof Error ? error.stack : messageOf(error)}`),
    )
    this.background(
      'client',
      main.then(() => world.loop.stop()),
    )
    signal?.addEventListener('abort', () => world.loop.stop())
    const endMs = this.#faultsEndMs + endWithinMs
    this.outside.clock.setTimer(endMs, () => this.violate('liveness', 'the run did not end'))
    await world.run(untilMs ?? endMs).catch((error: unknown) => world.violate(messageOf(error)))
    if (this.#hasDrawnLimits) overrideTunables(undefined)
    if (world.violations.length > 0) for (const listener of this.onViolation) listener()
  }

  resultOf<S extends BaseScenario>(
    scenario: S,
    { subject, verdict, injections = [], ignored = {}, ...seen }: Observations,
  ): SimResult<S> {
    const { world } = this
    const violations = [...this.violations, ...(verdict?.violations ?? [])]
    const processes = this.slots.size > 0 ? [...this.slots.keys()] : undefined
    const misses = [
      ...Object.keys(ignored)
        .filter((path) => ignored[path])
        .map((path) => ({
          message: `the layer ${scenario.scope} ignores scenario.${path}`,
          isMistake: true,
        })),
      // Report faults that had no effect only if there was no violation, which ends a run before its later
      // faults.
      ...(violations.length > 0 ? [] : missesOf(scenario.schedule, injections, processes)),
    ]
    return {
      run: {
        title: `${subject}, seed ${scenario.seed}`,
        // The seed does not determine the target state (`aim`), so a targeted run can be replayed only from
        // its scenario.
        command:
          'aim' in scenario
            ? 'npm run sim -- --scenario run.json'
            : `npm run sim -- --layer ${scenario.scope} --seeds 1 --base ${scenario.seed}`,
        scenario,
        traceHash: world.loop.traceHash,
        history: { operations: [], watches: [], startRevision: 0, isShared: true, stalls: [] },
        checkOptions: { isTimeVirtual: true },
        strikes: injections.map((one) => ({ ...one, evidence: `injected into ${one.targets.join(', ')}` })),
        misses,
        samples: [],
        endMs: world.nowMs,
        record: this.#recorder.isComplete
          ? this.#events.around(
              verdictOf(violations).violations[0]?.atMs ?? 0,
              world.nowMs,
              this.objectChanges(),
            )
          : undefined,
        ...seen,
        // Inconclusive reasons explain why a run proves nothing, so they do not apply to a run that found a
        // violation.
        verdict: verdictOf(violations, violations.length > 0 ? [] : verdict?.doubts),
        log: world.logLines,
      },
      traceHash: world.loop.traceHash,
      events: world.loop.eventCount,
      virtualMs: Math.round(world.nowMs),
    }
  }

  /** Reports a violation, which ends the run. */
  violate(checker: string, message: string, details?: ViolationDetails): void {
    this.#sources.set(message, { checker, ...details })
    this.world.violate(message)
  }

  /** Calls `listener` once, in a separate event at the same instant, when `trigger` next fires. */
  once(trigger: Trigger, listener: (name: string) => void): void {
    this.#waiting.set(trigger, [...(this.#waiting.get(trigger) ?? []), listener])
  }

  /**
   * Fires a trigger, and returns whether a listener was waiting. Each firing calls only one listener, so
   * faults that share a trigger occur in sequence.
   */
  fire(trigger: Trigger, name: string): boolean {
    const listener = this.#waiting.get(trigger)?.shift()
    if (listener) this.outside.clock.setTimer(0, () => listener(name))
    return listener !== undefined
  }

  /** Lets `task` run in the background, and reports its failure as a violation. */
  background(name: string, task: Promise<unknown>): void {
    task.catch((error: unknown) => {
      const { stack } = propertiesOf(error)
      this.violate(name, messageOf(error), typeof stack === 'string' ? { stack } : undefined)
    })
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.outside.clock, delayMs)
  }

  /** Waits until `find` neither throws nor returns a problem. Exceeding `withinMs` is a violation. */
  async eventually(
    what: string,
    withinMs: number,
    find: () => UnmetCondition | Promise<UnmetCondition>,
    details?: () => ViolationDetails,
  ): Promise<void> {
    let problem: UnmetCondition = 'no response'
    const deadline = this.outside.clock.setTimer(withinMs, () =>
      this.violate('liveness', `waited ${withinMs / 1000} s for ${what}: ${problem}`, details?.()),
    )
    for (let round = 1; problem !== undefined; round += 1) {
      problem = await Promise.resolve().then(find).catch(messageOf)
      if (problem !== undefined) await this.sleep(pollMs * Math.min(round, 10))
    }
    deadline.cancel()
  }
}
