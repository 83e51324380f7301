/** The command line of `npm run sim`. */
import { messageOf } from '../../../lib/platform/assert.ts'
import { parseDuration } from '../../../lib/platform/encoding/duration.ts'
import type { Files } from '../../../lib/platform/files.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { BatchItem } from './batch.ts'
import { layerNamed, simLayers, loadScenario } from '../layers/catalog.ts'

export const usage = `usage: npm run sim -- --changed | SOURCE… [--time DURATION] [--layer NAME,…] [--base B] [FLAGS]
       npm run sim -- --time DURATION [--layer NAME,…] [--base B] [FLAGS]
       npm run sim -- [--seeds N] [--layer NAME,…] [--base B] [FLAGS]
       npm run sim -- --scenario FILE [FLAGS]
       npm run sim -- --sum DIR [--require-coverage]

  --changed           search the runs that execute your unpushed changes, for 60 s by default
  SOURCE              the same for these files: their changed lines, or else all of them
  --time              search for this long, such as 60s or 1h, and stop at the first violation
  --seeds, --base     run seeds B to B+N-1 (default: 1 to 100)
  --layer             the layers to run (default: all in a search, otherwise plane)
  --store             the same as --layer store
  --scenario          run the scenario in a file of test/corpus, or in a run's run.json
  --sum               add up the searches that --keep-going has saved in a directory

  --jobs              number of worker processes (default 2)
  --bail              stop at the first violation
  --keep-going DIR    go on after a violation, group the failures by cause, and add the result to those
                      in DIR; a timed search then starts from a random base
  --no-shrink         report a failing scenario as it was generated
  --require-coverage  exit with 2 if a coverage counter stays at zero
  --log               print what the simulated processes logged
  --report            save every run in runs/, not only those that did not pass

layers:
${simLayers.map(({ name, summary }) => `  ${name.padEnd(18)}  ${summary}\n`).join('')}`

export interface TimedWork {
  readonly layers: readonly string[]
  readonly base: bigint
  readonly timeMs: number
}

export interface Options {
  readonly work: { readonly items: readonly BatchItem[] } | TimedWork
  /**
   * The source files of a focused search. If the list is empty, the search uses the files that git reports as
   * changed.
   */
  readonly sources: readonly string[] | undefined
  /** The directory of a search that goes on after a violation. */
  readonly resultsDirectory: string | undefined
  /** Whether to run nothing, and only add up `resultsDirectory`. */
  readonly onlySums: boolean
  readonly jobs: number
  readonly bails: boolean
  readonly shrinks: boolean
  readonly requiresCoverage: boolean
  readonly printsLog: boolean
  readonly keepsRuns: boolean
}

type Flags = ReadonlyMap<string, string>

const switches = ['--changed', '--store', '--log', '--report', '--bail', '--no-shrink', '--require-coverage']
const valued = ['--seeds', '--base', '--jobs', '--scenario', '--layer', '--time', '--keep-going', '--sum']
const conflicts = {
  '--sum': ['--store', '--layer', '--seeds', '--base', '--time', '--scenario', '--keep-going'],
  '--keep-going': ['--bail', '--scenario', '--report'],
  '--scenario': ['--store', '--layer', '--seeds', '--base', '--time'],
  '--time': ['--seeds'],
  '--layer': ['--store'],
}
const seedsMax = 10_000_000

/** @throws a usage message */
export async function parseOptions(
  args: readonly string[],
  { files, random }: Pick<Platform, 'files' | 'random'>,
): Promise<Options> {
  const flags = new Map<string, string>()
  const sources: string[] = []
  for (let index = 0; index < args.length; index += 1) {
    const flag = args[index] ?? ''
    if (switches.includes(flag)) flags.set(flag, '')
    else if (valued.includes(flag)) flags.set(flag, args[(index += 1)] ?? '')
    else if (flag.startsWith('-')) throw new Error(`unknown flag ${flag}`)
    else sources.push(flag)
  }
  const isFocused = sources.length > 0 || flags.has('--changed')
  const fixed = ['--seeds', '--scenario', '--require-coverage', '--keep-going', '--sum'].find((flag) =>
    flags.has(flag),
  )
  if (isFocused && fixed) throw new Error(`${fixed} cannot be combined with --changed or source files`)
  if (isFocused && !flags.has('--time')) flags.set('--time', '60s')
  for (const [flag, others] of Object.entries(conflicts)) {
    const other = flags.has(flag) && others.find((each) => flags.has(each))
    if (other) throw new Error(`${other} cannot be combined with ${flag}`)
  }
  const path = flags.get('--scenario')
  const resultsDirectory = flags.get('--keep-going') ?? flags.get('--sum')
  if (resultsDirectory !== undefined && !/^[^-]/.test(resultsDirectory))
    throw new Error(`--keep-going and --sum need a directory, found "${resultsDirectory}"`)
  if (resultsDirectory && flags.has('--time') && !flags.has('--base'))
    flags.set('--base', String(random.int(2 ** 29) * seedsMax))
  return {
    work: path === undefined ? parseWork(flags) : { items: [await readScenario(files, path)] },
    sources: isFocused ? sources : undefined,
    resultsDirectory,
    onlySums: flags.has('--sum'),
    jobs: Math.max(1, Number(wholeNumber(flags, '--jobs', '2'))),
    bails: flags.has('--bail') || (flags.has('--time') && !resultsDirectory),
    shrinks: path === undefined && !flags.has('--no-shrink'),
    requiresCoverage: flags.has('--require-coverage'),
    printsLog: flags.has('--log'),
    keepsRuns: flags.has('--report'),
  }
}

function parseWork(flags: Flags): Options['work'] {
  const named = flags.has('--store') ? ['store'] : flags.get('--layer')?.split(',')
  const chosen = named && [...new Set(named)].map((name) => layerNamed(name).name)
  const base = wholeNumber(flags, '--base', '1')
  const time = flags.get('--time')
  if (time !== undefined) {
    const timeMs = parseDuration(time) ?? 0
    if (timeMs <= 0) throw new Error(`--time needs a duration such as 60s or 1h, found "${time}"`)
    return { layers: chosen ?? simLayers.map(({ name }) => name), base, timeMs }
  }
  const length = Number(wholeNumber(flags, '--seeds', '100'))
  if (length < 1 || length > seedsMax)
    throw new Error(`--seeds must be from 1 to ${seedsMax}, found ${length}`)
  return {
    items: (chosen ?? ['plane']).flatMap((layer) =>
      Array.from({ length }, (_, index) => ({ layer, seed: String(base + BigInt(index)) })),
    ),
  }
}

function wholeNumber(flags: Flags, flag: string, fallback: string): bigint {
  const value = flags.get(flag) ?? fallback
  if (!/^\d+$/.test(value)) throw new Error(`${flag} needs a whole number, found "${value}"`)
  return BigInt(value)
}

async function readScenario(files: Files, path: string): Promise<BatchItem> {
  try {
    const { scenario } = await loadScenario(JSON.parse(files.readText(path))?.scenario)
    return { scenario }
  } catch (cause) {
    throw new Error(`cannot run the scenario in "${path}": ${messageOf(cause)}`, { cause })
  }
}
