/** Prints c8's line coverage by module. A file that no test loaded counts as not covered. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { moduleOf, sourcePaths } from './sources.ts'

interface Lines {
  readonly covered: number
  readonly total: number
}

const notMeasured =
  /\.(test|fixture|conformance|d)\.ts$|\/testing\/|^(tools|cluster\/dashboard\/browser|test\/e2e)\//
const summary: Record<string, { lines: Lines }> = JSON.parse(
  readFileSync('.tap/coverage/coverage-summary.json', 'utf8'),
)

function linesOf(path: string): Lines {
  const hasOnlyTypes = readFileSync(`dist/${path.slice(0, -3)}.js`, 'utf8').startsWith('//# sourceMappingURL')
  const total = hasOnlyTypes ? 0 : readFileSync(path, 'utf8').trimEnd().split('\n').length
  return summary[resolve(path)]?.lines ?? { covered: 0, total }
}

const sums = new Map<string, Lines>()
for (const path of sourcePaths().filter((one) => !notMeasured.test(one))) {
  const lines = linesOf(path)
  for (const name of ['all', moduleOf(path)]) {
    const { covered = 0, total = 0 } = sums.get(name) ?? {}
    sums.set(name, { covered: covered + lines.covered, total: total + lines.total })
  }
}
for (const [name, { covered, total }] of sums)
  console.log(`${name.padEnd(12)} ${((100 * covered) / total).toFixed(1).padStart(5)} % of ${total} lines`)
