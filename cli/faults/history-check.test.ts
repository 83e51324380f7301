import { readFileSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { fakeShell } from '../../cluster/host/testing/fakes.ts'
import { findingsOfHistory } from '../../harness/checkers/user-run.ts'
import { readHistoryFile } from '../../harness/history/history-file.ts'
import { models, readRun } from '../../harness/report/index.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { warningsOf } from '../../lib/platform/testing/warnings.ts'
import { main } from '../main.ts'

const op = (process: number, f: string, value: string, result = value, type = 'ok', rest = ''): string =>
  `{:type :invoke, :process ${process}, :f :${f}, :value ${value}}\n{:type :${type}, :process ${process}, :f :${f}, :value ${result}${rest}}\n`

/** Returns a function that runs `skedia replay` on a file with this text. */
function fileWith(t: Test, text: string) {
  const root = t.testdir()
  writeFileSync(`${root}/history.edn`, text)
  const replay = async (...flags: readonly string[]) => {
    const shell = { ...fakeShell({ args: ['replay', 'history.edn', ...flags] }), cwd: root }
    const code = await main(shell)
    return { code, text: [...shell.out, ...shell.err].join('') }
  }
  return { replay, root, saved: () => readRun(createNodeFiles(), `${root}/runs/latest`) }
}

/** The flags of the first command that a refusal advises. */
const advisedFlags = (text: string): string[] => /history\.edn (--.*?) {3}/.exec(text)?.[1]?.split(' ') ?? []

t.test("a report has the file's failures, faults, indexes and lines, and blames one operation", async (t) => {
  const nemesis = (f: string): string => `{:type :info, :process :nemesis, :f :${f}}\n`.repeat(2)
  const events = [
    op(0, 'write', '[5 1]', '[5 1]', 'ok', ', :node "n1"'),
    nemesis('start-partition'),
    op(1, 'cas', '[6 [3 4]]', '[6 [3 4]]', 'fail'),
    op(2, 'read', '[5 nil]'),
    op(3, 'read', '[5 nil]'),
    nemesis('stop-partition'),
  ]
  let index = 100
  const file = fileWith(
    t,
    events.join('').replaceAll('{', () => `{:index ${index++}, `),
  )
  const { code, text } = await file.replay('--model', 'register')
  t.equal(code, 1)
  t.match(
    text,
    /Jepsen's events in EDN: 3 ok, 1 failed and 0 unknown.*\n.*2 keys.*\n.*initial value null.*\n.*ignored: node/,
  )
  t.match(text, /response to index 107: .*\(lines 7 and 8\)/)
  t.match(text, /index 107 process 2 key 5: read → null/)
  const { calls = [], nemesis: faults, linearization } = file.saved()
  t.match(calls[linearization?.stuck ?? -1], { name: 'index 107', key: '5', isWrite: false })
  t.match(faults, [{ label: 'start-partition', startMs: 1, endMs: 7 }])
  t.match(JSON.parse((await file.replay('--model', 'register', '--json')).text), {
    operations: { ok: 3, failed: 1, unknown: 0 },
    violations: [{ operations: [0, 1] }],
  })
})

t.test('the advice of a refusal leads to the verdict', async (t) => {
  const cases = [
    [
      'mixed shapes',
      op(0, 'write', '[1 5]') + op(0, 'cas', '[1 5 6]') + op(0, 'read', '[1 nil]', '[1 6]'),
      /line 3/,
    ],
    ['a field that may be a key', op(0, 'write', '1', '1', 'ok', ', :shard 4'), /line 2: the field "shard"/],
    ['a delete with a value', op(0, 'write', '1') + op(0, 'delete', '1'), /line 3: the field "value"/],
    [
      'another model',
      op(0, 'txn', '[[:append 1 2] [:r 1 nil]]', '[[:append 1 2] [:r 1 [2]]]'),
      /list-append/,
    ],
  ] as const
  for (const [name, history, message] of cases)
    await t.test(name, async (t) => {
      const { replay } = fileWith(t, history)
      const refused = await replay('--model', 'register')
      t.match(refused, { code: 64, text: message })
      t.match(await replay(...advisedFlags(refused.text)), { code: 0 })
    })
})

t.test('another workload is refused with its tool', async (t) => {
  const cases = [
    [op(0, 'transfer', '{:from 1, :to 2, :amount 3}'), /elle-cli --model bank/],
    [op(0, 'read', '[[:r 0 nil] [:r 1 nil]]'), /long-fork/],
    [op(0, 'send', '[[:send 1 2]]'), /kafka/],
    ['{"ClientId":0,"Input":{},"Call":1,"Output":{},"Return":2}', /Porcupine/],
  ] as const
  for (const [history, tool] of cases)
    await t.test(`${tool}`, async (t) => {
      t.match(await fileWith(t, history).replay('--model', 'register'), { code: 64, text: tool })
    })
})

t.test('--initial sets the first value, in EDN or JSON', async (t) => {
  const { replay } = fileWith(t, op(0, 'read', 'nil', '{:a [1 nil]}'))
  const codeOf = async (...flags: string[]) => (await replay('--model', ...flags)).code
  t.equal(await codeOf('cas-register'), 1)
  for (const initial of ['{:a [1 nil]}', '{"a": [1, null]}'])
    t.equal(await codeOf('cas-register', '--initial', initial), 0)
  t.equal(await codeOf('cas-register', '--initial', '1 2'), 64)
  t.equal(await codeOf('queue', '--initial', '1'), 64)
})

t.test("a model of the user's own gets ambiguous values as they are, with a warning", async (t) => {
  const { replay, root } = fileWith(t, op(0, 'put', '[1 5]') + op(0, 'get', '1', '5'))
  writeFileSync(
    `${root}/own.mjs`,
    'export default { init: () => 0, step: (_, { value }) => [value !== undefined, 0] }',
  )
  t.match(await replay('--model', './own.mjs'), { code: 0, text: /unclear where the keys are/ })
})

t.test('the report of a long history is an excerpt, and counts all of it', async (t) => {
  const lines = Array.from(
    { length: 30_000 },
    (_, at) => `{:type :write :value ${at} :callMs ${at} :returnMs ${at}}\n`,
  )
  const { replay, root, saved } = fileWith(t, lines.join(''))
  t.match(await replay('--model', 'register'), { code: 0, text: /30000 operations succeeded/ })
  t.match([saved().calls?.length, saved().omittedCalls], [20_000, { ok: 10_000 }])
  t.match(readFileSync(`${root}/runs/latest/report.html`, 'utf8'), 'only 20,000 operations')
})

t.test('the name of a lock is a key, and is not dropped in silence', async (t) => {
  const acquire = (process: number, name: string) => op(process, 'acquire', `"${name}"`)
  const long = (middle: string) => `${'x'.repeat(200)}${middle}${'x'.repeat(200)}`
  const cases = [
    ['two locks', acquire(0, 'a') + acquire(1, 'b'), 0],
    ['two locks with long, similar names', acquire(0, long('a')) + acquire(1, long('b')), 0],
    ['two locks, of which one is held twice', acquire(0, 'a') + acquire(1, 'b') + acquire(2, 'a'), 1],
  ] as const
  for (const [name, history, code] of cases)
    await t.test(name, async (t) => {
      const { replay } = fileWith(t, history)
      const refused = await replay('--model', 'mutex')
      t.match(refused, { code: 64, text: /line 3: .*the name of a lock/ })
      t.match(await replay(...advisedFlags(refused.text)), { code })
    })
  const operations = readHistoryFile(createNodeFiles(), fileWith(t, cases[0][1]).root)
  t.match(await warningsOf(() => findingsOfHistory(operations, { model: models.mutex() })), [
    /name of a lock/,
  ])
})

t.test('a log of two runs is refused with the line between them', async (t) => {
  const log = (source: string, text: string) =>
    `INFO [2026-01-01 00:00:00,000] main - jepsen.${source} ${text}\n`
  const write = log('util', '0\t:invoke\t:write\t1') + log('util', '0\t:ok\t:write\t1')
  const start = log('core', 'Running test:')
  const end = log('core', 'Run complete, writing')
  const cases = [
    ['one run', start + write + end, { code: 0 }],
    ['a second run without operations', start + write + end + start, { code: 0 }],
    ['two runs', start + write + end + start + write, { code: 64, text: /line 5: another run/ }],
    ['two runs without a heading', write + end + write, { code: 64, text: /line 3: another run/ }],
  ] as const
  for (const [name, text, expected] of cases)
    await t.test(name, async (t) => {
      t.match(await fileWith(t, text).replay('--model', 'register'), expected)
    })
})

t.test('times in nanoseconds are refused with the cause', async (t) => {
  const times = '"callMs": 1790000000000010000, "returnMs": 1790000000000015000'
  for (const fields of ['"type": "write", "value": 1', '"input": {"type": "write", "value": 1}'])
    await t.test(fields, async (t) => {
      const result = await fileWith(t, `{${fields}, ${times}}`).replay('--model', 'register')
      t.match(result, { code: 64, text: /line 1 has a callMs that is too large .*nanoseconds/ })
    })
})
