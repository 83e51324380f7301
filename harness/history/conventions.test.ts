import { mkdirSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { pick, type Random, seededRandom } from '../../lib/platform/random.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { checkAgainstModel } from '../checkers/check-model.ts'
import { type Generated, generateHistory, subjects } from '../checkers/generated-history.fixture.ts'
import { models } from '../checkers/models/catalog.ts'
import { parseHistory, readHistoryFile } from './history-file.ts'
import type { JepsenKeySource } from './jepsen-keys.ts'

/** The ways in which a program may write the same operation. A mixture chooses anew for each operation. */
const choices = {
  key: ['pair', 'field', 'flat'],
  /** Where a write has its value, and what else its completion says. */
  write: ['both', 'completion', 'nil', 'true'],
  read: ['nil', 'absent', 'completed'],
  timeout: ['info', 'never'],
  time: ['none', 'right', 'backwards'],
} as const
type Convention = { readonly [Name in keyof typeof choices]: (typeof choices)[Name][number] }
type Event = Readonly<Record<string, unknown>>

const conventionOf = (random: Random): Convention => ({
  key: pick(random, choices.key),
  write: pick(random, choices.write),
  read: pick(random, choices.read),
  timeout: pick(random, choices.timeout),
  time: pick(random, choices.time),
})

/** Calls come before returns at the same time, so that both forms have the same concurrency. */
function eventsOf(history: readonly Generated[], choose: () => Convention): Event[] {
  const timed = history.flatMap(({ key, input, output, callMs, returnMs }, process) => {
    const convention = choose()
    const { type: f, expected, value = null } = propertiesOf(input)
    const argument = f === 'cas' ? [expected, value] : value
    const event = (type: string, atMs: number, inner: unknown, isWrapped = true) => {
      const flat = inner === null && f !== 'read' ? [key] : [key, inner].flat()
      const isInValue = key !== undefined && convention.key !== 'field' && isWrapped
      const time = { none: undefined, right: atMs * 1e6, backwards: -atMs }[convention.time]
      const wrapped = convention.key === 'flat' ? flat : [key, inner ?? null]
      const fields = { process, type, f, time, key: convention.key === 'field' ? key : undefined }
      return { atMs, event: { ...fields, value: isInValue ? wrapped : inner } }
    }
    const asked = { nil: null, absent: undefined, completed: output ?? null }[convention.read]
    const isLate = f === 'write' && convention.write === 'completion' && returnMs !== undefined
    const invocation = event('invoke', callMs, f === 'read' ? asked : isLate ? -1 : argument)
    if (returnMs === undefined)
      return [invocation, ...(convention.timeout === 'info' ? [event('info', callMs + 0.5, argument)] : [])]
    const acknowledgement =
      f === 'write' ? { nil: null, true: true, both: 0, completion: 0 }[convention.write] : 0
    const completion =
      acknowledgement === 0
        ? event(output === false ? 'fail' : 'ok', returnMs + 0.5, f === 'read' ? output : argument)
        : event('ok', returnMs + 0.5, acknowledgement, false)
    return [invocation, completion]
  })
  return timed.sort((a, b) => a.atMs - b.atMs).map(({ event }) => event)
}

const edn = (value: unknown): string => (JSON.stringify(value) ?? 'nil').replaceAll('null', 'nil')
const ednMap = (event: Event): string => {
  const fields = Object.entries(event).filter(([, value]) => value !== undefined)
  return `{${fields.map(([name, value]) => `:${name} ${name === 'type' || name === 'f' ? `:${value}` : edn(value)}`).join(', ')}}`
}
const row = ({ process, type, f, value }: Event): string =>
  `${process}\t:${type}\t:${f}\t${edn(value)}${type === 'fail' ? '\tno leader: {\n  term: 4\n}' : ''}`
const layouts: Readonly<Record<string, (events: readonly Event[]) => string>> = {
  edn: (events) => events.map(ednMap).join('\n'),
  records: (events) =>
    `[${events.map((each, index) => `#jepsen.history.Op${ednMap({ index, ...each })}`).join('')}]`,
  jsonLines: (events) => events.map((each) => JSON.stringify(each)).join('\n'),
  json: (events) => JSON.stringify(events, undefined, 1),
  text: (events) => events.map(row).join('\n'),
  log: (events) =>
    events
      .map((each) => `2026-08-07 18:13:18,183{GMT}\tINFO\t[jepsen worker 2] jepsen.print: ${row(each)}`)
      .join('\n2026-08-07 18:13:18,183{GMT}\tWARN\t[main] jepsen.core: Something else\n'),
}

function resultOf(text: string, keys?: JepsenKeySource): string {
  try {
    const { operations, ambiguity } = parseHistory(Buffer.from(text), { keys })
    return ambiguity ? 'refused' : checkAgainstModel(operations, models.register()).result
  } catch (error) {
    if (error instanceof RangeError && /\bline \d/.test(error.message)) return 'refused'
    throw error
  }
}

t.test('a history in any convention, or in a mixture, has its own verdict or is refused', async (t) => {
  const random = seededRandom(1n)
  const counts = new Map<string, number>()
  for (let run = 0; run < runs(1500); run += 1) {
    const keys = pick(random, [[undefined], ['x'], ['x', 'y']])
    const history = keys.flatMap((key) => {
      const shape = { count: 2 + random.int(6), clients: 2, values: 3, timeouts: 0.2, durationMsMax: 5 }
      const valid = generateHistory(subjects['register with cas and delete'], random, shape)
      const wrong = { input: { type: 'read' }, output: random.int(3), callMs: 5, returnMs: 6 }
      return [...valid, ...(random.int(2) === 0 ? [wrong] : [])].map((each) => ({ ...each, key }))
    })
    // Jepsen records a comparison that did not succeed as a failure, which says nothing.
    const expected = checkAgainstModel(
      history.filter(({ output }) => output !== false),
      models.register(),
    ).result
    const isMixed = random.int(3) === 0
    const convention = conventionOf(random)
    const events = eventsOf(history, () => (isMixed ? conventionOf(random) : convention))
    const hasField = events.some(({ key }) => key !== undefined)
    // The columns have no place for the field `key`.
    const layout = pick(random, Object.entries(layouts).slice(0, hasField ? 4 : undefined))
    const text = layout[1](events)
    const found = resultOf(text)
    counts.set(found, (counts.get(found) ?? 0) + 1)
    if (found !== expected && found !== 'refused') return t.fail(`${found}, not ${expected}:\n${text}`)
    const flag = keys[0] === undefined ? 'none' : hasField ? 'field' : 'pairs'
    if (!isMixed && resultOf(text, flag) !== expected)
      return t.fail(`--keys ${flag} is not ${expected}:\n${text}`)
  }
  const share = (result: string): number => (counts.get(result) ?? 0) / runs(1500)
  return t.ok(
    share('held') > 0.2 && share('violated') > 0.2 && share('refused') > 0.05,
    JSON.stringify([...counts]),
  )
})

t.test('a history is found in a directory, behind a link, and in gzip, but not past the limit', async (t) => {
  const root = t.testdir()
  const files = createNodeFiles()
  mkdirSync(`${root}/store/run`, { recursive: true })
  t.throws(() => readHistoryFile(files, `${root}/store`), /has none of history\.edn/)
  symlinkSync('run', `${root}/store/latest`)
  const packed = gzipSync('0\t:invoke\t:write\t1\n')
  writeFileSync(`${root}/store/run/history.txt.gz`, packed)
  for (const path of ['store', 'store/latest', 'store/run/history.txt.gz'])
    t.match(readHistoryFile(files, `${root}/${path}`), [{ input: { type: 'write', value: 1 } }], path)
  writeFileSync(`${root}/cut.gz`, packed.subarray(0, -4))
  t.throws(() => readHistoryFile(files, `${root}/cut.gz`), /gzip data is damaged/)
  writeFileSync(`${root}/large`, '')
  truncateSync(`${root}/large`, 2 ** 30)
  symlinkSync('large', `${root}/link`)
  writeFileSync(`${root}/large.gz`, Buffer.concat(Array(1024).fill(gzipSync(Buffer.alloc(2 ** 20)))))
  for (const path of [`${root}/link`, `${root}/large.gz`, '/dev/zero'])
    t.throws(() => readHistoryFile(files, path), /larger than 256 MiB/, path)
})
