/**
 * Remembers the scenarios that came close to a coverage counter, so that a search can repeat them with that
 * counter as their target.
 */
import type { SeedResult } from './batch.ts'
import type { BaseScenario, Layer } from '../layers/layer.ts'
import { isStuckCounter } from '../faults/races/target-state.ts'

export class TargetedScenarios {
  /** By layer and counter. */
  readonly #scenarios = new Map<string, Map<string, BaseScenario>>()
  /** By counter, how many runs of this process have reached it, and how many have targeted it. */
  readonly #runs = new Map<string, number>()
  readonly #attempts = new Map<string, number>()

  /** Takes the counts of one run, and returns the counters that it declared or reached first. */
  learn(layer: Layer, scenario: BaseScenario, counts: ReadonlyMap<string, number>): SeedResult['counters'] {
    const news: Record<string, boolean> = {}
    for (const [counter, count] of counts) {
      const before = this.#runs.get(counter)
      // A targeted run can evaluate counters that no seed does, so do not report such a counter as unreached.
      if (before === undefined && count === 0 && 'aim' in scenario) continue
      if (before === undefined || (before === 0 && count > 0)) news[counter] = count > 0
      this.#runs.set(counter, (before ?? 0) + Number(count > 0))
      if (!this.offer(layer, scenario, counter) && count > 0) this.#of(scenario.scope).delete(counter)
    }
    return news
  }

  /**
   * Returns whether the scenario can target the counter. If so, it replaces the scenario kept for that
   * counter.
   */
  offer(
    layer: Layer,
    scenario: BaseScenario,
    counter: string,
    runs: number = this.#runs.get(counter) ?? 0,
  ): boolean {
    const targeted = layer.withTargetState?.(scenario, counter, runs)
    if (targeted) this.#of(scenario.scope).set(counter, targeted)
    return targeted !== undefined
  }

  /** Removes and returns the next scenario. A counter that no run has reached gets the most attempts. */
  take(layer: string, isWanted: (counter: string) => boolean = () => true): BaseScenario | undefined {
    const attemptOf = (counter: string): number => (this.#attempts.get(counter) ?? 0) + 1
    // The counters of stuck watches go first, ahead of hundreds of others, because few seeds have a live
    // list.
    const rankOf = (counter: string): number =>
      isStuckCounter(counter) ? 0 : attemptOf(counter) * ((this.#runs.get(counter) ?? 0) + 1) ** 2
    const [next] = [...this.#of(layer)]
      .filter(([counter]) => isWanted(counter))
      .sort(([a], [b]) => rankOf(a) - rankOf(b))
    if (!next) return undefined
    const [counter, scenario] = next
    this.#of(layer).delete(counter)
    this.#attempts.set(counter, attemptOf(counter))
    return scenario
  }

  #of(layer: string): Map<string, BaseScenario> {
    const own = this.#scenarios.get(layer) ?? new Map<string, BaseScenario>()
    this.#scenarios.set(layer, own)
    return own
  }
}
