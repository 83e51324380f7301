import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import t from 'tap'
import { skipFile } from '../../lib/platform/testing/skip.ts'

const jar = process.env['SKEDIA_TLA2TOOLS']

t.setTimeout(600_000)
if (!jar || spawnSync('java', ['-version']).status !== 0)
  skipFile(t, 'needs TLC: Java, and the path of tla2tools.jar in SKEDIA_TLA2TOOLS')

t.test('TLC finds Figure 8 without the commit rule, and accepts the trace of real processes', async (t) => {
  const out = t.testdir()
  const checks = ['without/commit-own-term', 'scope/fences', 'trace/processes']
  const args = ['dist/test/tlc/main.js', '--tla2tools', `${jar}`, '--jobs', '1', '--out', out, ...checks]
  const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  t.equal(status, 0, stdout)
  t.match(
    readFileSync(`${out}/results.tsv`, 'utf8'),
    /commit-own-term\tyes\t\d+\tviolates LeaderCompleteness/,
  )
})
