/** The whole search with default settings, on real programs in three languages. */
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { skip } from '../../lib/platform/testing/skip.ts'
import { exampleBugs, exampleCommand, runInExample } from './example.fixture.ts'

const timeout = 3_600_000
t.setTimeout(timeout)
const directory = t.testdir()
const run = (rest: string) => runInExample(exampleCommand(directory, rest))

for (const [bug, , type, subject] of exampleBugs) {
  t.test(`the bug ${bug} is found, and its replay command reproduces it`, { timeout }, async (t) => {
    const expected = { status: 1, stdout: `✗ ${type}: ${subject}` }
    const result = run(`-- node main.mjs ${bug}`)
    t.match(result, expected)
    t.match(runInExample(/replay +(.*)/.exec(result.stdout)?.[1] ?? ''), expected)
  })
}

t.test('the correct operator has no findings', { timeout }, async (t) => {
  t.match(run('--invariants invariants.mjs -- node main.mjs'), { status: 0 })
})

t.test('fast-check shrinks a combination of faults to the one that matters', { timeout }, async (t) => {
  t.match(runInExample('node property.mjs'), { status: 0 })
  t.match(runInExample('node property.mjs delete-by-name'), { stderr: 'Counterexample: [["stale:3:2"]' })
})

t.test('a Python controller is tested', { timeout }, async (t) => {
  if (spawnSync('/usr/bin/python3', ['-c', 'import kubernetes']).status !== 0)
    return skip(t, 'needs python3-kubernetes')
  t.match(run('-- /usr/bin/python3 controller.py'), { status: 0 })
  t.match(run('-- /usr/bin/python3 controller.py partial-create'), { status: 1, stdout: 'missing: Service' })
})

t.test("Kubernetes' own workload controllers have no findings", { timeout }, async (t) => {
  if (spawnSync('kube-controller-manager', ['--version']).status !== 0)
    return skip(t, 'needs kube-controller-manager')
  t.match(runInExample(`cd ../workloads && set -- --time 10m --runs '${directory}' && . ./run.sh`), {
    status: 0,
  })
})
