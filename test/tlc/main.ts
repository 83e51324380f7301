/** `npm run spec`: runs TLC on the specifications and on traces of the code, and writes the result list. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Check, checks, type TlcCheckResult } from './checks.ts'

const usage = `Usage: npm run spec -- --tla2tools FILE [options] [PATTERN…]

  --tla2tools FILE   tla2tools.jar, from https://github.com/tlaplus/tlaplus/releases
  --jobs N           checks at a time (default: one for each core)
  --out DIRECTORY    for results.tsv, and each check's model and log (default: runs/spec)
  PATTERN            only the checks whose name contains it, such as without/ or figure-8
`
const usageExitCode = 64

interface Options {
  readonly jar: string
  readonly jobs: number
  readonly directory: string
  readonly selected: readonly Check[]
}

function parseOptions(): Options | 'help' {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      tla2tools: { type: 'string' },
      jobs: { type: 'string', default: `${availableParallelism()}` },
      out: { type: 'string', default: 'runs/spec' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help) return 'help'
  if (values.tla2tools === undefined) throw new Error('--tla2tools is required')
  const from = (path: string) => resolve(process.env['INIT_CWD'] ?? '.', path)
  if (!existsSync(from(values.tla2tools))) throw new Error(`--tla2tools: ${values.tla2tools} does not exist`)
  if (!/^[1-9]\d*$/.test(values.jobs))
    throw new Error(`--jobs must be a positive integer, found ${values.jobs}`)
  if (spawnSync('java', ['-version']).status !== 0) throw new Error('TLC needs Java 11 or newer on the PATH')
  const unmatched = positionals.find((pattern) => !checks.some(({ name }) => name.includes(pattern)))
  if (unmatched !== undefined)
    throw new Error(`no check matches "${unmatched}"; harness/spec/results.tsv lists them`)
  const selected = checks.filter(
    ({ name }) => positionals.length === 0 || positionals.some((pattern) => name.includes(pattern)),
  )
  return { jar: from(values.tla2tools), jobs: Number(values.jobs), directory: from(values.out), selected }
}

async function runChecks({ jar, jobs, directory, selected }: Options): Promise<number> {
  const outcomes = new Map<Check, TlcCheckResult>()
  const queue = selected.values()
  const work = async (): Promise<void> => {
    for (const check of queue) {
      const startMs = performance.now()
      const outcome = await check
        .run(jar, `${directory}/${check.name}`)
        .catch((error: unknown) => ({ isExpected: false, size: 0, result: messageOf(error) }))
      outcomes.set(check, outcome)
      const seconds = `${Math.round((performance.now() - startMs) / 1000)} s`.padStart(6)
      process.stdout.write(
        `${outcome.isExpected ? '✓' : '✗'} ${seconds}  ${check.name}: ${outcome.result} (${outcome.size})\n`,
      )
    }
  }
  await Promise.all(Array.from({ length: jobs }, work))
  const rows = selected.map((check) => {
    const { isExpected, size, result } = outcomes.get(check) ?? {}
    return [check.name, isExpected ? 'yes' : 'no', size, result].join('\t')
  })
  mkdirSync(directory, { recursive: true })
  writeFileSync(`${directory}/results.tsv`, `${['check\texpected\tsize\tresult', ...rows].join('\n')}\n`)
  const failures = [...outcomes.values()].filter(({ isExpected }) => !isExpected).length
  process.stdout.write(
    `\n${selected.length - failures} of ${selected.length} as expected · ${directory}/results.tsv\n`,
  )
  return failures === 0 ? 0 : 1
}

async function main(): Promise<number> {
  let options: Options | 'help'
  try {
    options = parseOptions()
  } catch (error) {
    process.stderr.write(`✗ ${messageOf(error)}\n\n${usage}`)
    return usageExitCode
  }
  if (options !== 'help') return runChecks(options)
  process.stdout.write(usage)
  return 0
}

process.exitCode = await main()
