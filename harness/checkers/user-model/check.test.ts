import fc from 'fast-check'
import t from 'tap'
import { trusted } from '../../../api/meta/json.ts'
import { runs } from '../../../platform/testing/runs.ts'
import { checkAgainstModel } from './check.ts'
import { type Model, type ModelOperation, stateText } from './model.ts'

type Queued = ModelOperation<number | 'take', number | null>

const queue: Model<number[], Queued['input'], number | null> = {
  init: () => [],
  step: (items, input, output) =>
    input === 'take'
      ? [output === undefined || output === (items[0] ?? null), items.slice(1)]
      : [true, [...items, input]],
}
const check = (history: readonly Queued[], model = queue, limits = {}) =>
  checkAgainstModel(history, model, { nowMs: () => 0, ...limits })

/** The definition: tries every order of the completed operations with any of the others. */
function hasOrder(rest: readonly Queued[], items: number[]): boolean {
  if (rest.every(({ returnMs }) => returnMs === undefined)) return true
  return rest.some(({ input, output, callMs }, index) => {
    if (rest.some(({ returnMs = Infinity }) => returnMs < callMs)) return false
    const [isLegal, next] = queue.step(items, input, output)
    return isLegal && hasOrder(rest.toSpliced(index, 1), next)
  })
}

t.test('the verdict is that of trying every order', async (t) => {
  const operation = fc
    .tuple(
      fc.constantFrom<Queued['input']>(1, 2, 'take'),
      fc.constantFrom(1, 2, null),
      fc.nat(8),
      fc.option(fc.nat(4), { freq: 3 }),
    )
    .map(
      ([input, output, callMs, tookMs]): Queued =>
        tookMs === null ? { input, callMs } : { input, output, callMs, returnMs: callMs + tookMs },
    )
  const results = new Set<string>()
  const property = fc.property(fc.array(operation, { maxLength: 8 }), (history) => {
    const { result } = check(history)
    results.add(result)
    return (result !== 'violated') === hasOrder(history, [])
  })
  fc.assert(property, { numRuns: runs(3000) })
  t.equal(results.size, 3)
})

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

t.test('a search that runs out of time or memory is inconclusive', async (t) => {
  const crowd: Queued[] = Array.from({ length: 30 }, (_, input) => ({ input, callMs: 0, returnMs: 1 }))
  crowd.push({ input: 'take', output: 99, callMs: 2, returnMs: 3 })
  let nowMs = 0
  t.match(check(crowd, queue, { nowMs: () => (nowMs += 10) }), { result: 'unknown', findings: /timeoutMs/ })
  t.match(check(crowd, queue, { memoryBytes: 100_000 }), { result: 'unknown', findings: /memoryBytes/ })
})

t.test('an invalid operation or model is an error that names the operation', async (t) => {
  for (const wrong of [
    null,
    { callMs: 0 },
    { input: 1 },
    { input: 1, callMs: 2, returnMs: 1 },
    { input: 1, output: 1, callMs: 0 },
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
  t.equal(new Set(states.map(stateText)).size, states.length)
  t.throws(() => stateText({ at: new Date(0) }), /found a Date/)
})
