import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import t from 'tap'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { mutantsOf, readGuards } from '../../../test/planted/mutants/guards.ts'
import { continueTrial } from '../../../test/planted/mutants/trial.ts'
import { causeOf } from './cause.ts'
import { countersIn, declaredCounters } from './counters.ts'
import { simLayers, loadScenario } from '../layers/catalog.ts'
import { raftLayer } from '../layers/raft/layer.ts'
import { parseOptions } from './options.ts'
import { searchesOf } from './plan.ts'
import { saveResult } from './results.ts'
import { SearchTally } from './tally.ts'

t.setTimeout(240_000)

const { files, processes, random } = createNodePlatform({ component: 'test', logLevel: 'error' })
const cwd = mkdtempSync(`${tmpdir()}/skedia-sim-`)
t.teardown(() => rmSync(cwd, { recursive: true }))

function sim(...args: readonly string[]): ReturnType<typeof processes.run> {
  const script = resolve('dist/harness/sim/main.js')
  return processes.run({
    command: process.execPath,
    args: [script, ...args],
    cwd,
    timeoutMs: 200_000,
    allowFailure: true,
  })
}

t.test('the scenarios of every layer round-trip through JSON, and an unknown field is named', async (t) => {
  for (const { name, load } of simLayers) {
    const saved: object = JSON.parse(JSON.stringify((await load()).scenarioOf(7n)))
    t.same((await loadScenario(saved)).scenario, { ...saved, scope: name })
    await t.rejects(loadScenario({ ...saved, surplus: 1 }), /found "surplus"/)
  }
  await t.rejects(loadScenario({ scope: 'other' }), /scenario.scope must be one of raft, /)
})

t.test('a search gives every layer to a worker, and no seed to two', (t) => {
  const names = simLayers.map(({ name }) => name)
  for (const jobs of [1, 2, names.length + 3]) {
    const searches = searchesOf({ layers: names, base: 5n, timeMs: 1 }, jobs)
    t.equal(searches.length, jobs)
    for (const name of names) {
      const own = searches.flatMap((search) => search.layers).filter((layer) => layer.name === name)
      t.ok(own.length > 0)
      t.same(
        own,
        own.map((_, offset) => ({ name, base: String(5 + offset), stride: own.length })),
      )
    }
  }
  t.end()
})

t.test('invalid flags are explained', async (t) => {
  const parse = (line: string): Promise<unknown> => parseOptions(line.split(' '), { files, random })
  await t.rejects(parse('--time 60'), /--time needs a duration such as 60s/)
  await t.rejects(parse('--time 1s --seeds 3'), /--seeds cannot be combined with --time/)
  await t.rejects(parse('--keep-going --time 1s'), /need a directory|cannot be combined/)
  await t.rejects(parse('--layer raft,none'), /found "none"/)
})

t.test('each coverage counter has a literal name of its own', (t) => {
  const names = declaredCounters(files, resolve('.')).map(({ name }) => name)
  t.ok(names.includes('raft: a conflict truncates the log'))
  t.same(
    names.filter((name, index) => names.indexOf(name) < index),
    [],
  )
  t.throws(
    () => countersIn("import { sometimes } from 'x'\nsometimes(name)", 'a.ts'),
    /a\.ts: .* string literal/,
  )
  t.end()
})

t.test('a timed search reports its speed, and fails on request if a counter stays at zero', async (t) => {
  const { code, stdout } = await sim('--time', '1ms', '--layer', 'raft', '--jobs', '1', '--require-coverage')
  t.match(stdout, /seeds per CPU s\nraft +1 /)
  t.match(stdout, 'not reached: wal: a write fails (raft/wal/wal.ts)')
  t.equal(code, 2)
})

t.test('a violation exits with 1 and saves a run that replays it', async (t) => {
  const scenario = raftLayer.scenarioOf(1n)
  // No member campaigns before its first heartbeat interval has passed.
  const settings = {
    ...scenario.settings,
    members: 3,
    faultsEndMs: 1,
    core: { ...scenario.settings.core, heartbeatMs: 100_000 },
  }
  writeFileSync(`${cwd}/slow.json`, JSON.stringify({ scenario: { ...scenario, settings, schedule: [] } }))
  for (const path of ['slow.json', 'runs/latest/run.json'])
    t.match(await sim('--scenario', path, '--bail'), { code: 1, stdout: /liveness: .* there is no leader/ })
})

t.test('violations have the same cause if only their names and numbers differ', (t) => {
  const cause = (message: string): string => causeOf({ checker: 'liveness', message })
  t.equal(
    cause('at revision 7, Job team-jobs/a counts 2 pods such as a-xkcdq: {"active":1}'),
    cause('at revision 91, Job team-jobs/b counts 3 pods such as b-bcdfg: {"failed":1}'),
  )
  t.not(cause('Job team-jobs/a counts 2 failed pods'), cause('Job team-jobs/a counts 2 succeeded pods'))
  t.not(cause('job-controller: Pod x/a is left'), cause('cronjob-controller: Pod x/a is left'))
  t.end()
})

t.test('searches from different bases add up, and a repeated seed counts once', async (t) => {
  const search = (base: string) =>
    sim('--layer', 'raft', '--seeds', '3', '--base', base, '--keep-going', 'sum')
  await search('1')
  t.match(await search('4'), { code: 0, stdout: /sum of 2 of 2 searches.*\n.*\nraft +6 +0 / })
  t.match(await search('1'), { code: 0, stdout: /repeats seeds.*\nsum of 2 of 3 .*\n.*\nraft +6 +0 / })
  for (const [seed, padding] of [
    ['20', 'long'],
    ['30', ''],
    ['40', 'longer'],
  ] as const) {
    const tally = new SearchTally()
    const scenario = { scope: 'raft', seed, schedule: [], padding }
    tally.merge({ failures: { cause: { count: 2, checker: 'check', message: `of ${seed}`, scenario } } })
    saveResult(files, `${cwd}/sum`, seed, tally)
  }
  t.match(await sim('--sum', 'sum'), { code: 1, stdout: /✗ 6 × check: of 30\n.* sum\/failure-raft-30-check/ })
  t.equal(JSON.parse(files.readText(`${cwd}/sum/failure-raft-30-check.json`)).scenario.seed, '30')
  writeFileSync(`${cwd}/sum/search-torn.json`, '{')
  t.match(await sim('--sum', 'sum'), { code: 64, stderr: 'cannot read the result in "sum/search-torn.json"' })
})

t.test('a search of one file finds the workload that executes it, and then a bug in it', async (t) => {
  const guard = readGuards().find(({ path }) => path === 'controllers/statefulset/controller.ts')
  const [negated] = mutantsOf(defined(guard, 'a guard'))
  const trial = await continueTrial(
    processes,
    defined(negated, 'its mutant'),
    { cpuMs: 0, seeds: {} },
    120_000,
  )
  t.match(trial, { isReached: true, caught: { by: / in controllers$/ } })
})

t.test('a search of one file ends with its coverage, and is inconclusive if it has none', async (t) => {
  const search = (path: string) => {
    const args = ['dist/harness/sim/main.js', path, '--time', '1ms', '--jobs', '1']
    return processes.run({ command: process.execPath, args, timeoutMs: 200_000, allowFailure: true })
  }
  t.match(await search('./raft/log.ts'), { code: 0, stdout: /raft\/log.ts: executed [1-9]\d* of / })
  t.match(await search('tools/tidy.ts'), { code: 2, stdout: 'no layer imports it' })
  t.match(await search('raft/none.ts'), { code: 64, stderr: '"raft/none.ts" is not a source file' })
})
