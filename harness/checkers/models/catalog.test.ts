import t from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import { pick, type Random, seededRandom } from '../../../lib/platform/random.ts'
import { runs } from '../../../lib/platform/testing/runs.ts'
import { checkAgainstModel } from '../check-model.ts'
import { Budget } from '../engine/budget.ts'
import { Search } from '../engine/search.ts'
import { type Generated, generateHistory, subjects, withStaleRead } from '../generated-history.fixture.ts'
import { ModelSpace } from '../model-space.ts'
import { models } from './catalog.ts'
import type { AnyModel } from './model.ts'

t.setTimeout(runs(120_000))

/** The definition: tries every order that has the `required` operations and any of the others. */
function hasOrder(
  model: AnyModel,
  rest: readonly Generated[],
  required: readonly Generated[],
  state = model.init(),
): boolean {
  if (required.length === 0) return true
  return rest.some((next) => {
    const isPassed = ({ returnMs = Infinity }: Generated): boolean => returnMs < next.callMs
    if (required.some(isPassed)) return false
    if (next.returnMs === undefined && ['read', 'get'].includes(Object(next.input).type)) return false
    const [isLegal, after] = model.step(state, next.input, next.output)
    const stays = (each: Generated): boolean => each !== next && !isPassed(each)
    return isLegal && hasOrder(model, rest.filter(stays), required.filter(stays), after)
  })
}

const completed = (history: readonly Generated[]) => history.filter(({ returnMs }) => returnMs !== undefined)
const modelOf = (subject: string): AnyModel => Reflect.get(models, subject.replace(/ .*/, ''))()

/** Drops, repeats, moves or negates an operation, or takes one from another history. */
function damage(history: readonly Generated[], other: readonly Generated[], random: Random): Generated[] {
  const [at, kind] = [random.int(history.length), random.int(6)]
  const one = kind < 2 ? pick(random, other) : defined(history[at], 'an operation')
  if (kind > 3 && typeof one.output === 'boolean') return history.with(at, { ...one, output: !one.output })
  const { callMs } = pick(random, history)
  const moved = { ...one, callMs, returnMs: one.returnMs === undefined ? undefined : callMs + random.int(3) }
  return kind === 2 ? history.toSpliced(at, 1) : history.toSpliced(at, kind === 3 ? 0 : 1, moved)
}

/** The approximations start only in a long search, so they are run here by themselves. */
function findsOrder(history: readonly Generated[], model: AnyModel, mode: Search['mode']): boolean {
  const operations = history
    .map(({ input, output, callMs, returnMs = Infinity }, id) => ({ id, input, output, callMs, returnMs }))
    .filter(({ input, returnMs }) => returnMs < Infinity || !model.isReadOnly?.(input, undefined))
  const budget = new Budget()
  const space = new ModelSpace({ model, operations }, budget)
  const search = new Search(space, space.candidates, budget, mode)
  while (!search.takeTurn());
  return search.stuck === undefined
}

/** @returns which part of the checker disagrees with the definition, if any does */
function disagreement(history: readonly Generated[], model: AnyModel, isValid: boolean): string | undefined {
  const { init, step, stateKey, isReadOnly } = model
  const variants = {
    'the whole model': model,
    'the simplified problem': { ...Object.getPrototypeOf(model), decide: undefined },
    'the search with hints': { init, step, stateKey, isReadOnly },
    'the plain search': { init, step },
  }
  for (const [name, variant] of Object.entries(variants)) {
    // Only `decide` finds a transaction that contradicts itself.
    if (name === 'the simplified problem' && Object(history[0]?.input).type === 'txn') continue
    const found = checkAgainstModel(history, variant)
    if (found.result !== (isValid ? 'held' : 'violated')) return `${name} gives ${found.result}`
    if (found.result !== 'violated' || !found.isConflict) continue
    const conflict = completed(history.filter((_, id) => found.ids.includes(id)))
    if (hasOrder(model, history, conflict)) return `${name} names ${found.ids}, which do not conflict`
  }
  const mode = isValid ? 'lenient' : 'strict'
  return findsOrder(history, model, mode) === isValid ? undefined : `the ${mode} search is wrong`
}

for (const [name, subject] of Object.entries(subjects)) {
  t.test(
    `every verdict and conflict is that of trying all orders: ${name}`,
    { timeout: runs(60_000) },
    async (t) => {
      const [model, random, count] = [modelOf(name), seededRandom(1n), runs(500)]
      let violated = 0
      for (let run = 0; run < count; run += 1) {
        const shape = {
          count: 4 + random.int(5),
          clients: 1 + random.int(4),
          values: pick(random, [0, 0, 0, 2, 4]),
          timeouts: pick(random, [0, 0.2, 0.4]),
          durationMsMax: pick(random, [1, 3, 10]),
        }
        let history = generateHistory(subject, random, shape)
        const damages = random.int(4)
        for (let left = damages; left > 0; left -= 1)
          history = damage(history, generateHistory(subject, random, shape), random)
        if (completed(history).length === 0) continue
        const isValid = hasOrder(model, history, completed(history))
        violated += Number(!isValid)
        const problem =
          isValid || damages > 0 ? disagreement(history, model, isValid) : 'step refuses the object'
        if (problem) return t.fail(`${problem}: ${JSON.stringify(history)}`)
      }
      return t.ok(violated > 0.1 * count && violated < 0.9 * count, `${violated} of ${count} are violated`)
    },
  )
}

t.test(
  'the procedures agree with the search on histories that are too long to enumerate',
  { timeout: runs(60_000) },
  async (t) => {
    const random = seededRandom(2n)
    for (let run = 0; run < runs(300); run += 1) {
      const [name, subject] = pick(random, Object.entries(subjects))
      const shape = {
        count: 24,
        clients: 3,
        values: pick(random, [0, 0, 12]),
        timeouts: 0.08,
        durationMsMax: 6,
      }
      const valid = generateHistory(subject, random, shape)
      const [history, model] = [damage(valid, valid, random), modelOf(name)]
      if ((checkAgainstModel(history, model).result === 'held') !== findsOrder(history, model, 'exact'))
        return t.fail(`${name}: ${JSON.stringify(history)}`)
    }
    return t.pass('no difference')
  },
)

for (const [name, count] of [
  ['register', 100_000],
  ['register with cas', 5_000],
  ['queue', 20_000],
] as const) {
  t.test(`${count} operations of 50 clients, a fifth timed out, are decided: ${name}`, async (t) => {
    const history = generateHistory(subjects[name], seededRandom(1n), { count, clients: 50, timeouts: 0.2 })
    t.equal(checkAgainstModel(history, modelOf(name)).result, 'held')
    const found = checkAgainstModel(withStaleRead(history), modelOf(name))
    t.ok(found.result === 'violated' && found.ids.includes(count) && found.ids.length <= 6)
  })
}

t.test("a register starts with its initial value, and only Knossos' ignores a read of nil", async (t) => {
  const resultsOf = (model: AnyModel) =>
    [null, 0, 1].map(
      (output) =>
        checkAgainstModel([{ input: { type: 'read' }, output, callMs: 0, returnMs: 1 }], model).result,
    )
  t.same(resultsOf(models.register()), ['held', 'violated', 'violated'])
  t.same(resultsOf(models.register(1)), ['violated', 'violated', 'held'])
  t.same(resultsOf(models.knossosRegister()), ['held', 'held', 'violated'])
})

t.test('an operation that a model would misread is refused', async (t) => {
  const cases = [
    ['register', { type: 'raed' }, 1],
    ['register', { type: 'read', value: 1 }, undefined],
    ['register', { type: 'write', key: 'a', value: 1 }, undefined],
    ['register', { type: 'write', value: 1 }, false],
    ['register', { type: 'cas', expected: 1, value: 2 }, 'ok'],
    ['multiRegister', { type: 'txn', value: [['w', 'a', 1]] }, [['w', 'a', 2]]],
    ['queue', { type: 'dequeue' }, undefined],
    ['set', { type: 'read' }, 3],
    ['counter', { type: 'add', value: 1 }, 5],
  ] as const
  for (const [name, input, output] of cases)
    t.throws(
      () => checkAgainstModel([{ input, output, callMs: 0, returnMs: 1 }], modelOf(name)),
      /^operation 0 /,
    )
})

t.test('a queue with repeated values and timeouts needs only a short search', async (t) => {
  const random = seededRandom(3n)
  const resultOf = (history: readonly Generated[]) =>
    checkAgainstModel(history, models.queue(), { stepsMax: 5_000_000 }).result
  const results = Array.from({ length: 50 }, () => {
    const valid = generateHistory(subjects.queue, random, {
      count: 40,
      clients: 3,
      values: 12,
      timeouts: 0.2,
      durationMsMax: 6,
    })
    return resultOf(damage(valid, valid, random))
  })
  t.same([...new Set(results)].sort(), ['held', 'violated'])
})

t.test('a variation of a built-in model is judged by its own init and step', async (t) => {
  const history = [1, 2].map((value) => ({ input: { type: 'enqueue', value }, callMs: 0, returnMs: 1 }))
  const queue = models.queue()
  const step: typeof queue.step = (items, input, output) => {
    const [isLegal, next] = queue.step(items, input, output)
    return [isLegal && next.length <= 1, next]
  }
  t.equal(checkAgainstModel(history, { ...queue, step }).result, 'violated')
  const dequeue = { input: { type: 'dequeue' }, output: 7, callMs: 0, returnMs: 1 }
  t.equal(checkAgainstModel([dequeue], { ...queue, init: () => [7] }).result, 'held')
})

t.test('a long queue with repeated values and timeouts is decided', async (t) => {
  const shape = { count: 1000, clients: 5, values: 5, timeouts: 0.1 }
  const history = generateHistory(subjects.queue, seededRandom(1n), shape)
  t.equal(checkAgainstModel(history, models.queue(), { stepsMax: 5_000_000 }).result, 'held')
})

t.test('a stale get after many concurrent appends is reduced to the put that it missed', async (t) => {
  const letters = 'abcdefghij'.split('')
  const history = [
    ...letters.map((value) => ({ input: { type: 'append', value }, callMs: 0, returnMs: 1 })),
    { input: { type: 'put', value: 'x' }, callMs: 2, returnMs: 3 },
    { input: { type: 'get' }, output: letters.join(''), callMs: 4, returnMs: 5 },
  ]
  t.match(checkAgainstModel(history, models.keyValue()), { isConflict: true, ids: [10, 11] })
})

t.test('a lock that is acquired too often is explained by the counts', async (t) => {
  const history = ['acquire', 'release', 'acquire', 'release', 'acquire', 'acquire'].map((type, callMs) => ({
    input: { type },
    callMs,
    returnMs: callMs === 3 ? undefined : callMs,
  }))
  t.match(checkAgainstModel(history, models.mutex()), { ids: [2, 4, 5], message: /3 times, with at most 1 / })
})
