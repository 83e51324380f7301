/**
 * `npm run mutants`: measures the share of mechanical mutants that the simulation catches. Exit codes: 0 the
 * sample was measured, 1 the unmodified code has a violation, 64 usage.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { parseArgs } from 'node:util'
import { messageOf } from '../../../lib/platform/assert.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { equivalents } from './equivalents.ts'
import { drawSample, type Mutant, mutantsOf, readGuards } from './guards.ts'
import { continueTrial, type MutantTrial } from './trial.ts'

const usage = `usage: npm run mutants -- [--sample K] [--size N] [--under DIR,…] [--seconds S] [--jobs J] [--state FILE] [PATTERN…]

  PATTERN    all mutants whose id contains it, instead of a random sample
  --sample   the number of the random sample (default 0)
  --size     the number of mutants in the sample (default 50)
  --under    draw the sample only from these directories, such as raft,store
  --seconds  CPU time for each mutant (default 60)
  --jobs     mutants to test in parallel (default 2)
  --state    where progress is saved (default runs/mutants.json). The command resumes from
             it, and a higher --seconds continues the survivors. Delete it after a code change
`

interface Options extends Readonly<Record<'sample' | 'size' | 'seconds' | 'jobs', number>> {
  readonly patterns: readonly string[]
  readonly directories: readonly string[]
  readonly statePath: string
}

interface State {
  readonly trials: Record<string, MutantTrial | undefined>
}

/** @throws a usage message */
function parseOptions(): Options {
  const text = (fallback: string) => ({ type: 'string', default: fallback }) as const
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      sample: text('0'),
      size: text('50'),
      under: text(''),
      seconds: text('60'),
      jobs: text('2'),
      state: text('runs/mutants.json'),
    },
  })
  const number = (flag: keyof typeof values, min: number, max: number): number => {
    const value = /^\d+$/.test(values[flag]) ? Number(values[flag]) : Number.NaN
    if (!(value >= min && value <= max))
      throw new Error(`--${flag} must be from ${min} to ${max}, found "${values[flag]}"`)
    return value
  }
  return {
    sample: number('sample', 0, 999_999),
    size: number('size', 1, 99_999),
    seconds: number('seconds', 1, 99_999),
    jobs: number('jobs', 1, 999),
    patterns: positionals,
    directories: values.under.split(','),
    statePath: values.state,
  }
}

/** Waits for all workers even if one fails, so that their results are saved. */
async function inParallel<T>(
  items: readonly T[],
  jobs: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  const queue = [...items]
  const drain = async (): Promise<void> => {
    for (let item = queue.shift(); item !== undefined; item = queue.shift()) await work(item)
  }
  const results = await Promise.allSettled(Array.from({ length: jobs }, drain))
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

async function measure(sample: readonly Mutant[], options: Options): Promise<State> {
  const { statePath, jobs } = options
  const state: State = existsSync(statePath) ? JSON.parse(readFileSync(statePath, 'utf8')) : { trials: {} }
  const save = (): void => {
    mkdirSync(dirname(statePath), { recursive: true })
    writeFileSync(`${statePath}.new`, JSON.stringify(state, undefined, 1))
    renameSync(`${statePath}.new`, statePath)
  }
  const { processes } = createNodePlatform({ component: 'mutants', logLevel: 'error' })
  const cpuMsMax = options.seconds * 1000
  await inParallel(sample, jobs, async (mutant) => {
    let trial = state.trials[mutant.id] ?? { cpuMs: 0, seeds: {} }
    const isOpen = !trial.caught && trial.cpuMs < cpuMsMax && !(mutant.id in equivalents)
    if (isOpen) trial = await continueTrial(processes, mutant, trial, cpuMsMax)
    state.trials[mutant.id] = trial
    save()
    console.log(describe(mutant, trial))
  })
  return state
}

function describe({ id, guard }: Mutant, { cpuMs, seeds, isReached, caught }: MutantTrial): string {
  const time = `${(cpuMs / 1000).toFixed(1)} s`
  const tried = Object.entries(seeds).map(([layer, count]) => `${count} ${layer} seeds`)
  const what = `${id}, line ${guard.line}`
  if (caught) return `✓ ${what}\n    ${time}: ${caught.by}`
  if (id in equivalents) return `= ${what}\n    equivalent: ${equivalents[id]}`
  return `✗ ${what}\n    ${isReached ? 'survived' : 'never executed in'} ${time}: ${tried.join(', ')}`
}

async function main(): Promise<number> {
  let options: Options
  try {
    options = parseOptions()
  } catch (error) {
    console.error(`${messageOf(error)}\n${usage}`)
    return 64
  }
  const guards = readGuards()
  const all = guards
    .filter(({ path }) => options.directories.some((each) => path.startsWith(each)))
    .flatMap(mutantsOf)
  const { patterns } = options
  const matching = all.filter(({ id }) => patterns.some((pattern) => id.includes(pattern)))
  const sample = patterns.length > 0 ? matching : drawSample(all, options.sample, options.size)
  if (sample.length === 0) {
    console.error(`no mutant matches; an id is like "remove ${guards[0]?.id}"`)
    return 64
  }
  console.log(`${sample.length} of ${all.length} mutants, with up to ${options.seconds} CPU seconds each`)
  try {
    const { trials } = await measure(sample, options)
    const missed = sample.filter(({ id }) => !trials[id]?.caught)
    const equivalent = missed.filter(({ id }) => id in equivalents).length
    const caught = sample.length - missed.length
    console.log(
      `${caught} of ${sample.length} were caught, or ${caught} of ${sample.length - equivalent} without the equivalent ones`,
    )
    return 0
  } catch (error) {
    console.error(messageOf(error))
    return 1
  }
}

process.exitCode = await main()
