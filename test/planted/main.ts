/**
 * Mutation testing. Exit codes: 0 all bugs caught, 1 a bug survived or a patch no longer applies, 64 usage.
 */
import { parseArgs } from 'node:util'
import { messageOf } from '../../lib/platform/assert.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { addToCorpus } from '../corpus/corpus.ts'
import { bugs } from './bugs.ts'
import { hunt } from './hunt.ts'
import type { Bug } from '../../harness/sim/search/patch.ts'

const usage = `usage: npm run planted -- [--seconds S] [--base N] [--jobs J] [--quick] [--write] [PATTERN…]

  PATTERN    only the bugs whose name or file contains it
  --seconds  CPU time for each bug (default 300, and at least 40 seeds)
  --base     the first seed (default 1)
  --jobs     bugs to test in parallel (default 2)
  --quick    skip shrinking, which takes longer than detection
  --write    save each shrunk schedule in test/corpus
`

interface Options {
  readonly chosen: readonly Bug[]
  readonly seconds: number | undefined
  readonly base: number
  readonly jobs: number
  readonly shrinks: boolean
  readonly writes: boolean
}

const { files } = createNodePlatform({ component: 'planted', logLevel: 'error' })

/** @throws a usage message */
function parseOptions(): Options {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      seconds: { type: 'string' },
      base: { type: 'string', default: '1' },
      jobs: { type: 'string', default: '2' },
      quick: { type: 'boolean', default: false },
      write: { type: 'boolean', default: false },
    },
  })
  for (const flag of ['seconds', 'base', 'jobs'] as const)
    if (values[flag] !== undefined && !/^[1-9]\d{0,4}$/.test(values[flag]))
      throw new Error(`--${flag} must be from 1 to 99999, found "${values[flag]}"`)
  const matches = positionals.flatMap((pattern) => {
    const found = bugs.filter(({ name, file }) => name.includes(pattern) || file.includes(pattern))
    if (found.length === 0) throw new Error(`no bug matches "${pattern}"; they are in test/planted/*-bugs.ts`)
    return found
  })
  return {
    chosen: matches.length > 0 ? [...new Set(matches)] : bugs,
    seconds: values.seconds === undefined ? undefined : Number(values.seconds),
    base: Number(values.base),
    jobs: Number(values.jobs),
    shrinks: !values.quick,
    writes: values.write,
  }
}

/** Whether the bug was caught. */
async function huntAndReport(bug: Bug, options: Options): Promise<boolean> {
  const { seeds, seconds, caught } = await hunt(bug, options)
  const violation = caught?.verdict.violations[0]
  const faults = options.shrinks ? caught?.scenario.schedule.length : undefined
  const finding = violation
    ? `${faults === undefined ? 'caught' : `${faults} faults`}\n    ${violation.checker}: ${violation.message}`
    : 'survived'
  console.log(`${violation ? '✓' : '✗'} ${bug.name}: ${seeds} seeds, ${seconds} s, ${finding}`)
  if (options.writes && caught && faults) addToCorpus(files, bug.name, caught)
  return violation !== undefined
}

async function main(): Promise<number> {
  let options: Options
  try {
    options = parseOptions()
  } catch (error) {
    console.error(`${messageOf(error)}\n${usage}`)
    return 64
  }
  const queue = [...options.chosen]
  let caught = 0
  const work = async (): Promise<void> => {
    for (let bug = queue.shift(); bug; bug = queue.shift()) {
      try {
        if (await huntAndReport(bug, options)) caught += 1
      } catch (error) {
        console.error(`✗ ${bug.name}: ${messageOf(error)}`)
      }
    }
  }
  await Promise.all(Array.from({ length: options.jobs }, work))
  console.log(`${caught} of ${options.chosen.length} planted bugs were caught`)
  return caught === options.chosen.length ? 0 : 1
}

process.exitCode = await main()
