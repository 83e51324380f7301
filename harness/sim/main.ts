/**
 * `npm run sim`: distributes seeds over worker processes. With `--seeds`, every twentieth is repeated in
 * another process to check determinism. Exit codes: 0 passed, 1 violation, 2 inconclusive, 64 usage.
 */
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { ProgressLine } from '../report/progress.ts'
import { writeRun } from '../report/run-directory.ts'
import { findingsText } from '../report/run-text.ts'
import { describeFault } from '../../lib/faults/fault.ts'
import { type SearchBatch, type SeedResult, runBatch } from './search/batch.ts'
import { declaredCounters } from './search/counters.ts'
import type { FocusedBuild } from './search/focus/focused-build.ts'
import { readTargets, type FocusTarget } from './search/focus/targets.ts'
import { type Options, parseOptions, usage } from './search/options.ts'
import { batchesOf, searchesOf } from './search/plan.ts'
import { saveFailures, saveResult, sumResults } from './search/results.ts'
import { SearchTally } from './search/tally.ts'

const repeatEvery = 20
/** Above this number of seeds, progress is shown instead of one line per seed. */
const listedMax = 100

/** How often results are saved, so that a search that is killed loses few of them. */
const saveEveryMs = 10_000

const { processes, files, clock, random } = createNodePlatform({ component: 'sim', logLevel: 'error' })
const pathOf = (relative: string): string => decodeURIComponent(new URL(relative, import.meta.url).pathname)
const print = (text: string): void => {
  process.stdout.write(text)
}
// A reader such as `head` may close the pipe early. The verdict is then only in the exit code.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error
})
const keyOf = ({ layer, seed }: SeedResult): string => `${layer} seed ${seed}`

/** The trace hashes of the first and the repeated run of each seed, by `keyOf`. */
interface Traces {
  readonly first: Map<string, string>
  readonly second: Map<string, string>
}

function show(outcome: SeedResult, options: Options, isListed: boolean): void {
  const { layer, seed, result, traceHash, events, virtualMs, faults, operations, run } = outcome
  const column = (value: string | number, width: number): string => String(value).padStart(width)
  const indented = (lines: readonly string[]): string => lines.map((line) => `    ${line}\n`).join('')
  if (run && options.printsLog) print(`${run.log.join('\n')}\n`)
  if (run && options.resultsDirectory) {
    const [violation] = run.verdict.violations
    const text = violation ? `${violation.checker}: ${violation.message}` : run.verdict.doubts.join('; ')
    if (result !== 'held') print(`${violation ? '✗' : '?'} ${keyOf(outcome)}: ${text.split('\n')[0]}\n`)
    return
  }
  if (run && result !== 'held') {
    print(`${result === 'violated' ? '✗' : '?'} seed ${seed} ${result}: ${run.title}\n`)
    print(`${findingsText(run.verdict, run.history)}  scenario\n${indented(outcome.description)}`)
    print(`  schedule\n${indented(run.scenario.schedule.map(describeFault)) || '    no fault is needed\n'}`)
  } else if (isListed) {
    print(
      `seed ${column(seed, 6)}  held  trace ${traceHash}  ${column(events, 7)} events  ${column((virtualMs / 1000).toFixed(1), 5)} s virtual  ${column(faults, 2)} faults  ${column(operations, 4)} operations\n`,
    )
  }
  print(outcome.warnings)
  if (!run || (result === 'held' && !options.keepsRuns)) return
  const directory = writeRun(files, `${process.cwd()}/runs`, `sim-${layer}-${seed}`, run)
  print(
    `  report  ${directory}/report.html\n  replay  npm run sim -- --scenario ${quoted(directory)}/run.json --log\n`,
  )
}

async function runAll(
  options: Options,
  tally: SearchTally,
  traces: Traces,
  build?: FocusedBuild,
): Promise<void> {
  const { work, jobs, bails, shrinks, resultsDirectory } = options
  const stop = new AbortController()
  const worker = {
    processes,
    node: process.execPath,
    script: build?.script ?? pathOf('./worker.js'),
    signal: stop.signal,
  }
  const progress = new ProgressLine(clock, { isTty: process.stdout.isTTY, write: print })
  const startMs = clock.monotonicMs()
  const isListed = 'items' in work && work.items.length <= listedMax
  const name = toHex(random.bytes(4))
  let savedMs = startMs
  const save = (): void => {
    if (resultsDirectory) saveResult(files, resultsDirectory, name, tally)
    savedMs = clock.monotonicMs()
  }
  const onFirst = (outcome: SeedResult): void => {
    if (outcome.run) progress.clear()
    show(outcome, options, isListed)
    tally.add(outcome)
    if (outcome.run || clock.monotonicMs() - savedMs > saveEveryMs) save()
    if ('items' in work) traces.first.set(keyOf(outcome), outcome.traceHash)
    if (bails && outcome.result === 'violated') stop.abort()
    const { count } = tally
    const fraction =
      'items' in work ? count / work.items.length : (clock.monotonicMs() - startMs) / work.timeMs
    if (!isListed) progress.update({ fraction, count, unit: 'seeds' })
  }
  const onSecond = (outcome: SeedResult): void => {
    traces.second.set(keyOf(outcome), outcome.traceHash)
  }
  const keepsRuns = options.keepsRuns || options.printsLog
  const firstWork: readonly SearchBatch['work'][] =
    'items' in work
      ? batchesOf(work.items, jobs).map((items) => ({ items }))
      : searchesOf(work, jobs, build?.focus)
  // Reverse the order, so that state leaking between runs changes the trace.
  const repeated = 'items' in work ? work.items.toReversed().filter((_, at) => at % repeatEvery === 0) : []
  const groupsByCause = resultsDirectory !== undefined
  const settings = { shrinks, groupsByCause, bails, keepsRuns, records: !groupsByCause }
  const queue = [
    ...firstWork.map((each) => () => runBatch(worker, { work: each, ...settings }, onFirst)),
    ...batchesOf(repeated, 1).map(
      (items) => () => runBatch(worker, { work: { items }, shrinks: false }, onSecond),
    ),
  ]
  const drain = async (): Promise<void> => {
    for (let job = queue.shift(); job; job = queue.shift()) await job()
  }
  await Promise.all(Array.from({ length: Math.min(jobs, queue.length) }, drain))
  save()
  progress.clear()
}

/** Prints the coverage, and returns whether it suffices. */
function showCoverage({ work, requiresCoverage, onlySums }: Options, tally: SearchTally): boolean {
  const { count, unreached } = tally.coverage(declaredCounters(files, pathOf('../../..')))
  print(`${count - unreached.length} of ${count} coverage counters were reached\n`)
  if (requiresCoverage || onlySums || !('items' in work))
    for (const name of unreached) print(`  not reached: ${name}\n`)
  return unreached.length === 0 || !requiresCoverage
}

function conclude(
  options: Options,
  tally: SearchTally,
  { first, second }: Traces,
  cover: () => boolean,
): number {
  const different = [...second].filter(([key, traceHash]) => (first.get(key) ?? traceHash) !== traceHash)
  for (const [key, traceHash] of different)
    print(`✗ ${key} is not deterministic: trace ${first.get(key)} in one process, ${traceHash} in another\n`)
  print(tally.table())
  const isViolated = Object.keys(tally.data().failures).length > 0 || different.length > 0
  // A search that stopped at a violation has had no time to reach the counters.
  const isCovered = (isViolated && !options.resultsDirectory) || cover()
  if (options.resultsDirectory) print(saveFailures(files, options.resultsDirectory, tally))
  const traces = different.length === 0 ? 'the same trace' : `${different.length} different traces`
  const repeats = second.size > 0 ? `; ${second.size} ran in a second process with ${traces}` : ''
  print(`${tally.summary(different.length)}${repeats}\n`)
  if (isViolated) return 1
  // A search generates thousands of scenarios, and a few of them test too little to be conclusive. So one
  // conclusive run suffices for a search, while seeds and scenarios that the user names must all be
  // conclusive.
  const { held, unknown, cutShort } = tally.results
  const isConclusive = 'items' in options.work && !options.onlySums ? unknown === 0 : held + cutShort > 0
  return isConclusive && isCovered ? 0 : 2
}

async function runFocused(
  options: Options,
  targets: readonly FocusTarget[],
  tally: SearchTally,
  traces: Traces,
): Promise<number> {
  // Imported on demand, because the module loads the TypeScript compiler.
  const { buildFocused, focusCoverageOf: coverageOf } = await import('./search/focus/focused-build.ts')
  const name = `focus-${process.pid}`
  try {
    const build = await buildFocused(targets, `${process.cwd()}/.build/${name}`)
    if (build.unused.length < targets.length) await runAll(options, tally, traces, build)
    const { text, isTested } = coverageOf(build, tally.probes)
    const code = tally.count === 0 ? 2 : conclude(options, tally, traces, () => isTested)
    if (code !== 1) print(text)
    return code
  } finally {
    files.removeTree('.build', name)
  }
}

async function main(args: readonly string[]): Promise<number> {
  if (args.includes('--help')) {
    print(usage)
    return 0
  }
  let options: Options
  let targets: readonly FocusTarget[] | undefined
  try {
    options = await parseOptions(args, { files, random })
    const paths = options.sources?.map((path) => path.replace(`${process.cwd()}/`, '').replace(/^\.\//, ''))
    targets = paths && (await readTargets({ files, processes }, paths))
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n${usage}`)
    return 64
  }
  const tally = new SearchTally()
  const traces: Traces = { first: new Map(), second: new Map() }
  if (targets) return await runFocused(options, targets, tally, traces)
  if (!options.onlySums) await runAll(options, tally, traces)
  let sum = { tally, notes: '' }
  try {
    if (options.resultsDirectory) sum = sumResults(files, options.resultsDirectory)
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n`)
    return 64
  }
  print(sum.notes)
  return conclude(options, sum.tally, traces, () => showCoverage(options, sum.tally))
}

process.exitCode = await main(process.argv.slice(2))
