/**
 * `npm run sim`: distributes seeds over worker processes, and repeats every twentieth in another process to
 * check determinism. Exit codes: 0 passed, 1 violation, 2 inconclusive, 64 usage.
 */
import { messageOf } from '../../platform/assert.ts'
import { createNodePlatform } from '../../platform/node/platform.ts'
import { Progress } from '../report/progress.ts'
import { writeRun } from '../report/run-directory.ts'
import { findingsText } from '../report/run-text.ts'
import { describeFault } from '../schedule/fault.ts'
import { type Batch, type Outcome, runBatch } from './batch.ts'
import type { BaseScenario } from './layer.ts'
import { layerNamed, loadScenario } from './layers/catalog.ts'

const usage = `usage: npm run sim -- [--layer NAME] [--seeds N] [--base B] [--jobs J] [--log] [--report]
       npm run sim -- --scenario FILE [--log] [--report]

  --layer          the layer to simulate (default plane)
  --store          the store alone, instead of the whole control plane
  --seeds, --base  run seeds B to B+N-1 (default: 1 to 100)
  --jobs           number of worker processes (default 2)
  --scenario       run the scenario in a file of harness/corpus, or in a run's run.json
  --log            print what the simulated processes logged
  --report         save every run in runs/, not only those that did not pass
`

interface Options {
  readonly scope: string
  readonly items: Batch['items']
  readonly jobs: number
  readonly printsLog: boolean
  readonly keepsRuns: boolean
}

/** Long batches amortize a worker's JIT warm-up. */
const batchLengthMax = 500
const seedsMax = 10_000_000
const repeatEvery = 20
/** Above this number of seeds, progress is shown instead of one line per seed. */
const listedMax = 100

const { processes, files, clock } = createNodePlatform({ component: 'sim', logLevel: 'error' })
const worker = {
  processes,
  node: process.execPath,
  script: decodeURIComponent(new URL('./worker.js', import.meta.url).pathname),
}
const print = (text: string): void => void process.stdout.write(text)

/** @throws a usage message */
async function parseOptions(args: readonly string[]): Promise<Options> {
  const given = new Map<string, string>()
  for (let index = 0; index < args.length; index += 1) {
    const flag = args[index] ?? ''
    if (['--store', '--log', '--report'].includes(flag)) given.set(flag, '')
    else if (['--seeds', '--base', '--jobs', '--scenario', '--layer'].includes(flag))
      given.set(flag, args[(index += 1)] ?? '')
    else throw new Error(`unknown flag ${flag}`)
  }
  const numberOf = (flag: string, fallback: string): bigint => {
    const value = given.get(flag) ?? fallback
    if (!/^\d+$/.test(value)) throw new Error(`${flag} needs a whole number, found "${value}"`)
    return BigInt(value)
  }
  const [length, base, path] = [
    Number(numberOf('--seeds', '100')),
    numberOf('--base', '1'),
    given.get('--scenario'),
  ]
  if (length < 1 || length > seedsMax)
    throw new Error(`--seeds must be from 1 to ${seedsMax}, found ${length}`)
  const surplus = ['--store', '--seeds', '--base'].find((flag) => given.has(flag))
  if (path !== undefined && surplus) throw new Error(`${surplus} cannot be combined with --scenario`)
  return {
    scope: layerNamed(given.get('--layer') ?? (given.has('--store') ? 'store' : 'plane')).name,
    items:
      path === undefined
        ? Array.from({ length }, (_, index) => String(base + BigInt(index)))
        : [{ scenario: await readScenario(path) }],
    jobs: Math.min(length + 1, Math.max(1, Number(numberOf('--jobs', '2')))),
    printsLog: given.has('--log'),
    keepsRuns: given.has('--report'),
  }
}

async function readScenario(path: string): Promise<BaseScenario> {
  try {
    return (await loadScenario(JSON.parse(files.readText(path))?.scenario)).scenario
  } catch (cause) {
    throw new Error(`cannot run the scenario in "${path}": ${messageOf(cause)}`, { cause })
  }
}

function show(outcome: Outcome, options: Options): void {
  const { seed, result, traceHash, events, virtualMs, faults, operations, run } = outcome
  const column = (value: string | number, width: number): string => String(value).padStart(width)
  if (run && options.printsLog) print(`${run.log.join('\n')}\n`)
  if (run && result !== 'held') {
    const schedule = run.scenario.schedule.map((fault) => `    ${describeFault(fault)}\n`)
    print(
      `${result === 'violated' ? '✗' : '?'} seed ${seed} ${result}: ${run.title}\n${findingsText(run.verdict, run.history)}`,
    )
    print(`  schedule\n${schedule.join('') || '    no fault is needed\n'}`)
  } else if (options.items.length <= listedMax) {
    print(
      `seed ${column(seed, 6)}  held  trace ${traceHash}  ${column(events, 7)} events  ${column((virtualMs / 1000).toFixed(1), 5)} s virtual  ${column(faults, 2)} faults  ${column(operations, 4)} operations\n`,
    )
  }
  if (!run || (result === 'held' && !options.keepsRuns)) return
  const directory = writeRun(files, `${process.cwd()}/runs`, `sim-${run.scenario.scope}-${seed}`, run)
  print(
    `  report  ${directory}/report.html\n  replay  npm run sim -- --scenario ${directory}/run.json --log\n`,
  )
}

function batchesOf(items: Batch['items'], jobs: number): readonly Batch['items'][] {
  const length = Math.min(batchLengthMax, Math.ceil(items.length / jobs))
  return Array.from({ length: Math.ceil(items.length / length) }, (_, index) =>
    items.slice(index * length, (index + 1) * length),
  )
}

async function runAll(options: Options): Promise<number> {
  const { scope, items, jobs } = options
  const outcomes: Outcome[] = []
  const secondTraces = new Map<string, string>()
  const progress = new Progress(clock, { isTty: process.stdout.isTTY, write: print })
  const onFirst = (outcome: Outcome): void => {
    if (outcome.run) progress.clear()
    show(outcome, options)
    const count = outcomes.push({ ...outcome, run: undefined })
    if (items.length > listedMax) progress.update({ fraction: count / items.length, count, unit: 'seeds' })
  }
  const first = {
    scope,
    shrinks: typeof items[0] === 'string',
    keepsRuns: options.keepsRuns || options.printsLog,
  }
  // Reverse the order, so that state leaking between runs changes the trace.
  const repeated = items.toReversed().filter((_, index) => index % repeatEvery === 0)
  const queue = [
    ...batchesOf(items, jobs).map((batch) => () => runBatch(worker, { ...first, items: batch }, onFirst)),
    ...batchesOf(repeated, 1).map(
      (batch) => () =>
        runBatch(worker, { scope, shrinks: false, items: batch }, ({ seed, traceHash }) =>
          secondTraces.set(seed, traceHash),
        ),
    ),
  ]
  const work = async (): Promise<void> => {
    for (let job = queue.shift(); job; job = queue.shift()) await job()
  }
  await Promise.all(Array.from({ length: jobs }, work))
  progress.clear()
  return conclude(outcomes, secondTraces, items.length)
}

function conclude(
  outcomes: readonly Outcome[],
  secondTraces: ReadonlyMap<string, string>,
  count: number,
): number {
  const different = outcomes.filter(
    ({ seed, traceHash }) => (secondTraces.get(seed) ?? traceHash) !== traceHash,
  )
  for (const { seed, traceHash } of different)
    print(
      `✗ seed ${seed} is not deterministic: trace ${traceHash} in one process, ${secondTraces.get(seed)} in another\n`,
    )
  const sum = (field: 'faults' | 'operations' | 'virtualMs' | 'cpuMs'): number =>
    outcomes.reduce((total, outcome) => total + outcome[field], 0)
  const held = outcomes.filter((outcome) => outcome.result === 'held' && !different.includes(outcome)).length
  print(
    `${sum('faults')} faults and ${sum('operations')} operations in ${Math.round(sum('virtualMs') / 1000)} virtual seconds, ${(sum('virtualMs') / sum('cpuMs')).toFixed(1)} per CPU second\n`,
  )
  print(
    `${held} of ${count} seeds held; ${secondTraces.size} ran in a second process with ${different.length === 0 ? 'the same trace' : `${different.length} different traces`}\n`,
  )
  if (different.length > 0 || outcomes.some(({ result }) => result === 'violated')) return 1
  return held === count ? 0 : 2
}

async function main(args: readonly string[]): Promise<number> {
  if (args.includes('--help')) {
    print(usage)
    return 0
  }
  let options: Options
  try {
    options = await parseOptions(args)
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n${usage}`)
    return 64
  }
  return runAll(options)
}

process.exitCode = await main(process.argv.slice(2))
