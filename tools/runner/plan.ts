/** Turns the test runner's command line into a list of jobs. */
import { parseArgs } from 'node:util'
import { checkJobs, type RunnerJob, nightlyJobs, quickJobs, remainingJobs } from './jobs.ts'
import { NightlyResults } from './nightly-results.ts'

export interface RunnerPlan {
  readonly jobs: readonly RunnerJob[]
  /** Multiplies the number of simulation seeds and property test runs. */
  readonly times: number
  /** A regular expression that selects top-level tests by name. */
  readonly grep: string | undefined
  /** Whether the tests with the option `nightly` are skipped. */
  readonly skipsNightly: boolean
  /** Set for `npm run nightly`, unless only some tests of each file run. */
  readonly results: NightlyResults | undefined
  readonly isStrict: boolean
  readonly isWatching: boolean
}

/** @throws if the arguments are invalid or select nothing */
export function readPlan(args: string[], env: NodeJS.ProcessEnv): RunnerPlan {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      check: { type: 'boolean' },
      full: { type: 'boolean' },
      grep: { type: 'string' },
      nightly: { type: 'boolean' },
      only: { type: 'string' },
      remainder: { type: 'boolean' },
      resume: { type: 'boolean' },
      strict: { type: 'boolean' },
      times: { type: 'string' },
      watch: { type: 'boolean' },
    },
  })
  const times = Number(values.times ?? (values.nightly ? 10 : 1))
  if (!Number.isInteger(times) || times < 1)
    throw new Error(`--times must be a positive integer, got "${values.times}"`)
  const candidates = (): readonly RunnerJob[] => {
    if (values.nightly) return nightlyJobs(times)
    if (values.remainder) return remainingJobs(times)
    if (values.check && positionals.length === 0) return checkJobs(times)
    const isChosen = positionals.length > 0 || values.only !== undefined
    return [...(values.full || isChosen ? remainingJobs(times) : []), ...quickJobs(times)]
  }
  const all = candidates()
  const steps = [...new Set(all.map((job) => job.step))]
  const only = values.only?.split(',') ?? steps
  const unknown = only.filter((step) => !steps.includes(step))
  if (unknown.length > 0)
    throw new Error(`unknown step ${unknown.join(', ')}; the steps are ${steps.join(', ')}`)
  const isNamed = (job: RunnerJob): boolean => positionals.some((part) => job.name.includes(part))
  const jobs = all.filter((job) => only.includes(job.step) && (positionals.length === 0 || isNamed(job)))
  if (jobs.length === 0) throw new Error(`no test file's path contains ${positionals.join(' or ')}`)
  const results = values.nightly && values.grep === undefined ? new NightlyResults('.', times) : undefined
  if (values.resume && !results) throw new Error('--resume is for npm run nightly, without --grep')
  return {
    jobs: values.resume ? jobs.filter(({ name }) => !results?.hasPassed(name)) : jobs,
    results,
    times,
    grep: values.grep,
    skipsNightly: !values.nightly && positionals.length === 0,
    isStrict: values.strict ?? env['CI'] === 'true',
    isWatching: values.watch === true,
  }
}
