import { readFileSync, truncateSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { pick, type Random, seededRandom } from '../../lib/platform/random.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { models } from '../checkers/models/catalog.ts'
import { runOfHistory } from '../checkers/user-run.ts'
import { readHistoryFile } from '../history/history-file.ts'
import { changeOfVerdict, replayRun } from '../sim/run/replay.ts'
import { RunDirectoryError, readRun, writeRun } from './run-directory.ts'
import { verdictText } from './run-text.ts'
import { stepsText } from './run-trace.ts'
import { staleRun } from './stale-run.fixture.ts'
import { verdictOf } from '../checkers/verdict.ts'

const files = createNodeFiles()
const registers = (value: unknown) =>
  [
    { type: 'cas', expected: null, value: new Set([1]), succeeded: true, callMs: 0, returnMs: 1 },
    { type: 'delete', callMs: 2, returnMs: 3 },
    { type: 'read', value, callMs: 4, returnMs: 5 },
  ] as const

/** Replaces or removes one field, at any depth. */
function altered(value: unknown, random: Random): unknown {
  const names = typeof value === 'object' ? Object.keys(value ?? {}) : []
  if (names.length === 0 || random.int(8) === 0)
    return pick(random, [[], [null], [-1], [1e99], ['x'], [[]], [{}], [[null]]])[0]
  const name = pick(random, names)
  return Object.assign(propertiesOf(value), { [name]: altered(propertiesOf(value)[name], random) })
}

t.test('a replay and its history.edn give the verdict of the saved run', async (t) => {
  const root = t.testdir()
  const results = []
  for (const run of [staleRun(), runOfHistory(registers(null)), runOfHistory(registers(new Set([1])))]) {
    const directory = writeRun(files, root, 'run', run)
    const exported = readHistoryFile(files, `${directory}/history.edn`)
    const again = [
      (await replayRun(readRun(files, directory))).run,
      runOfHistory(exported, { model: models.multiRegister() }),
    ]
    results.push(...new Set([run, ...again].map(({ verdict }) => verdict.result)))
  }
  t.same(results, ['violated', 'held', 'violated'])
})

t.test('a damaged run is replayed or refused, and causes no other error', async (t) => {
  const root = t.testdir()
  const random = seededRandom(1n)
  const saved = [
    staleRun(),
    runOfHistory(registers(2)),
    runOfHistory(registers(2), { model: models.register() }),
  ]
  const directories = saved.map((run, at) => writeRun(files, root, `${at}`, run))
  let refused = 0
  for (let count = runs(600); count > 0; count -= 1) {
    const directory = pick(random, directories)
    const target = `${directory}/${pick(random, ['run.json', 'run.json', 'trace.json', 'operations.jsonl', 'watches.jsonl'])}`
    const records = target.endsWith('l')
      ? files.readText(target).trimEnd().split('\n')
      : [files.readText(target)]
    const at = random.int(records.length)
    const record = records[at] || '{}'
    records[at] =
      random.int(10) === 0
        ? record.slice(0, random.int(record.length))
        : JSON.stringify(altered(JSON.parse(record), random))
    const readText = (path: string): string => (path === target ? records.join('\n') : files.readText(path))
    try {
      const kept = readRun({ ...files, readText }, directory)
      const { run } = await replayRun(kept)
      stepsText(run, 'all')
      verdictText(run)
      changeOfVerdict(kept, run)
    } catch (error) {
      if (!(error instanceof RunDirectoryError)) throw error
      refused += 1
    }
  }
  t.ok(refused > 300, `${refused} were refused`)
})

t.test('a refusal names the line and the field, or the limit', async (t) => {
  const directory = writeRun(files, t.testdir(), 'run', runOfHistory(registers(null)))
  const path = `${directory}/operations.jsonl`
  writeFileSync(path, readFileSync(path, 'utf8').replace('"delete"', '"erase"'))
  t.throws(
    () => readRun(files, directory),
    /^operations.jsonl: line 2: request.success.0.type must be one of/,
  )
  truncateSync(path, 513 * 2 ** 20)
  t.throws(() => readRun(files, directory), /larger than 512 MiB/)
})

t.test('only a violation that 0.8.0 saved gets its details from its message', async (t) => {
  const messages = [
    'm1 may read at entry 4, but 7 was committed before the request',
    'at revision 12, Pod default/web is bound twice',
    'waited 600 s for convergence: job-controller: default/a has not finished',
  ]
  const violations = messages.map((message) => ({ checker: 'any', message, atMs: 1, operations: [] }))
  const run = { ...runOfHistory(registers(null), {}), verdict: verdictOf(violations) }
  const directory = writeRun(files, t.testdir(), 'run', run)
  t.strictSame(readRun(files, directory).verdict.violations, violations)
  const { hasDetails: _, ...earlier } = JSON.parse(files.readText(`${directory}/run.json`))
  files.write(`${directory}/run.json`, JSON.stringify(earlier))
  t.match(readRun(files, directory).verdict.violations, [
    { entries: [4, 7] },
    { revision: 12 },
    { component: 'job-controller' },
  ])
})
