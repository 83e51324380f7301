/**
 * Spends a search's time where the probes of a few files are hit.
 *
 * An *arm*, as in a multi-armed bandit, is a layer or one workload of a layer. A survey tries each arm once,
 * cheapest first. Each probe then has a fixed credit, which the arms share in proportion to their hits. An
 * arm that alone reaches a line thus earns much, and one that only repeats what all others do earns little.
 * CPU time follows the credit that an arm earns per second.
 *
 * Of an arm's runs, half are new scenarios. The others repeat the scenario that hit the rarest probe with
 * other timing, or target the files' counters and the races around the files' requests.
 */
import { defined } from '../../../../lib/platform/assert.ts'
import type { TargetedScenarios } from '../targeted-scenarios.ts'
import type { Focus, BatchItem, SeedSearch, Strategy } from '../batch.ts'
import type { BaseScenario, Layer } from '../../layers/layer.ts'
import { layerNamed } from '../../layers/catalog.ts'
import { racesAt } from '../../faults/races/target-state.ts'
import { isHit, probed, takeHits } from './probes.ts'

interface Arm {
  readonly layer: string
  readonly workload: string | undefined
  runs: number
  cpuMs: number
  /** By probe, the arm's hits and the last scenario that hit the probe. */
  readonly probes: Map<number, { readonly hits: number; readonly scenario: BaseScenario }>
}

/** The survey stops a workload at this virtual time, when it has shown which code it uses. */
const surveyUntilMs = 2500
/** Time enough for the costliest layer to start its cluster and its first pods. */
const fruitlessCpuMsMax = 7000
/** The survey's share of the CPU time, before and after the first hit on a changed line. */
const surveyShares = { before: 0.6, after: 0.4 }
/** Roughly what the `testSeeds` of any layer cost together. */
const testSeedsCpuMs = 30_000
/** The credit of all changed lines, against 1 for the rest of their files. */
const changedCredit = 4

export class FocusedSearch implements Strategy {
  readonly #focus: Focus
  readonly #targetedScenarios: TargetedScenarios
  readonly #seeds: ReadonlyMap<string, { next: bigint; readonly stride: bigint }>
  readonly #credits: readonly number[]
  /** By probe, the hits of all arms, and how often a scenario was repeated for it. */
  readonly #hits = new Map<number, number>()
  readonly #repeats = new Map<number, number>()
  readonly #reported = new Set<number>()
  readonly #sites = new Set<string>()
  #arms: readonly Arm[]
  #running: Arm | undefined
  #hitsOfLoading: readonly number[] = []
  #surveyCpuMs = 0

  constructor({ layers }: SeedSearch, focus: Focus, targetedScenarios: TargetedScenarios) {
    this.#focus = focus
    this.#targetedScenarios = targetedScenarios
    this.#seeds = new Map(
      layers.map(({ name, base, stride }) => [name, { next: BigInt(base), stride: BigInt(stride) }]),
    )
    this.#arms = layers
      .map(({ name }) => layerNamed(name))
      .sort((a, b) => b.testSeeds - a.testSeeds || b.share - a.share)
      .map(({ name }) => newArm(name, undefined))
    const changedCount = focus.changed.replaceAll('0', '').length
    this.#credits = Array.from(focus.changed, (mark) =>
      mark === '1' ? changedCredit / changedCount : 1 / focus.changed.length,
    )
  }

  async next(): Promise<BatchItem> {
    const arm = this.#nextOfSurvey() ?? this.#mostRewarding()
    const layer = await layerNamed(arm.layer).load()
    if (!probed.isLoaded && this.#arms.some((each) => each.layer !== arm.layer)) {
      // The layer imports no file with probes. A run loads no further code, so this arm can never hit a
      // probe.
      this.#arms = this.#arms.filter((each) => each !== arm)
      return this.next()
    }
    if (layer.workloads && arm.workload === undefined) {
      const split = layer.workloads.map((workload) => newArm(arm.layer, workload))
      this.#arms = this.#arms.flatMap((each) => (each === arm ? split : each))
      return this.next()
    }
    this.#running = arm
    const scenario = this.#scenarioOf(arm, layer)
    this.#hitsOfLoading = [...takeHits(this.#credits.length).counts.keys()]
    return arm.runs === 0 && arm.workload ? { scenario, untilMs: surveyUntilMs } : { scenario }
  }

  /**
   * Whether to end a layer's first run early, because the run has hit no new probe in half the time of an
   * average seed.
   */
  isFruitless(cpuMs: number): boolean {
    const arm = defined(this.#running, 'the arm of a run')
    // The first arm is never cut short, because the cheapest layer that loads the files is usually the one
    // that is meant to test them.
    if (arm.runs > 0 || arm.workload || arm === this.#arms[0]) return false
    if (cpuMs < Math.min(fruitlessCpuMsMax, costMs(arm) / 2)) return false
    const isReached = this.#isReached
    const isNews = (mark: string, probe: number): boolean =>
      isHit(probe) && !this.#hits.has(probe) && (mark === '1' || !isReached)
    return !Array.from(this.#focus.changed).some(isNews)
  }

  learn(layer: Layer, scenario: BaseScenario, cpuMs: number): readonly number[] {
    const arm = defined(this.#running, 'the arm of a run')
    const { counts, sites } = takeHits(this.#credits.length)
    if (arm.runs === 0) this.#surveyCpuMs += cpuMs
    arm.runs += 1
    arm.cpuMs += cpuMs + 1
    for (const [probe, count] of counts) {
      // Use the logarithm, because a thousand hits in one run are not worth a thousand runs.
      const hits = Math.log2(1 + count)
      arm.probes.set(probe, { hits: (arm.probes.get(probe)?.hits ?? 0) + hits, scenario })
      this.#hits.set(probe, (this.#hits.get(probe) ?? 0) + hits)
    }
    // A rare state does not expose a bug every time, so keep targeting the files' own counters, however often
    // they were reached.
    if ([...counts.keys()].some((probe) => this.#focus.changed[probe] === '1'))
      for (const counter of this.#focus.counters) this.#targetedScenarios.offer(layer, scenario, counter, 0)
    for (const site of sites) {
      this.#sites.add(site)
      this.#targetedScenarios.offer(layer, scenario, racesAt(site))
    }
    const news = [...this.#hitsOfLoading, ...counts.keys()].filter((probe) => !this.#reported.has(probe))
    for (const probe of news) this.#reported.add(probe)
    return news
  }

  get #isReached(): boolean {
    return [...this.#hits.keys()].some((probe) => this.#focus.changed[probe] === '1')
  }

  #nextOfSurvey(): Arm | undefined {
    const layersWhere = (holds: (arm: Arm) => boolean) =>
      new Set(this.#arms.filter(holds).map(({ layer }) => layer))
    const begun = layersWhere(({ runs }) => runs > 0)
    const hitting = layersWhere(({ probes }) => probes.size > 0)
    const untried = this.#arms.filter(({ runs }) => runs === 0)
    // Another workload of a layer that uses the files may use them much more.
    const promising = untried.find(({ layer }) => hitting.has(layer))
    // Each cheap layer gets one run before any layer gets a second workload. Once the changed lines have been
    // reached, the same goes for a costly layer, because it has different oracles.
    const isFirst = (each: Arm): boolean =>
      !begun.has(each.layer) && (costMs(each) <= 2000 || this.#isReached)
    const arm = untried.find(isFirst) ?? untried[0]
    if (promising || !arm || hitting.size === 0) return promising ?? arm
    const totalMs = this.#arms.reduce((sum, { cpuMs }) => sum + cpuMs, costMs(arm))
    return this.#surveyCpuMs + costMs(arm) <= totalMs * surveyShares[this.#isReached ? 'after' : 'before']
      ? arm
      : undefined
  }

  /**
   * Chooses the arm to run next. Within a layer, an arm's share of time converges to the square of its credit
   * per second. A layer's share follows only the square root, because its oracles may be the only ones that
   * notice a bug. If no probe has been hit, all arms take turns.
   */
  #mostRewarding(): Arm {
    const layersMs = new Map<string, number>()
    for (const { layer, cpuMs } of this.#arms) layersMs.set(layer, (layersMs.get(layer) ?? 0) + cpuMs)
    const priorityOf = ({ layer, probes, cpuMs }: Arm): number =>
      [...probes].reduce((sum, [probe, { hits }]) => sum + hits * this.#creditPerHit(probe), 1e-6) /
      (cpuMs * (layersMs.get(layer) ?? cpuMs)) ** 1.5
    return defined(
      maxBy(
        this.#arms.filter(({ runs }) => runs > 0),
        priorityOf,
      ),
      'an arm',
    )
  }

  #creditPerHit(probe: number): number {
    return (this.#credits[probe] ?? 0) / (this.#hits.get(probe) ?? 1)
  }

  #scenarioOf(arm: Arm, layer: Layer): BaseScenario {
    const isRepeat = arm.runs > 0 && arm.runs % 2 === 0
    const isRelevant = (counter: string): boolean =>
      this.#focus.counters.includes(counter) || [...this.#sites].some((site) => counter.endsWith(` ${site}`))
    const targeted = isRepeat && arm.runs % 6 !== 0 && this.#targetedScenarios.take(arm.layer, isRelevant)
    if (targeted) return targeted
    const seeds = defined(this.#seeds.get(arm.layer), 'the seeds of a layer')
    const seed = seeds.next
    seeds.next += seeds.stride
    const repeatsOf = (probe: number): number => (this.#repeats.get(probe) ?? 0) + 1
    const rarest =
      isRepeat && maxBy([...arm.probes], ([probe]) => this.#creditPerHit(probe) / repeatsOf(probe))
    if (!rarest) return layer.scenarioOf(seed, arm.workload)
    const [probe, { scenario }] = rarest
    this.#repeats.set(probe, repeatsOf(probe))
    return { ...scenario, seed: String(seed) }
  }
}

function costMs({ layer }: Arm): number {
  return testSeedsCpuMs / layerNamed(layer).testSeeds
}

function newArm(layer: string, workload: string | undefined): Arm {
  return { layer, workload, runs: 0, cpuMs: 0, probes: new Map() }
}

function maxBy<T>(items: readonly T[], valueOf: (item: T) => number): T | undefined {
  const values = items.map(valueOf)
  return items[values.indexOf(values.reduce((max, value) => Math.max(max, value), 0))]
}
