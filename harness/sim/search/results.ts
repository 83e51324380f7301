/**
 * The results of searches that go on after a violation. Each search keeps one file in a directory, and the
 * files add up, so the searches can run at different times or on different machines.
 */
import { trusted } from '../../../lib/api/meta/json.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { quoted } from '../../../lib/platform/encoding/shell-words.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { SearchTally, type TallyData } from './tally.ts'

const format = 1

export function saveResult(files: Files, directory: string, name: string, tally: SearchTally): void {
  const path = `${directory}/search-${name}.json`
  files.makeDirectory(directory)
  files.write(`${path}.partial`, JSON.stringify({ format, ...tally.data() }))
  files.rename(`${path}.partial`, path)
}

/**
 * Adds up the results in the directory. A search that repeats seeds of another search is left out, because
 * the sum would count those seeds twice.
 * @throws if a file is damaged
 */
export function sumResults(files: Files, directory: string): { tally: SearchTally; notes: string } {
  const tally = new SearchTally()
  const names = files.list(directory).filter((name) => /^search-.*\.json$/.test(name))
  const added: TallyData[] = []
  let notes = ''
  for (const path of names.toSorted().map((name) => `${directory}/${name}`)) {
    try {
      const data = trusted<TallyData & { format: unknown }>(JSON.parse(files.readText(path)))
      if (data.format !== format) throw new Error(`its format is ${data.format} instead of ${format}`)
      const isRepeat = added.some((other) => sharesSeeds(data, other))
      if (isRepeat) notes += `! ${path} repeats seeds of another search, so only its failures are listed\n`
      else added.push(data)
      tally.merge(isRepeat ? { failures: data.failures } : data)
    } catch (cause) {
      throw new Error(`cannot read the result in "${path}": ${messageOf(cause)}`, { cause })
    }
  }
  return { tally, notes: `${notes}sum of ${added.length} of ${names.length} searches in ${directory}\n` }
}

function sharesSeeds(a: TallyData, b: TallyData): boolean {
  return Object.entries(a.layers).some(([name, { firstSeed, lastSeed }]) => {
    const other = b.layers[name]
    return other && BigInt(firstSeed) <= BigInt(other.lastSeed) && BigInt(other.firstSeed) <= BigInt(lastSeed)
  })
}

/** Saves the smallest scenario of each group of failures, and returns their list, the most frequent first. */
export function saveFailures(files: Files, directory: string, tally: SearchTally): string {
  const groups = Object.values(tally.data().failures).toSorted((a, b) => b.count - a.count)
  const lines = groups.map(({ count, checker, message, scenario }) => {
    const path = `${directory}/failure-${scenario.scope}-${scenario.seed}-${checker.replace(/\W+/g, '-')}.json`
    files.write(path, `${JSON.stringify({ checker, message, scenario }, undefined, 1)}\n`)
    return `✗ ${count} × ${checker}: ${message}\n    npm run sim -- --scenario ${quoted(path)}\n`
  })
  return lines.join('')
}
