/** Asserts the tables of docs/reference/fault-effects.md, which are the only copy of the expected values. */
import { readFileSync } from 'node:fs'
import type { Test } from 'tap'
import { type EffectsColumn, type Probes, effectRows } from './probes.ts'

/** The headings of the columns, which are also the commands. */
const faults = [
  'cut pod/target',
  'cut pod/target --from rest',
  'pause pod/target',
  'kill pod/target',
  'cut node/n3 --from rest',
  'cut n3 --from rest',
  'cut n3',
  'pause n3',
  'kill n3 --power-off',
] as const

export type FaultName = (typeof faults)[number]

/** Begins a fault, and returns the function that ends it. */
export type Inject = (fault: FaultName) => Promise<() => unknown>

export async function checkTable(
  t: Test,
  probes: Probes,
  kind: 'injected' | 'real',
  inject: Inject,
): Promise<void> {
  const columns = readColumns(kind)
  t.same([...columns.keys()].sort(), faults.toSorted(), 'the manual has these faults')
  await probes.prepare()
  for (const fault of faults) {
    const column = columns.get(fault) ?? {}
    t.same(Object.keys(column), effectRows, 'the manual has every row')
    const expected = Object.fromEntries(Object.entries(column).filter(([, result]) => result !== '–'))
    const end = await inject(fault)
    t.same(await probes.observe(Object.keys(expected)), expected, fault)
    await end()
    await probes.prepare()
  }
}

/** A cell that differs reads `injected (real)`. An empty first cell repeats the one above it. */
function readColumns(kind: 'injected' | 'real'): ReadonlyMap<string, EffectsColumn> {
  const columns = new Map<string, EffectsColumn>()
  for (const table of readFileSync('docs/reference/fault-effects.md', 'utf8').match(
    /^\| Path \| Flow .*(\n\|.*)+/gm,
  ) ?? []) {
    const [headings = [], , ...lines] = table.split('\n').map((line) =>
      line
        .replace(/[`*]/g, '')
        .split(/ *\| */)
        .slice(1, -1),
    )
    let path = ''
    for (const [first, flow, ...cells] of lines) {
      path = first || path
      for (const [at, fault] of headings.slice(2).entries()) {
        const [injected = '', real = injected] = cells[at]?.split(/ \(|\)/) ?? []
        columns.set(fault, { ...columns.get(fault), [`${path}, ${flow}`]: { injected, real }[kind] })
      }
    }
  }
  return columns
}
