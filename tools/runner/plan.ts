/** Turns the test runner's command line into a list of jobs. */
import { parseArgs } from 'node:util'
import { checkJobs, type Job, nightlyJobs, testJobs } from './jobs.ts'

export interface Plan {
  readonly jobs: readonly Job[]
  /** Multiplies the number of simulation seeds and property test runs. */
  readonly times: number
  /** A regular expression that selects top-level tests by name. */
  readonly grep: string | undefined
  readonly isStrict: boolean
}

/** @throws if the arguments are invalid or select nothing */
export function readPlan(args: string[], env: NodeJS.ProcessEnv): Plan {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      check: { type: 'boolean' },
      grep: { type: 'string' },
      nightly: { type: 'boolean' },
      only: { type: 'string' },
      strict: { type: 'boolean' },
      times: { type: 'string' },
    },
  })
  const times = Number(values.times ?? (values.nightly ? 10 : 1))
  if (!Number.isInteger(times) || times < 1)
    throw new Error(`--times must be a positive integer, got "${values.times}"`)
  const isQuickCheck = values.check && positionals.length === 0
  const all = values.nightly ? nightlyJobs(times) : isQuickCheck ? checkJobs(times) : testJobs(times)
  const steps = [...new Set(all.map((job) => job.step))]
  const only = values.only?.split(',') ?? steps
  const unknown = only.filter((step) => !steps.includes(step))
  if (unknown.length > 0)
    throw new Error(`unknown step ${unknown.join(', ')}; the steps are ${steps.join(', ')}`)
  const isNamed = (job: Job): boolean => positionals.some((part) => job.name.includes(part))
  const jobs = all.filter((job) => only.includes(job.step) && (positionals.length === 0 || isNamed(job)))
  if (jobs.length === 0) throw new Error(`no test file's path contains ${positionals.join(' or ')}`)
  return { jobs, times, grep: values.grep, isStrict: values.strict ?? env['CI'] === 'true' }
}
