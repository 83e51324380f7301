/** Sums up the outcomes of `npm run sim` by layer, and formats the summary. */
import type { SeedResult } from './batch.ts'
import type { Counter } from './counters.ts'

interface Totals {
  seeds: number
  faults: number
  virtualMs: number
  cpuMs: number
}

export class Tally {
  readonly results = { held: 0, violated: 0, unknown: 0, cutShort: 0 }
  readonly probes: Set<number> = new Set()
  readonly #layers = new Map<string, Totals>()
  /** By name, whether a counter has been reached. */
  readonly #counters = new Map<string, boolean>()

  get count(): number {
    return Object.values(this.results).reduce((sum, count) => sum + count, 0)
  }

  add(outcome: SeedResult): void {
    const totals = this.#layers.get(outcome.layer) ?? { seeds: 0, faults: 0, virtualMs: 0, cpuMs: 0 }
    this.#layers.set(outcome.layer, totals)
    totals.seeds += 1
    for (const field of ['faults', 'virtualMs', 'cpuMs'] as const) totals[field] += outcome[field]
    for (const probe of outcome.probes) this.probes.add(probe)
    this.results[outcome.isCutShort && outcome.result !== 'violated' ? 'cutShort' : outcome.result] += 1
    for (const [name, isReached] of Object.entries(outcome.counters))
      if (!this.#counters.get(name)) this.#counters.set(name, isReached)
  }

  /** Takes the counters of the source, and adds those that were declared at run time. */
  coverage(inSource: readonly Counter[]): { readonly count: number; readonly unreached: readonly string[] } {
    const paths = new Map(inSource.map(({ name, path }) => [name, ` (${path})`]))
    const names = [...new Set([...paths.keys(), ...this.#counters.keys()])]
    const unreached = names.filter((name) => !this.#counters.get(name))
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
    const parts = others.flatMap(([count, fate]) => (count > 0 ? `${count} ${fate}` : []))
    return [`${held - nondeterministic} of ${this.count} seeds held`, ...parts].join('; ')
  }

  table(): string {
    const heads = ['seeds', 'faults', 'virtual s', 'CPU s', 'seeds per CPU s']
    const line = (name: string, cells: readonly (string | number)[]): string =>
      `${name.padEnd(12)}${cells.map((cell, at) => String(cell).padStart((heads[at]?.length ?? 0) + 4)).join('')}\n`
    const rows = [...this.#layers].map(([name, { seeds, faults, virtualMs, cpuMs }]) =>
      line(name, [
        seeds,
        faults,
        Math.round(virtualMs / 1000),
        (cpuMs / 1000).toFixed(1),
        Number(((1000 * seeds) / cpuMs).toPrecision(3)),
      ]),
    )
    return line('layer', heads) + rows.sort().join('')
  }
}
