/**
 * Measures how often a default `skedia check` on real processes finds a planted bug. See
 * docs/reference/evidence.md.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import t, { type Test } from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import type { Verdict } from '../../harness/checkers/verdict.ts'
import { bugs } from './bugs.ts'
import { type Bug, buildMutant } from '../../harness/sim/search/patch.ts'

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

const timeout = 3_600_000
t.setTimeout(timeout)

async function check(t: Test, target: 'skedia' | 'etcd', bug?: Bug): Promise<Verdict['result']> {
  const directory = mkdtempSync(resolve('dist/mutant-'))
  try {
    await buildMutant(bug, `${directory}/cli`, 'cli/main.ts')
    const flags = ['--target', target, '--base-port', '16450', '--runs', directory, '--json']
    const { stdout, stderr } = spawnSync(process.execPath, ['bin/skedia.js', 'check', ...flags], {
      env: { ...process.env, SKEDIA_DIST: directory },
      encoding: 'utf8',
    })
    const run: Verdict & { readonly command: string; readonly warnings: string[] } = JSON.parse(
      stdout || '{}',
    )
    if (!run.result) throw new Error(`the check gave no verdict: ${stdout}${stderr}`)
    const details = [run.violations[0]?.message ?? run.doubts, run.warnings, run.command].flat()
    t.comment(`${bug?.name ?? target}: ${run.result}; ${details.join('; ')}`)
    return run.result
  } finally {
    rmSync(directory, { recursive: true })
  }
}

t.test('the same build without a bug raises no alarm, and neither does etcd', { timeout }, async (t) => {
  for (const target of ['skedia', 'etcd'] as const) t.equal(await check(t, target), 'held', target)
})

t.test('a default check finds a planted bug in nine runs of ten', { timeout }, async (t) => {
  const missed: string[] = []
  for (const name of names) {
    const bug = defined(
      bugs.find((one) => one.name === name),
      name,
    )
    if ((await check(t, 'skedia', bug)) !== 'violated') missed.push(name)
  }
  t.ok(missed.length <= names.length / 10, `missed ${missed.length} of ${names.length}: ${missed.join(', ')}`)
})
