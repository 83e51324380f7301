/**
 * Measures how often a default `skedia check` on real processes finds a planted bug. The same build without a
 * bug, and etcd, are the controls. See docs/reference/evidence.md.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { defined } from '../../lib/platform/assert.ts'
import type { Verdict } from '../../harness/checkers/verdict.ts'
import { bugs } from '../planted/bugs.ts'
import { type Bug, buildMutant } from '../../harness/sim/search/patch.ts'
import { printHeading, printRow } from './driver.ts'

/**
 * Safety bugs that need a fault, but no power cut, damaged disk, membership change or even number of members.
 */
const names = [
  'a-voter-ignores-the-candidates-log',
  'logs-are-compared-by-length-only',
  'a-refusal-counts-as-a-vote',
  'a-vote-is-not-written',
  'a-vote-is-forgotten-at-a-restart',
  'an-acknowledgement-is-sent-before-the-sync',
  'the-leader-counts-itself-before-its-sync',
  'a-conflict-is-never-truncated',
  'an-append-ignores-the-previous-term',
  'a-leader-reads-without-a-quorum',
  'a-new-leader-reads-before-it-commits',
  'a-follower-reads-at-its-own-commit-index',
  'a-read-does-not-wait-for-the-apply',
  'a-write-takes-another-terms-outcome',
  'an-unknown-outcome-is-called-safe-to-retry',
  'a-watch-resumes-one-revision-late',
  'a-watch-skips-changes-from-a-snapshot',
  'leases-run-on-the-wall-clock',
]

/** What `skedia check --json` prints: a verdict, or an error with its `code`. */
type CheckOutput = Verdict & { readonly command: string; readonly warnings: string[]; readonly code?: string }

export interface DetectionOptions {
  readonly only: string
  readonly port: number
}

export async function benchDetection({ only, port }: DetectionOptions): Promise<void> {
  const isChosen = (name: string): boolean => new RegExp(only).test(name)
  printHeading(['Store', 'Verdict', 'Details'])
  for (const target of ['skedia', 'etcd'].filter(isChosen)) check({ target, port }, await build(undefined))
  const chosen = names.filter(isChosen)
  let foundCount = 0
  for (const name of chosen) {
    const bug = defined(
      bugs.find((one) => one.name === name),
      name,
    )
    if (check({ target: 'skedia', port, name }, await build(bug)) === 'violated') foundCount += 1
  }
  console.log(`\nthe check found ${foundCount} of ${chosen.length} planted bugs`)
}

/** Returns the directory of a build of the CLI. */
async function build(bug: Bug | undefined): Promise<string> {
  const directory = mkdtempSync(resolve('dist/mutant-'))
  await buildMutant(bug, `${directory}/cli`, 'cli/main.ts')
  return directory
}

/** Prints the row of one check with a random seed, and removes the build. */
function check(
  { target, port, name = target }: { readonly target: string; readonly port: number; readonly name?: string },
  directory: string,
): Verdict['result'] | undefined {
  const flags = ['--target', target, '--base-port', String(port), '--runs', directory, '--json']
  const { stdout, stderr } = spawnSync(process.execPath, ['bin/skedia.js', 'check', ...flags], {
    env: { ...process.env, SKEDIA_DIST: directory },
    encoding: 'utf8',
  })
  rmSync(directory, { recursive: true })
  const run: CheckOutput = JSON.parse(stdout || '{}')
  // A planted bug can break the cluster before the check has begun. That does not count as found.
  if (run.code === 'E_NOT_READY' && name !== target) {
    printRow([name, 'no verdict', 'the cluster did not start'])
    return undefined
  }
  if (!run.result) throw new Error(`the check gave no verdict: ${stdout}${stderr}`)
  const details = [run.violations[0]?.message ?? run.doubts, run.warnings, run.command].flat()
  printRow([name, run.result, details.join('; ')])
  return run.result
}
