/**
 * The test runner. Runs the jobs in `runner/jobs.ts`, each as a process with a deadline, and prints failures
 * as they happen. The last line is `N passed, N failed, N skipped`. CONTRIBUTING.md describes the flags.
 */
import { spawnSync } from 'node:child_process'
import { setMaxListeners } from 'node:events'
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { messageOf } from '../lib/platform/assert.ts'
import { batched } from './runner/batching.ts'
import { runProgram } from './runner/command.ts'
import { stageFor } from './runner/imports.ts'
import type { RunnerJob } from './runner/jobs.ts'
import { resultsPath } from './runner/nightly-results.ts'
import { type RunnerPlan, readPlan } from './runner/plan.ts'
import { runPool } from './runner/pool.ts'
import { firstFailureOf, notesOf, withoutPasses } from './runner/tap-output.ts'
import { failUnexpectedSkips, formatCounts, isEmptyRun, noTests, type JobVerdict } from './runner/verdict.ts'
import { watchTests } from './runner/watch.ts'

interface Result extends JobVerdict {
  readonly job: RunnerJob
  readonly seconds: number
  /** What the summary repeats of a failed job, whose output may be thousands of lines further up. */
  readonly excerpt?: string
}

const failureLinesMax = 200
/** tap times out this long before the job is killed, so that it can report what it was waiting for. */
const tapMarginSeconds = 20

function logPathOf(job: RunnerJob): string {
  return `.tap/logs/${job.name}.log`
}

async function execute(
  job: RunnerJob,
  plan: RunnerPlan,
  signal: AbortSignal,
): Promise<{ readonly verdict: JobVerdict; readonly output: string; readonly seconds: number }> {
  const { wrapper = [], timeoutSeconds, skipReason } = job
  if (skipReason !== undefined)
    return { verdict: { ...noTests, skipped: [skipReason] }, output: '', seconds: 0 }
  const env = {
    ...job.env,
    // Under `sudo npm test`, test clusters must not be shared with the user.
    SUDO_UID: '',
    SKEDIA_TEST_TIMES: String(plan.times),
    SKEDIA_TEST_SKIP_NIGHTLY: String(plan.skipsNightly),
    // Unit tests only compute, so their deadline is the runner's, which counts CPU time.
    TAP_TIMEOUT: String(['unit', 'slow'].includes(job.step) ? 0 : timeoutSeconds - tapMarginSeconds),
    ...(plan.grep === undefined ? {} : { TAP_GREP: `/${plan.grep}/` }),
  }
  const logPath = logPathOf(job)
  const [program = '', ...args] = [...wrapper, process.execPath, ...job.args]
  const outcome = await runProgram({ program, args, env, timeoutSeconds, logPath, signal })
  const verdict = job.read?.(outcome.output) ?? noTests
  return { ...outcome, verdict: { ...verdict, failure: outcome.failure ?? verdict.failure } }
}

/** `progress` counts the job as finished. */
async function runJob(
  job: RunnerJob,
  plan: RunnerPlan,
  signal: AbortSignal,
  progress: () => string,
): Promise<Result> {
  const { output, seconds, verdict: reported } = await execute(job, plan, signal)
  const verdict = plan.isStrict ? failUnexpectedSkips(reported) : reported
  const line = `${progress()} ${seconds.toFixed(1).padStart(6)} s  ${job.name}`
  if (verdict.failure !== undefined) {
    console.log(`✗ ${line}: ${verdict.failure}${output === '' ? '' : `; full output in ${logPathOf(job)}`}`)
    console.log(withoutPasses(output).split('\n').slice(0, failureLinesMax).join('\n'))
    const excerpt = `✗ ${job.name}: ${verdict.failure}\n${firstFailureOf(output)}`.trimEnd()
    return { ...verdict, job, seconds, excerpt, failed: Math.max(1, verdict.failed) }
  }
  if (!isEmptyRun([verdict])) {
    console.log(`✓ ${line}`)
    for (const note of notesOf(output)) console.log(`            ${note}`)
  }
  return { ...verdict, job, seconds }
}

function printSummary(results: readonly Result[], wasRebuilt: boolean): void {
  console.log('')
  for (const { job, skipped } of results)
    for (const reason of new Set(skipped)) console.log(`- skipped in ${job.name}: ${reason}`)
  for (const { excerpt } of results) if (excerpt !== undefined) console.log(excerpt)
  for (const step of new Set(results.map(({ job }) => job.step))) {
    const own = results.filter(({ job }) => job.step === step)
    const seconds = own.reduce((total, result) => total + result.seconds, 0)
    const hasTests = own.some(({ passed, skipped }) => passed + skipped.length > 0)
    const mark = own.some(({ failed }) => failed > 0) ? '✗' : isEmptyRun(own) ? '-' : '✓'
    console.log(
      `${mark} ${step.padEnd(13)} ${seconds.toFixed(1).padStart(6)} s${hasTests ? `, ${formatCounts(own)}` : ''}`,
    )
  }
  if (isEmptyRun(results)) console.log('✗ no test ran')
  if (wasRebuilt)
    console.log('✗ dist was rebuilt under the running tests, because a source directory changed')
  console.log(`\nfinished in ${(process.uptime() / 60).toFixed(1)} minutes\n${formatCounts(results)}`)
}

/** Each job has its own process group, so Ctrl-C in the terminal does not reach it. */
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

/** The modules are already built, because this is one of them. Returns false if the rest fails to build. */
function buildFor(jobs: readonly RunnerJob[]): boolean {
  const stage = stageFor(jobs.map(({ name }) => name))
  if (stage === 'modules') return true
  return spawnSync(process.execPath, ['tools/setup.mjs', `--${stage}`], { stdio: 'inherit' }).status === 0
}

/** Some tests run the build, which replaces files under the other tests if a source directory has changed. */
function readBuiltSources(): string {
  return readFileSync('dist/.modules.json', 'utf8')
}

/** Source maps give a failure its TypeScript line, but slow down every stack trace. */
function processesFor({ jobs, grep, results }: RunnerPlan): readonly RunnerJob[] {
  if (jobs.length === 1 && jobs[0]?.step === 'unit')
    return jobs.map((job) => ({ ...job, args: ['--enable-source-maps', ...job.args] }))
  return grep === undefined && !results ? batched(jobs) : jobs
}

async function main(): Promise<number> {
  let plan: RunnerPlan
  try {
    plan = readPlan(process.argv.slice(2), process.env)
  } catch (error) {
    console.error(messageOf(error))
    return 64
  }
  if (plan.isWatching) return watchTests(process.argv.slice(2).filter((arg) => arg !== '--watch'))
  if (plan.jobs.length === 0) {
    console.log(`✓ each of these tests has passed on this code, as ${resultsPath} records`)
    return 0
  }
  if (!buildFor(plan.jobs)) return 1
  const builtSources = readBuiltSources()
  const signal = abortOnInterrupt()
  const results: Result[] = []
  const jobs = processesFor(plan)
  let finished = 0
  const progress = (): string => `${(finished += 1)}/${jobs.length}`.padStart(7)
  if (jobs.length > 1)
    console.log(`running ${plan.jobs.length} test files and checks in ${jobs.length} processes`)
  await runPool(jobs, availableParallelism(), async (job) => {
    const result = await runJob(job, plan, signal, progress)
    results.push(result)
    plan.results?.record(job.name, result, result.seconds)
  })
  const wasRebuilt = readBuiltSources() !== builtSources
  printSummary(results, wasRebuilt)
  return wasRebuilt || isEmptyRun(results) || results.some(({ failed }) => failed > 0) ? 1 : 0
}

process.exitCode = await main()
