/**
 * Runs the jobs of `runner/jobs.ts` and closes with each step's time and a plain count.
 *
 *     npm test                                 all of it
 *     npm test -- --only unit,sim              some steps
 *     npm test -- raft/ store/watch            the test files whose paths contain one of these
 *     npm test -- --only unit,sim --times 30   every property and the simulation thirty times as long
 *     npm run nightly                          those ten times as long, and the files named
 *                                              `.nightly.test.ts`
 *
 * Exit 0 when every job passed. A failure is printed as soon as it is known, and every job has a deadline.
 * What a machine cannot do (root, runc, nft) is named, never skipped in silence.
 */
import { setMaxListeners } from 'node:events'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { messageOf } from '../platform/assert.ts'
import { runCommand } from './runner/command.ts'
import { type Job, missingForKernelTests, nightlyJobs, quickJobs } from './runner/jobs.ts'
import { runPool } from './runner/pool.ts'
import { notesOf, type Verdict, withoutPasses } from './runner/tap-output.ts'

interface Plan {
  readonly jobs: readonly Job[]
  readonly times: number
}

interface Result extends Verdict {
  readonly step: string
  readonly seconds: number
}

/** A unit test file that passes sooner gets no line of its own. */
const quietSeconds = 10
const failureLinesMax = 200
/** tap gives up so much earlier than the job is killed, so that it can say what it waited for. */
const tapMarginSeconds = 20

/** @throws for arguments that it does not understand */
function readPlan(): Plan {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { only: { type: 'string' }, times: { type: 'string' }, nightly: { type: 'boolean' } },
  })
  const times = Number(values.times ?? (values.nightly ? 10 : 1))
  if (!Number.isInteger(times) || times < 1)
    throw new Error(`--times needs a whole number from 1 on, found "${values.times}"`)
  const all = values.nightly ? nightlyJobs(times) : quickJobs(times)
  const steps = [...new Set([...all.map((job) => job.step), 'kernel'])]
  const only = values.only?.split(',') ?? steps
  const unknown = only.filter((step) => !steps.includes(step))
  if (unknown.length > 0)
    throw new Error(`unknown step ${unknown.join(', ')}; the steps are ${steps.join(', ')}`)
  const isNamed = (job: Job): boolean => positionals.some((part) => job.name.includes(part))
  const jobs = all.filter((job) => only.includes(job.step) && (positionals.length === 0 || isNamed(job)))
  if (positionals.length > 0 && jobs.length === 0)
    throw new Error(`no test file's path contains ${positionals.join(' or ')}`)
  return { jobs, times }
}

async function runJob(job: Job, times: number, signal: AbortSignal): Promise<Result> {
  const { step, name, args, timeoutSeconds } = job
  const logPath = `.tap/logs/${name}.log`
  const env = { SKEDIA_TEST_TIMES: String(times), TAP_TIMEOUT: String(timeoutSeconds - tapMarginSeconds) }
  const outcome = await runCommand({ program: process.execPath, args, env, timeoutSeconds, logPath, signal })
  const { output, seconds } = outcome
  const verdict = job.read?.(output) ?? { passed: 0, failed: 0, failure: undefined }
  const failure = outcome.failure ?? verdict.failure
  const line = `${seconds.toFixed(1).padStart(6)} s  ${name}`
  if (failure !== undefined) {
    console.log(`✗ ${line}: ${failure}; its whole output is in ${logPath}`)
    console.log(withoutPasses(output).split('\n').slice(0, failureLinesMax).join('\n'))
  } else if (step !== 'unit' || seconds >= quietSeconds) {
    console.log(`✓ ${line}`)
    for (const note of notesOf(output)) console.log(`            ${note}`)
  }
  const failed = failure === undefined ? 0 : Math.max(1, verdict.failed)
  return { step, seconds, failure, failed, passed: verdict.passed }
}

function printSummary(results: readonly Result[]): void {
  const sum = (some: readonly Result[], field: 'passed' | 'failed' | 'seconds'): number =>
    some.reduce((total, result) => total + result[field], 0)
  const counts = (some: readonly Result[]): string =>
    `${sum(some, 'passed')} passed, ${sum(some, 'failed')} failed`
  console.log('')
  for (const step of new Set(results.map((result) => result.step))) {
    const own = results.filter((result) => result.step === step)
    const time = `${sum(own, 'seconds').toFixed(1).padStart(6)} s`
    const tests = sum(own, 'passed') > 0 ? `, ${counts(own)}` : ''
    console.log(`${sum(own, 'failed') > 0 ? '✗' : '✓'} ${step.padEnd(13)} ${time}${tests}`)
  }
  console.log(`\nall steps took ${(process.uptime() / 60).toFixed(1)} minutes\n${counts(results)}`)
}

/** Jobs have process groups of their own, so the terminal's Ctrl-C does not reach them by itself. */
function abortOnInterrupt(): AbortSignal {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.once(name, () => {
      controller.abort()
      process.exit(130)
    })
  }
  return controller.signal
}

async function main(): Promise<number> {
  let plan: Plan
  try {
    plan = readPlan()
  } catch (error) {
    console.error(messageOf(error))
    return 64
  }
  const missing = missingForKernelTests()
  if (missing.length > 0)
    console.log(`this machine lacks ${missing.join(', ')}: the tests on the real kernel are left out`)
  const signal = abortOnInterrupt()
  const results: Result[] = []
  await runPool(plan.jobs, availableParallelism(), async (job) => {
    results.push(await runJob(job, plan.times, signal))
  })
  printSummary(results)
  return results.every((result) => result.failure === undefined) ? 0 : 1
}

process.exitCode = await main()
