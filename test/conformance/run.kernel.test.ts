/** Runs the command against a real cluster, with a stand-in for `e2e.test`. Needs root. */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { nightly } from '../../lib/platform/testing/skip.ts'
import { parseResults } from './results.ts'

const timeout = 300_000
const conformance = (...args: readonly string[]) =>
  spawnSync(process.execPath, ['dist/test/conformance/main.js', ...args], { encoding: 'utf8', timeout })

t.setTimeout(timeout)
void t.test(
  'the selected tests run on an isolated cluster, and each verdict is recorded',
  { timeout, ...nightly },
  async (t) => {
    const dir = t.testdir()
    const program = `#!/bin/sh\nexec "${process.execPath}" dist/test/conformance/e2e-test.fixture.js "$@"\n`
    writeFileSync(`${dir}/e2e.test`, program, { mode: 0o755 })
    const flags = ['--e2e-test', `${dir}/e2e.test`, '--out', `${dir}/out`]
    const { status, stdout, stderr } = conformance(...flags, '--skip', 'left out', '--rerun', '--stand-ins')
    t.equal(status, 1, stderr)
    const { results, ...head } = parseResults(readFileSync(`${dir}/out/results.tsv`, 'utf8'))
    t.match(head, { commit: /^[0-9a-f]{12}|^unknown$/, suite: 'v1.33.0', images: 'stand-ins', selected: 7 })
    t.same(
      results.map(({ verdict, test }) => `${verdict} ${test.replace(/ ?\[.*?\] ?/g, '')}`),
      [
        'passed-alone fails once',
        'passed has a stub resolver',
        'passed has no default route',
        'passed has two nodes (n1, n2)',
        'failed panics',
        'passed sees the earlier results',
        'skipped skips itself',
      ],
    )
    t.ok(existsSync(`${dir}/out/logs/cluster-1`), "the cluster's logs are kept")
    t.notOk(existsSync(/is ready: (\S+)\/kubeconfig/.exec(stdout)?.[1] ?? '.'), 'the cluster is deleted')
    t.match(conformance(...flags), { status: 64, stderr: /already has results/ })
  },
)

void t.test('a missing binary is a usage error', async (t) => {
  t.match(conformance('--e2e-test', 'absent'), { status: 64, stderr: /absent does not exist/ })
})
