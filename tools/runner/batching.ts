/** Combines unit test files into jobs that share a process. `batch.ts` runs each of them. */
import { readFileSync } from 'node:fs'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { moduleOf } from '../sources.ts'
import type { RunnerJob } from './jobs.ts'

/**
 * The most files in one batch. Batches do not depend on the machine or on timing, so that a failure can be
 * reproduced.
 */
const filesMax = { unit: 40, slow: 8 }
/** These files end their process, or measure it. */
const needsOwnProcess = /\bskipFile\(|'node:v8'|\bmemoryUsage\(/
const v8Flags = [
  // The other cores run other tests, so the collector's helper threads would only add overhead.
  '--single-threaded-gc',
  '--min-semi-space-size=32',
  '--max-semi-space-size=32',
  // Tests end before inlining has paid for its compile time.
  '--no-turbo-inlining',
]

/**
 * Combines unit test jobs into batches. Each batch has the files of one step and module, and takes the
 * position of its first file in the list.
 */
export function batched(jobs: readonly RunnerJob[]): readonly RunnerJob[] {
  const groups: RunnerJob[][] = []
  const open = new Map<string, RunnerJob[]>()
  for (const job of jobs) {
    const key = canShare(job) && hasUsualPlace(job) ? `${job.step} ${moduleOf(job.name)}` : job.name
    const group = open.get(key) ?? []
    if (group.push(job) === 1) groups.push(group)
    if (group.length < (job.step === 'slow' ? filesMax.slow : filesMax.unit)) open.set(key, group)
    else open.delete(key)
  }
  return groups
    .map(([first, ...more]) => (first && canShare(first) ? batchOf(first, more) : first))
    .filter(isDefined)
}

function canShare({ name, step }: RunnerJob): boolean {
  const isUnitTest = name.endsWith('.test.ts') && (step === 'unit' || step === 'slow')
  return isUnitTest && !needsOwnProcess.test(readFileSync(name, 'utf8'))
}

/** A batch is scheduled like its first file, so a file that the pool treats specially stays alone. */
function hasUsualPlace({ cores, isSingleThreaded }: RunnerJob): boolean {
  return cores === 1 && isSingleThreaded !== true
}

function batchOf(first: RunnerJob, more: readonly RunnerJob[]): RunnerJob {
  return {
    ...first,
    name: more.length === 0 ? first.name : `${first.name}+${more.length}`,
    // tap derives the path of `t.testdir()` from the arguments, so they must be short and distinct.
    args: [...v8Flags, 'dist/tools/runner/batch.js', first.name],
    env: { ...first.env, SKEDIA_TEST_FILES: [first, ...more].map(({ name }) => name).join(' ') },
    timeoutSeconds: 3 * first.timeoutSeconds,
  }
}
