/**
 * Runs a fault schedule in virtual time: waits for each fault's time and trigger, resolves its targets,
 * injects it and removes it.
 */
import type { Injection } from '../../history/run.ts'
import type { Fault, Schedule, Target } from '../../../faults/fault.ts'
import { injectorOf, type FaultTargets } from './injectors.ts'
import { Overrides } from './overrides.ts'

export class Nemesis {
  readonly #targets: FaultTargets
  readonly #overrides = new Overrides()
  readonly #strikes: Injection[] = []

  constructor(targets: FaultTargets) {
    this.#targets = targets
  }

  /** The faults that had a target. */
  get strikes(): readonly Injection[] {
    const { nowMs } = this.#targets.simulation.world
    return this.#strikes.map((injection) => ({ ...injection, endMs: Math.min(injection.endMs, nowMs) }))
  }

  /** Call this at time 0. Resolves at `endMs`, after which no fault is active. */
  async run(schedule: Schedule, endMs: number): Promise<void> {
    const { simulation } = this.#targets
    const { clock } = simulation.outside
    const begin = (fault: Fault, cause?: string): void => {
      const leftMs = endMs - clock.monotonicMs()
      if (leftMs > 0) clock.setTimer(Math.min(fault.durationMs, leftMs), this.begin(fault, cause))
    }
    for (const fault of schedule) {
      clock.setTimer(fault.atMs, () => {
        if (fault.when) simulation.once(fault.when, (cause) => begin(fault, cause))
        else begin(fault)
      })
    }
    await simulation.sleep(endMs + 1)
  }

  /** Injects a fault and returns an idempotent function that removes it. `cause` fired its trigger. */
  begin(fault: Fault, cause?: string): () => void {
    const { world, roles, slots } = this.#targets.simulation
    const resolve = (target: Target): readonly string[] =>
      roles.get(target)?.() ?? [target === 'trigger' && cause ? cause : target]
    const to = 'to' in fault ? resolve(fault.to)[0] : undefined
    const hits = resolve(fault.target).flatMap((name) => {
      const slot = slots.get(name)
      const undo =
        slot && injectorOf(fault, { ...this.#targets, overrides: this.#overrides, slot, to }).begin()
      return undo ? [{ name, undo }] : []
    })
    const names = hits.map(({ name }) => name)
    const evidence = `injected into ${names.join(', ')}`
    const injection = {
      fault,
      targets: names,
      startMs: world.nowMs,
      endMs: Number.POSITIVE_INFINITY,
      evidence,
    }
    if (hits.length > 0) {
      this.#strikes.push(injection)
      world.log('world', 'fault', `${fault.kind} begins`, { targets: names, to })
    }
    return () => {
      if (hits.length === 0) return
      injection.endMs = world.nowMs
      world.log('world', 'fault', `${fault.kind} ends`, { targets: names, to })
      for (const { undo } of hits.splice(0)) undo()
    }
  }
}
