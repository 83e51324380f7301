import t from 'tap'
import { checkDamagedInput, slowestRepetition } from '../../lib/platform/testing/damage.ts'
import { checkAgainstModel } from '../checkers/check-model.ts'
import { models } from '../checkers/models/catalog.ts'
import { parseHistory } from './history-file.ts'

const rows = [
  [0, 'invoke', 'write', 1],
  [0, 'ok', 'write', 1],
  [1, 'invoke', 'cas', [1, 2]],
  [1, 'info', 'cas', null],
  [2, 'invoke', 'write', 3],
  [2, 'fail', 'write', 3],
  [0, 'invoke', 'read', null],
  [0, 'ok', 'read', 2],
] as const
const ednOf = (value: unknown): string => JSON.stringify(value).replace('null', 'nil')
// The times run backwards, because only the order of the events counts.
const events = rows.map(([process, type, f, value], at) => ({ process, type, f, value, time: 100 - at }))
const ednWith = (wrap: (value: unknown) => unknown): string =>
  events
    .map(
      ({ process, type, f, value, time }) =>
        `{:process ${process}, :type :${type}, :f :${f}, :value ${ednOf(wrap(value))}, :time ${time}}\n`,
    )
    .join('')
const linesOf = (records: readonly object[]): string => records.map((each) => JSON.stringify(each)).join('\n')
const edn = ednWith((value) => value)
const log = rows
  .map(([process, type, f, value]) => `INFO  jepsen.util - ${process}\t:${type}\t:${f}\t${ednOf(value)}\n`)
  .join('')
const short = linesOf([
  { type: 'write', key: 7, value: 1, callMs: 0, returnMs: 1 },
  { key: 7, input: { type: 'cas', expected: 1, value: 2 }, output: null, callMs: 2, returnMs: null },
  { type: 'read', key: 7, value: 2, callMs: 3, returnMs: 4 },
])
const nemesis =
  '{:process :nemesis :type :info :f :start :value {"n1" #{"a\n]"}, [1/2] #object[a.B 0x1f \\a]} #_ :x}'
const parse = (text: string | Buffer) => parseHistory(Buffer.from(text)).operations

t.test('a history is the same however it was saved', async (t) => {
  const forms = {
    edn,
    log,
    short,
    'both forms without a key': short.replaceAll('"key":7,', ''),
    'a log with carriage returns': `:nemesis :info :start #<Cut (n1>\n${log}`.replaceAll('\n', '\r'),
    'another process that injects faults': `{:process :disk :type :info :f :fill}${edn}`,
    'a vector with comments': `; a test\n[${nemesis} ; ]\n${edn}]`,
    'a list of records': `(${edn.replaceAll('{', '#jepsen.history.Op{').replaceAll(', ', ',\n ')})`,
    'independent keys': ednWith((value) => [5, value]),
    'JSON lines': linesOf(events),
    'a JSON array': JSON.stringify(events, undefined, 2),
  }
  const inputs = [{ type: 'write', value: 1 }, { type: 'cas', expected: 1, value: 2 }, { type: 'read' }]
  for (const [name, text] of Object.entries(forms)) {
    const windows = `\uFEFF\r\n${text.replaceAll('\n', '\r\n')}\r\n`
    for (const history of [text, windows, Buffer.from(windows, 'utf16le')].map(parse)) {
      const results = [2, 3, null].map(
        (output) =>
          checkAgainstModel(
            history.map((each, id) => (id === 2 ? { ...each, output } : each)),
            models.register(),
          ).result,
      )
      t.strictSame(
        [history.map(({ input }) => input), history[2]?.output, results],
        [inputs, 2, ['held', 'violated', 'violated']],
        name,
      )
    }
  }
})

t.test('independent keys are recognized without a read', async (t) => {
  t.match(parse('0 :invoke :cas [5 [1 2]]'), [{ key: '5', input: { expected: 1, value: 2 } }])
  t.match(parse('0 :invoke :txn [5 [[:w :x 1]]]'), [{ key: '5', input: { value: [['w', 'x', 1]] } }])
  t.strictSame(parse('0 :invoke :cas [nil [1 2]]')[0]?.input, { type: 'cas', expected: null, value: [1, 2] })
})

t.test('a drain must return the whole queue in order', async (t) => {
  const start = [1, 2].map((value) => `0 :invoke :enqueue ${value}\n0 :ok :enqueue ${value}\n`).join('')
  const resultOf = (end: string) =>
    checkAgainstModel(parse(`${start}0 :invoke :drain nil\n${end}`), models.queue()).result
  t.equal(resultOf('0 :ok :drain [1 2]'), 'held')
  for (const wrong of ['[2 1]', '[1]', '[]']) t.equal(resultOf(`0 :ok :drain ${wrong}`), 'violated')
  for (const end of ['0 :info :drain nil', '1 :invoke :dequeue nil\n0 :ok :drain [1 2]'])
    t.throws(() => resultOf(end), /^line 5: a drain must/)
})

t.test('a 64-bit integer is not rounded', async (t) => {
  for (const text of [
    '{"input":[9007199254740993,1],"callMs":0}',
    '{:input [9007199254740993 1N] :callMs 0}',
  ])
    t.strictSame(parse(text)[0]?.input, [9007199254740993n, 1])
})

t.test('damage is reported with its line', async (t) => {
  const cases = [
    [edn.slice(0, -3), /^line 8: this \{ is not closed/],
    [`[${edn}`, /^line 9: the file ends too early/],
    [edn.replace('[1,2]', '[1,2)'), /^line 3: this \[ is not closed/],
    [edn.replace(':type :info', ':type'), /^line 4: a map has a key without a value/],
    [edn.replace(':fail', ':fial'), /^line 6: .*needs the type/],
    [edn.replace(':value 2', ':vlaue 2'), /^line 8: .*"vlaue"/],
    [edn.replace(/.*\n/, ''), /^line 1: .*completes no invocation/],
    [edn.replace(/\n.*/, ''), /^line 6: .*line 1 is still open/],
    [log.replace(':info', 'info'), /^line 4: expected a process/],
    [short.replace('"value":2,"callMs"', '"value":2 "callMs"'), /^line 3: this is not valid JSON/],
    [short.replace('"returnMs":4', '"returnMs":0'), /in line 3 needs a callMs/],
    [linesOf(events.map((each, at) => ({ ...each, index: at % 6 }))), /^line 7: .*sort the events/],
    ['[]', /has no operations/],
    [Buffer.from([10, 0xc3, 0x28]), /^line 2: this is not text/],
  ] as const
  for (const [text, message] of cases) t.throws(() => parse(text), { name: 'RangeError', message })
})

t.test('any input is read or refused with a line, in linear time', async (t) => {
  const test = {
    samples: [`[${nemesis}\n${edn}]`, log, short, linesOf(events)].map((text) => Buffer.from(text)),
    parse,
    isRefusal: (error: unknown) => error instanceof RangeError && /\bline \d+/.test(error.message),
  }
  t.ok((await checkDamagedInput(test)) > 500)
  const { cpuMs, piece } = slowestRepetition(test, 50_000)
  t.ok(cpuMs < 1000, `${cpuMs} ms for ${JSON.stringify(piece)}`)
})

t.test('values are equal if EDN says so, and no number is rounded', async (t) => {
  const areEqual = ([written, read]: readonly string[]): boolean =>
    checkAgainstModel(
      parse(
        `{:type :write :value ${written} :callMs 0 :returnMs 1} {:type :read :value ${read} :callMs 2 :returnMs 3}`,
      ),
      models.register(),
    ).result === 'held'
  const equal = [
    ['12345678901234567.010M', '1234567890123456701e-2M'],
    ['0.1', '0.10000000000000001'],
    ['#inst "2026-01-01T01:00:00+01:00"', '#inst "2026-01-01T00:00:00.000"'],
    ['#uuid "F81D4FAE-7DEC-11D0-A765-00A0C91E6BF6"', '#uuid "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"'],
    ['{:a 1 "a" 2}', '{"a" 2 :a 1}'],
  ]
  const different = [
    ['12345678901234567.01M', '12345678901234567.02M'],
    ['12345678901234567.01', '12345678901234567.02'],
    ['0.1M', '0.10000000000000001M'],
    ['1e-400', '0'],
    ['1e400', '1e401'],
    ['0x20000000000001', '0x20000000000000'],
    ['#inst "2026-01-01T00:00:00.0001Z"', '#inst "2026-01-01T00:00:00.0002Z"'],
    ['{:a 1 "a" 2}', '{:a 2 "a" 1}'],
    ['#{:a "a"}', '#{:a}'],
  ]
  t.same([equal.filter((pair) => !areEqual(pair)), different.filter(areEqual)], [[], []])
  t.equal(parse('{"input":1,"callMs":1700000000000.123456789}')[0]?.callMs, 1700000000000.1235)
})

t.test('a counter refuses an add that completes with another number', async (t) => {
  t.throws(
    () => checkAgainstModel(parse('0 :invoke :add 1\n0 :ok :add 7'), models.counter()),
    /returns no count/,
  )
})

t.test('steps are a transaction whatever their function is called', async (t) => {
  const text = `{:type :invoke :value [[:append 1 2]]} {:type :ok :value [[:append 1 2]]}
    {:type :invoke :f :read :value [[:r 1 nil]]} {:type :ok :f :read :value [[:r 1 nil]]}`
  t.equal(checkAgainstModel(parse(text), models.listAppend()).result, 'violated')
})
