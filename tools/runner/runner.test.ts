import { spawnSync } from 'node:child_process'
import { relative } from 'node:path'
import t from 'tap'
import { simLayers } from '../../harness/sim/layers/catalog.ts'
import { sourcePaths } from '../sources.ts'
import { batched } from './batching.ts'
import { runProgram } from './command.ts'
import { isAffected, stageFor } from './imports.ts'
import { readPlan } from './plan.ts'
import { runPool } from './pool.ts'
import { firstFailureOf, notesOf, readTap, withoutPasses } from './tap-output.ts'
import { failUnexpectedSkips, formatCounts, isEmptyRun, noTests } from './verdict.ts'

t.test('a command finishes even if a descendant keeps its output open', async (t) => {
  const args = ['-c', 'sleep 3600 & echo done']
  const outcome = await runProgram({
    program: 'sh',
    args,
    timeoutSeconds: 3600,
    logPath: `${t.testdir()}/log`,
  })
  t.match(outcome, { failure: undefined, output: 'done\n' })
})

t.test('a command that ignores SIGTERM is killed at its deadline', async (t) => {
  const args = ['-c', 'trap "" TERM ALRM; sleep 3600']
  const outcome = await runProgram({
    program: 'sh',
    args,
    timeoutSeconds: 0.2,
    logPath: `${t.testdir()}/log`,
  })
  t.equal(outcome.failure, 'killed after 0.2 s')
})

function runTap(body: string) {
  const script = `import t from 'tap'; import { skip, skipFile } from './dist/lib/platform/testing/skip.js'; ${body}`
  return spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8', env: {} })
    .stdout
}

t.test('tests are counted instead of assertions, and a skipped test never counts as passed', async (t) => {
  const output = runTap(`
    t.test('a', async (t) => { t.ok(1); t.ok(2); t.ok(3); t.comment('note: fast') })
    t.test('group', async (t) => {
      await t.test('b', async (t) => t.ok(1))
      await t.test('c', async (t) => t.ok(0))
    })
    t.test('d', async (t) => { t.ok(1); skip(t, 'needs root') })`)
  t.match(readTap(output), { skipped: ['needs root'], failure: /fail: 1/ })
  t.equal(formatCounts([readTap(output)]), '2 passed, 1 failed, 1 skipped')
  t.same(notesOf(output), ['fast'])
})

t.test('a run in which everything is skipped is empty', async (t) => {
  const verdict = readTap(runTap("skipFile(t, 'needs root'); t.fail()"))
  t.same(verdict, { ...noTests, skipped: ['needs root'] })
  t.ok(isEmptyRun([verdict]))
  t.notOk(isEmptyRun([verdict, { ...noTests, passed: 1 }]))
})

t.test('a file fails if it has no test or exits early', async (t) => {
  t.ok(readTap('# { total: 0, pass: 0 }').failure)
  t.ok(readTap('# Subtest: a\n    ok 1\nok 1 - a\n').failure)
})

t.test('CI is strict, and strict mode fails unexpected skips', async (t) => {
  t.same(
    [{ CI: 'true' }, {}].map((env) => readPlan([], env).isStrict),
    [true, false],
  )
  t.same(failUnexpectedSkips({ ...noTests, skipped: ['needs root', 'needs kube-apiserver'] }), {
    passed: 0,
    failed: 1,
    skipped: ['needs kube-apiserver'],
    failure: 'skipped in strict mode: needs root',
  })
})

t.test('only the failures of a failed file are shown', async (t) => {
  const output = '# Subtest: a\n    ok 1\n    1..1\nok 1 - a\n\n# Subtest: b\n    not ok 1\nnot ok 2 - b'
  t.equal(withoutPasses(output), '# Subtest: b\n    not ok 1\nnot ok 2 - b')
  t.equal(withoutPasses('   7% · 6 seeds · 1 a second · 80 s left\n✗ seed 7 violated'), '✗ seed 7 violated')
})

t.test('the summary repeats the first failed assertion with its diagnostics', async (t) => {
  const first = '    not ok 2 - equal\n      ---\n      found: 1'
  t.equal(firstFailureOf(`# Subtest: a\n    ok 1\n${first}\nnot ok 1 - a\n`), first)
  t.equal(firstFailureOf('ok 1 - a\n'), '')
})

t.test('jobs run in parallel unless they share a lane or need all cores', async (t) => {
  const jobs = [
    { name: 'a', cores: 1, lane: 'x' },
    { name: 'b', cores: 1, lane: 'x' },
    { name: 'c', cores: 1 },
    { name: 'd', cores: 9 },
    { name: 'e', cores: 1 },
  ]
  const running = new Set<string>()
  const seen: string[] = []
  await runPool(jobs, 2, async ({ name }) => {
    seen.push([...running.add(name)].join(''))
    await new Promise((resolve) => setImmediate(resolve))
    running.delete(name)
  })
  t.same(seen, ['a', 'ac', 'cb', 'd', 'e'])
})

t.test('only single-threaded jobs run beside a job that needs quiet', async (t) => {
  const jobs = [
    { name: 'a', cores: 1, needsQuiet: true },
    { name: 'b', cores: 1, needsQuiet: true },
    { name: 'c', cores: 0 },
    { name: 'd', cores: 1, isSingleThreaded: true },
    { name: 'e', cores: 1, needsQuiet: true },
  ]
  const running = new Set<string>()
  const seen: string[] = []
  await runPool(jobs, 4, async ({ name }) => {
    seen.push([...running.add(name)].join(''))
    await new Promise((resolve) => setImmediate(resolve))
    running.delete(name)
  })
  t.same(seen, ['a', 'ad', 'db', 'c', 'e'])
})

t.test('the nightly run has every nightly file once, and those that need spare CPU get it', async (t) => {
  const { jobs } = readPlan(['--nightly'], {})
  const files = jobs.filter(({ step }) => step === 'nightly')
  t.same(
    files.map(({ name }) => name).sort(),
    sourcePaths()
      .filter((path) => path.endsWith('.nightly.test.ts'))
      .sort(),
  )
  t.same(
    jobs.filter(({ cores }) => cores > 1).map(({ name }) => name),
    ['test/e2e/overload.nightly.test.ts', 'test/e2e/starved.nightly.test.ts'],
  )
  t.same(
    jobs.filter(({ needsQuiet }) => needsQuiet).map(({ name }) => name),
    ['harness/real/rollout/web-cases.nightly.test.ts'],
  )
  t.ok(
    jobs.some(({ name }) => name === 'raft/log.test.ts'),
    'a property test',
  )
})

t.test('the tests that expect the verdict of a rollout come first, and need quiet', async (t) => {
  const { jobs } = readPlan(['--remainder'], {})
  t.same(
    jobs.filter(({ needsQuiet }) => needsQuiet).map(({ name }) => name),
    [
      'harness/real/rollout/web-cases.kernel.test.ts',
      'test/e2e/failures/rollout.kernel.test.ts',
      'harness/real/rollout/installation.e2e.test.ts',
    ],
  )
  t.ok(jobs.slice(0, 3).every(({ needsQuiet }) => needsQuiet))
})

t.test('npm test and its remainder together run every test file and seed', async (t) => {
  const jobs = [[], ['--remainder']].flatMap((args) => batched(readPlan(args, {}).jobs))
  const names = jobs.flatMap(({ name, env }) => env?.['SKEDIA_TEST_FILES']?.split(' ') ?? name).sort()
  t.same(
    names.filter((name) => name.endsWith('.ts')),
    sourcePaths().filter((path) => /(?<!\.nightly)\.test\.ts$/.test(path)),
  )
  t.same(
    readPlan(['--full'], {})
      .jobs.map(({ name }) => name)
      .sort(),
    names,
  )
  const seeds = jobs
    .filter(({ name }) => name.startsWith('sim-'))
    .flatMap(({ args }) => {
      const flag = (name: string) => (args.includes(name) ? args[args.indexOf(name) + 1] : undefined)
      const numbers = Array.from(
        { length: Number(flag('--seeds')) },
        (_, index) => Number(flag('--base') ?? 1) + index,
      )
      return flag('--layer')
        ?.split(',')
        .flatMap((layer) => numbers.map((seed) => `${layer} ${seed}`))
    })
  t.equal(
    new Set(seeds).size,
    simLayers.reduce((sum, { testSeeds }) => sum + testSeeds, 0),
  )
})

t.test(
  'slow files share a process, but not with unit tests or if they are scheduled differently',
  async (t) => {
    const groups = batched(readPlan(['--full'], {}).jobs).map(
      ({ env }) => env?.['SKEDIA_TEST_FILES']?.split(' ') ?? [],
    )
    const groupOf = (path: string) => groups.find((files) => files.includes(path)) ?? []
    const shared = groupOf('harness/playground/time-machine.slow.test.ts')
    t.ok(shared.length > 1 && shared.every((path) => path.endsWith('.slow.test.ts')), shared.join())
    for (const path of ['harness/controller-test/waiting.slow.test.ts', 'test/corpus/corpus.slow.test.ts'])
      t.same(groupOf(path), [path])
  },
)

t.test('in a batch, an expected skip hides no later one', async (t) => {
  const lines = [
    '# Subtest: a.test.ts',
    '    ok 1 - b # SKIP left to npm run nightly',
    '    ok 2 - c # SKIP needs root',
    'ok 1 - a.test.ts',
  ]
  t.same(readTap(lines.join('\n')).skipped, ['left to npm run nightly', 'needs root'])
})

t.test('what CI leaves out of a file runs in npm run nightly, and when the file is named', async (t) => {
  const plans = [['--full'], ['--nightly'], ['--check', 'envtest.e2e']].map((args) => readPlan(args, {}))
  t.same(
    plans.map(({ skipsNightly }) => skipsNightly),
    [true, false, false],
  )
  for (const { jobs } of plans) t.ok(jobs.some(({ name }) => name === 'test/e2e/envtest.e2e.test.ts'))
})

t.test('a test is selected by what it imports, and by the data beside that', async (t) => {
  const test = 'test/upstream/upstream.slow.test.ts'
  const changes = [
    'lib/api/core/pod.ts',
    'test/upstream/outcomes/core.tsv',
    'addons/proxy/index.ts',
    'lib/api/README.md',
  ]
  t.same(
    changes.map((path) => isAffected(test, [path])),
    [true, true, false, false],
  )
  const tests = ['raft/log.test.ts', 'test/e2e/leader-kills.smoke.test.ts', 'test/e2e/package.e2e.test.ts']
  t.same(
    tests.map((path) => stageFor([path])),
    ['modules', 'bundle', 'package'],
  )
})

t.test('a batch fails if any of its files fails in any way', async (t) => {
  const bodies = {
    passes: `t.teardown(() => {}); t.setTimeout(1)
      t.test('outlasts its timeouts', { timeout: 1 }, (t) => t.resolves(new Promise((end) => setTimeout(end, 9))))`,
    fails: "t.test('a', async (t) => t.ok(0))",
    empty: '',
    hangs: "t.test('a', () => new Promise(() => {}))",
    rejects: "t.test('a', async (t) => { t.ok(1); Promise.reject(new Error('late')) })",
    exits: "await t.test('a', async (t) => t.ok(1)); process.exit(0)",
  }
  const files = Object.entries({ ...bodies, last: bodies.passes }).map(([name, body]) => [
    `${name}.js`,
    `import t from 'tap'; ${body}`,
  ])
  const directory = relative('dist', t.testdir(Object.fromEntries(files)))
  for (const name of Object.keys(bodies)) {
    const env = { SKEDIA_TEST_FILES: `${directory}/${name}.ts ${directory}/last.ts` }
    const { status, stdout } = spawnSync(process.execPath, ['dist/tools/runner/batch.js'], {
      encoding: 'utf8',
      env,
    })
    t.equal(status === 0 && readTap(stdout).failure === undefined, name === 'passes', name)
  }
})
