import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import type { ModelOperation } from '../history/model-operation.ts'
import { exactText } from '../history/values.ts'
import { checkAgainstModel } from './check-model.ts'
import { generateHistory, subjects } from './generated-history.fixture.ts'
import { models } from './models/catalog.ts'
import type { Model } from './models/model.ts'
import { findingsOfHistory } from './user-run.ts'

type Queued = ModelOperation<number | 'take', number | null>

const queue: Model<number[], Queued['input'], number | null> = {
  init: () => [],
  step: (items, input, output) =>
    input === 'take'
      ? [output === undefined || output === (items[0] ?? null), items.slice(1)]
      : [true, [...items, input]],
}
const check = (history: readonly Queued[], model = queue, limits = {}) =>
  findingsOfHistory(history, { model, ...limits })

const overtaking: readonly Queued[] = [
  { input: 1, output: null, callMs: 0, returnMs: 1 },
  { input: 2, output: null, callMs: 2, returnMs: 3 },
  { client: 'b', input: 'take', output: 2, callMs: 4, returnMs: 5 },
]

t.test(
  'a violation shows the longest valid order, its state and the operation that does not fit',
  async (t) => {
    t.match(
      check(overtaking).findings,
      /2 of 3.*\n {2}#0 1 → null.*\n {2}#1 2.*\n.*state \[ 1, 2 \]:\n {2}#2 b 'take' → 2 \(4 to 5 ms\)/,
    )
    t.equal(check(overtaking.map((each, id) => ({ ...each, key: id === 0 ? 'a' : 'b' }))).result, 'held')
  },
)

const crowdOf = (length: number, key = ''): Queued[] => [
  ...Array.from({ length }, (_, input) => ({ key, input, callMs: 0, returnMs: 1 })),
  { key, input: 'take', output: 99, callMs: 2, returnMs: 3 },
]

t.test('the search and a direct procedure are inconclusive at each limit, which they name', async (t) => {
  const long = generateHistory(subjects.register, seededRandom(1n), { count: 2000, clients: 5, timeouts: 0 })
  let ticks = 0
  for (const [name, limit] of Object.entries({ stepsMax: 10_000, timeoutMs: 5, memoryBytes: 100_000 })) {
    const limits = { [name]: limit, nowMs: () => ticks++ }
    t.match(check(crowdOf(30), queue, limits), { result: 'unknown', findings: name })
    t.match(checkAgainstModel(long, models.register(), limits), {
      result: 'unknown',
      inconclusiveReason: name,
    })
  }
})

t.test('a hard key does not hide the violation of an easy one', async (t) => {
  t.equal(check([...crowdOf(30, 'hard'), ...overtaking], queue, { stepsMax: 100_000 }).result, 'violated')
})

t.test('keys that do not fit into memory together are checked one after another', async (t) => {
  const history = 'abcdefgh'
    .split('')
    .flatMap((key) => crowdOf(6, key).map((each) => ({ ...each, output: 5 })))
  t.equal(check(history, queue, { memoryBytes: 1_000_000 }).result, 'held')
})

t.test('the search tells apart more than 32 concurrent operations', async (t) => {
  const model = {
    init: () => 0,
    step: (sum: number, add: number, output = sum) => [output === sum, sum + add] as const,
  }
  const adds = Array.from({ length: 70 }, (_, at) => ({ input: at < 35 ? 2 : -2, callMs: 0, returnMs: 9 }))
  const resultOf = (output: number) =>
    checkAgainstModel([...adds, { input: 0, output, callMs: 1, returnMs: 2 }], model).result
  t.same([70, -70, 1, 72].map(resultOf), ['held', 'held', 'violated', 'violated'])
})

t.test('a violation that the search finds is reduced to the operations that conflict', async (t) => {
  const { init, step } = models.register()
  const history = generateHistory(subjects.register, seededRandom(1n), {
    count: 100,
    clients: 3,
    values: 3,
    timeouts: 0,
  })
  history.push(
    { input: { type: 'write', value: 7 }, callMs: 1e6, returnMs: 2e6 },
    { input: { type: 'read' }, output: 1, callMs: 3e6, returnMs: 4e6 },
  )
  t.match(checkAgainstModel(history, { init, step }), { isConflict: true, ids: [100, 101] })
})

t.test('the order of a Set counts, unless the model has a stateKey', async (t) => {
  const model: Model<Set<number>, number | 'first', number> = {
    init: () => new Set(),
    step: (items, input, output) =>
      input === 'first' ? [output === [...items][0], items] : [true, new Set(items).add(input)],
  }
  const historyOf = (length: number, output: number) => [
    ...Array.from({ length }, (_, input) => ({ input, callMs: input >> 1, returnMs: input >> 1 })),
    { input: 'first', output, callMs: 99, returnMs: 99 },
  ]
  const limits = { stepsMax: 100_000 }
  t.equal(checkAgainstModel(historyOf(2, 1), model).result, 'held')
  t.match(checkAgainstModel(historyOf(40, -1), model, limits), {
    inconclusiveReason: /give the model stateKey/,
  })
  t.equal(
    checkAgainstModel(historyOf(40, -1), { ...model, stateKey: (items) => items }, limits).result,
    'violated',
  )
})

t.test("a wrong order from a model's own procedure is an error, not a verdict", async (t) => {
  const cases = [
    [[0, 1, 2], /refuses/],
    [[1, 0, 2], /real time/],
    [[1, 2], /lacks/],
    [[0, 0], /repeats/],
  ] as const
  for (const [ids, message] of cases)
    t.throws(
      () =>
        check(overtaking, {
          ...queue,
          decide: (all) => ({ order: ids.map((id) => all[id]).filter(isDefined) }),
        }),
      message,
    )
})

t.test('an invalid operation or model is an error that names the operation', async (t) => {
  for (const wrong of [
    null,
    { callMs: 0 },
    { input: 1 },
    { input: 1, callMs: 2, returnMs: 1 },
    { input: 1, output: 1, callMs: 0 },
    { input: 1, callMs: 0, retrunMs: 1 },
    { input: 1, callMs: 0, end_ms: 1 },
    { input: 'take', ouput: 1, callMs: 0, returnMs: 1 },
    { Key: 'a', input: 1, callMs: 0 },
  ])
    t.throws(() => check([...overtaking, trusted(wrong)]), /^operation 3 /)
  t.throws(
    () => check(overtaking, { ...queue, step: (items) => [items.push(1) > 0, items] }),
    /operation 0.*changing/,
  )
  t.throws(() => check(overtaking, { ...queue, step: () => trusted(true) }), /operation 0.*isLegal/)
})

t.test('states that JSON would confuse stay apart', async (t) => {
  const states = [
    {},
    new Map([[1, 2]]),
    new Map([[1, 3]]),
    new Set([1]),
    [1],
    [null],
    [undefined],
    [NaN],
    ['1'],
    [1n],
  ]
  t.equal(new Set(states.map(exactText)).size, states.length)
  t.throws(() => exactText({ at: new Date(0) }), /found a Date/)
})
