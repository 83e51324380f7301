import t from 'tap'
import type { TraceEvent } from './events.ts'
import { logEvidenceOf } from './log-evidence.ts'
import { readLine, withMessageFirst } from './log-lines.ts'
import { emptyTrace } from './trace.ts'

t.test('the level and message of a line are found in the usual formats', async (t) => {
  const cases = [
    [
      '{"t":{"$date":"2027-01-02"},"s":"W","msg":"Slow \\"q\\"","attr":{"n":3}}',
      'warning',
      'WARNING Slow "q"',
      'n=3',
    ],
    ['{"level":50,"time":1,"pid":7,"msg":"no disk"}', 'error', 'ERROR no disk', 'pid=7'],
    ['db: {"@timestamp":"x", "log.level": "INFO", "message":"up"}', 'info', 'db: INFO up', ''],
    ['{"level":"fatal","msg":"cut off","stack":"main.g', 'error', 'ERROR cut off', 'stack=main.g'],
    ['{"rows":3}', undefined, '{"rows":3}', ''],
    ['2027-01-02 10:00:00,123 - INFO  [main] - ERROR count: 0', 'info', 'INFO  [main] - ERROR count: 0', ''],
    ['2027-01-02 10:00:00.1 UTC [7] FATAL:  no role', 'error', '[7] FATAL:  no role', ''],
    ['E0102 10:00:00.1 1 a.go:1] failed', 'error', 'E0102 10:00:00.1 1 a.go:1] failed', ''],
    ['level=warn msg=slow', 'warning', 'level=warn msg=slow', ''],
    ['panic: nil map', 'error', 'panic: nil map', ''],
  ] as const
  for (const [line, ...expected] of cases) {
    const { severity, text, fields } = readLine(line)
    t.strictSame([severity, text, fields], expected)
  }
  const long = JSON.stringify({ detail: 'x'.repeat(900), level: 'error', msg: 'last' })
  t.equal(readLine(withMessageFirst(long).slice(0, 500)).text, 'ERROR last')
})

/** The fault begins at 10 s. */
function evidenceOf(logs: Record<string, readonly (readonly [second: number, ...lines: string[]])[]>) {
  const events = Object.entries(logs).flatMap(([process, bursts]): readonly TraceEvent[] => [
    { type: 'pod', process, atMs: 0, status: 'Running', isReady: true, restarts: 0 },
    ...bursts.flatMap(([second, ...lines]) =>
      lines.map((text) => ({ type: 'log', process, atMs: 1000 * second, text }) as const),
    ),
  ])
  return logEvidenceOf({ ...emptyTrace, events, faults: [{ label: 'kill', targets: [], startMs: 10_000 }] })
}

t.test("a pod's first new error after the fault comes with the causes in its stack trace", async (t) => {
  const stack = ['ERROR cannot start', 'a.WrapperException', '\tat a.b(A.java:1)', 'Caused by: a.B: no file']
  const usual = 'ERROR client 7 went away'
  t.match(
    evidenceOf({
      a: [
        [1, usual],
        [11, usual],
        [12, ...stack],
        [13, 'ERROR exiting'],
      ],
    }),
    [
      {
        firstError: { text: 'ERROR cannot start', causes: ['a.WrapperException', 'Caused by: a.B: no file'] },
        chosen: [{ text: 'ERROR exiting' }],
      },
    ],
  )
  t.same(evidenceOf({ a: [[1, 'request 1']], b: [[11, 'request 2']] }), [], "another pod's usual line")
})

t.test('among many new lines, the topic that only one pod has is chosen', async (t) => {
  const json = (msg: string) => JSON.stringify({ level: 'info', msg })
  const nouns = ['socket', 'cursor', 'ticket', 'thread', 'buffer', 'timer', 'lease', 'index']
  const noise = nouns.map((noun) => json(`peer ${noun} reset`))
  const topic = ['begins', 'found its point', 'undid writes', 'moved files', 'waits', 'syncs', 'ends'].map(
    (rest) => json(`rewind ${rest}`),
  )
  const [first] = evidenceOf({
    a: [
      [1, json('rewind id loaded')],
      [11, ...noise],
      [30, ...topic],
      [31, ...nouns.map(json)],
    ],
    b: [[11, ...noise]],
    c: [[11, ...noise]],
  })
  t.match(first, { novel: { length: 23 }, topic: 'rewind' })
  t.match(first?.chosen.map(({ text }) => text).join(), /INFO rewind/)
})

t.test('an error that follows the usual warning of a start is not taken for a part of it', async (t) => {
  const start = ['# WARNING overcommit is off', '* starting', '* loaded']
  const [evidence] = evidenceOf({
    a: [
      [1, ...start],
      [11, ...start, '# Error reading the log'],
    ],
  })
  t.equal(evidence?.firstError?.text, '# Error reading the log')
})
