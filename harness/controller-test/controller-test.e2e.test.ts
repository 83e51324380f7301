import { readFileSync } from 'node:fs'
import * as fc from 'fast-check'
import t from 'tap'
import {
  type ControllerProgram,
  type Finding,
  prepareControllerTest,
  resources,
  testController,
} from '../../cli/exports/index.ts'
import { exampleBugs, exampleCommand, exampleTest, runInExample } from './example.fixture.ts'

const timeout = 600_000
t.setTimeout(timeout)

t.test(
  'each bug of the example is found by its perturbation, and the correct operator passes',
  { timeout },
  async (t) => {
    // The bugs need a fault to appear, so they can share fault-free runs. One of them changes the pod's name.
    let options = await exampleTest()
    const controller: ControllerProgram = (context) =>
      typeof options.controller === 'function' && options.controller(context)
    const shared = await prepareControllerTest({ ...options, controller })
    await t.resolves(shared.check(shared.perturbations.filter((id) => !id.startsWith('skip'))))
    for (const [bug, id, type, subject] of exampleBugs) {
      options = await exampleTest(bug)
      const test = bug === 'generated-name' ? await prepareControllerTest(options) : shared
      const find = () => test.check([id]).catch(({ finding }: { finding: Finding }) => finding)
      const finding = await find()
      t.ok(test.perturbations.includes(id))
      t.match(finding && finding.problems, [{ type, subject }], bug)
      if (bug === 'partial-create') t.same(await find(), finding, 'the run is deterministic')
    }
    options = await exampleTest()
    const property = fc.property(fc.subarray(shared.perturbations.slice(0, 1)), shared.check)
    await t.resolves(fc.assert(property, { numRuns: 1 }), "fast-check's context is not taken for a seed")
  },
)

t.test('a controller that never settles and a violated invariant need no fault', { timeout }, async (t) => {
  const controller: ControllerProgram = async ({ client, sleep }) => {
    for (let count = 0; ; count += 1) {
      const patch = { metadata: { labels: { count: String(count) } } }
      await client.resource(resources.namespaces).patch('default', patch, { type: 'merge' })
      await sleep(20)
    }
  }
  const options = { controller, scenario: [{ name: 'nothing', run: () => {} }], timeoutMs: 1000 }
  t.match((await testController(options)).findings, [
    { problems: [{ type: 'never settles', details: [/labels.count/] }] },
  ])
  const { findings } = await testController({
    ...options,
    invariants: { three: (state) => state.get('Namespace', 'default')?.metadata.labels?.count !== '3' },
  })
  t.match(findings, [{ problems: [{ type: 'invariant' }] }])
})

t.test('the command shrinks a finding in a real process, and writes a report', { timeout }, async (t) => {
  const flags =
    '--scenario steps/1-create.yaml --service-account operator --invariants invariants.mjs --settle 400ms --recovery 1s --json'
  const only = '--only crash:1:create:secrets:1,lose:1:create:pods:1'
  const { status, stdout, stderr } = runInExample(
    exampleCommand(t.testdir(), `${flags} ${only} -- node main.mjs partial-create`),
  )
  t.equal(status, 1, 'it exits with 1', { stdout, stderr })
  const { findings, report } = JSON.parse(stdout)
  t.match(findings, [
    {
      problems: [{ type: 'missing' }],
      replay: / 1s --only crash:1:create:secrets:1 -- node main.mjs partial-create$/,
    },
  ])
  t.match(readFileSync(report, 'utf8'), /create secrets shop → no response.*the controller was killed/)
})

t.test(
  'a program that does not start or connect, and invalid flags, are explained',
  { timeout },
  async (t) => {
    const directory = t.testdir()
    const run = (rest: string) => runInExample(exampleCommand(directory, rest))
    t.match(run('-- ./absent'), { status: 2, stderr: /exited with code 127 during startup[^]*absent/ })
    t.match(run('--timeout 300ms -- sleep 100'), { status: 2, stderr: /sent no request.*KUBECONFIG/ })
    t.match(run('--only crash:9 -- true'), { status: 64, stderr: /not a perturbation/ })
  },
)
