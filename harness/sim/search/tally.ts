/** Sums up the outcomes of `npm run sim` by layer and by cause of failure, and formats the summary. */
import type { BaseScenario } from '../layers/layer.ts'
import type { SeedResult } from './batch.ts'
import { causeOf } from './cause.ts'
import type { CoverageCounter } from './counters.ts'

const summed = ['seeds', 'faults', 'virtualMs', 'cpuMs', 'failures'] as const
const fates = ['held', 'violated', 'unknown', 'cutShort'] as const

interface Totals extends Readonly<Record<(typeof summed)[number], number>> {
  /** The range of the seeds, in decimal. */
  readonly firstSeed: string
  readonly lastSeed: string
}

/** The runs that failed for one cause. The message and the scenario are those of the smallest. */
interface FailureGroup {
  readonly count: number
  readonly checker: string
  readonly message: string
  readonly scenario: BaseScenario
}

/** Plain JSON. */
export interface TallyData {
  readonly results: Readonly<Partial<Record<(typeof fates)[number], number>>>
  readonly layers: Readonly<Record<string, Totals>>
  /** By name, whether a coverage counter has been reached. */
  readonly counters: Readonly<Record<string, boolean>>
  /** By `causeOf`. */
  readonly failures: Readonly<Record<string, FailureGroup>>
}

export class SearchTally {
  readonly results = { held: 0, violated: 0, unknown: 0, cutShort: 0 }
  readonly probes: Set<number> = new Set()
  readonly #layers: Record<string, Totals> = {}
  readonly #counters: Record<string, boolean> = {}
  readonly #failures: Record<string, FailureGroup> = {}

  get count(): number {
    return Object.values(this.results).reduce((sum, count) => sum + count, 0)
  }

  add({
    layer,
    seed,
    result,
    isCutShort,
    faults,
    virtualMs,
    cpuMs,
    counters,
    probes,
    run,
  }: SeedResult): void {
    const failures = Number(result === 'violated')
    const violation = run?.verdict.violations[0]
    for (const probe of probes) this.probes.add(probe)
    this.merge({
      results: { [isCutShort && result !== 'violated' ? 'cutShort' : result]: 1 },
      layers: { [layer]: { seeds: 1, faults, virtualMs, cpuMs, failures, firstSeed: seed, lastSeed: seed } },
      counters,
    })
    if (!violation) return
    const { checker, message } = violation
    this.merge({ failures: { [causeOf(violation)]: { count: 1, checker, message, scenario: run.scenario } } })
  }

  merge({ results = {}, layers = {}, counters = {}, failures = {} }: Partial<TallyData>): void {
    for (const fate of fates) this.results[fate] += results[fate] ?? 0
    for (const [name, isReached] of Object.entries(counters)) this.#counters[name] ||= isReached
    for (const [name, totals] of Object.entries(layers))
      this.#layers[name] = sumOf(totals, this.#layers[name])
    for (const [cause, group] of Object.entries(failures)) {
      const known = this.#failures[cause] ?? { ...group, count: 0 }
      const isSmaller = JSON.stringify(group.scenario).length < JSON.stringify(known.scenario).length
      this.#failures[cause] = { ...(isSmaller ? group : known), count: known.count + group.count }
    }
  }

  data(): TallyData {
    return { results: this.results, layers: this.#layers, counters: this.#counters, failures: this.#failures }
  }

  /** Takes the counters of the source, and adds those that were declared at run time. */
  coverage(inSource: readonly CoverageCounter[]): {
    readonly count: number
    readonly unreached: readonly string[]
  } {
    const paths = new Map(inSource.map(({ name, path }) => [name, ` (${path})`]))
    const names = [...new Set([...paths.keys(), ...Object.keys(this.#counters)])]
    const unreached = names.filter((name) => !this.#counters[name])
    return { count: names.length, unreached: unreached.map((name) => name + (paths.get(name) ?? '')) }
  }

  /** Says what became of every seed. `differentCount` of them had another trace in a second process. */
  summary(differentCount: number): string {
    const { held, violated, unknown, cutShort } = this.results
    const nondeterministic = Math.min(held, differentCount)
    const others = [
      [violated, 'violated an invariant'],
      [nondeterministic, 'did not replay'],
      [unknown, 'ended without a verdict (see "?" above)'],
      [cutShort, 'ran only in part, for the survey of layers and workloads'],
    ] as const
    const parts = others.filter(([count]) => count > 0).map(([count, fate]) => `${count} ${fate}`)
    return [`${held - nondeterministic} of ${this.count} seeds held`, ...parts].join('; ')
  }

  table(): string {
    const heads = ['seeds', 'failures', 'faults', 'virtual s', 'CPU s', 'seeds per CPU s']
    const line = (name: string, cells: readonly (string | number)[]): string =>
      `${name.padEnd(12)}${cells.map((cell, at) => String(cell).padStart((heads[at]?.length ?? 0) + 4)).join('')}\n`
    const rows = Object.entries(this.#layers).map(([name, { seeds, failures, faults, virtualMs, cpuMs }]) =>
      line(name, [
        seeds,
        failures,
        faults,
        Math.round(virtualMs / 1000),
        (cpuMs / 1000).toFixed(1),
        Number(((1000 * seeds) / cpuMs).toPrecision(3)),
      ]),
    )
    return line('layer', heads) + rows.sort().join('')
  }
}

function sumOf(a: Totals, b: Totals | undefined): Totals {
  if (!b) return a
  const firstSeed = BigInt(a.firstSeed) < BigInt(b.firstSeed) ? a.firstSeed : b.firstSeed
  const lastSeed = BigInt(a.lastSeed) > BigInt(b.lastSeed) ? a.lastSeed : b.lastSeed
  const sum = { ...a, firstSeed, lastSeed }
  for (const field of summed) sum[field] += b[field]
  return sum
}
