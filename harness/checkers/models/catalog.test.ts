import t from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import { propertiesOf } from '../../../lib/platform/narrowing.ts'
import { pick, type Random, seededRandom } from '../../../lib/platform/random.ts'
import { runs } from '../../../lib/platform/testing/runs.ts'
import { checkAgainstModel, isFromCatalog } from '../check-model.ts'
import { Budget } from '../engine/budget.ts'
import { LinearizationSearch } from '../engine/search.ts'
import { type Generated, generateHistory, subjects, withStaleRead } from '../generated-history.fixture.ts'
import { ModelSpace } from '../model-space.ts'
import { findLocalConflict } from '../windows.ts'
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
    if (next.returnMs === undefined && ['read', 'get'].includes(String(propertiesOf(next.input).type)))
      return false
    const [isLegal, after] = model.step(state, next.input, next.output)
    const stays = (each: Generated): boolean => each !== next && !isPassed(each)
    return isLegal && hasOrder(model, rest.filter(stays), required.filter(stays), after)
  })
}

const completed = (history: readonly Generated[]) => history.filter(({ returnMs }) => returnMs !== undefined)
const modelOf = (subject: string): AnyModel => Reflect.get(models, subject.replace(/ .*/, ''))()

/** Drops, repeats, moves or negates an operation, or takes one from another history. */
function damage(history: readonly Generated[], other: readonly Generated[], random: Random): Generated[] {
  const at = random.int(history.length)
  const kind = random.int(6)
  const one = kind < 2 ? pick(random, other) : defined(history[at], 'an operation')
  if (kind > 3 && typeof one.output === 'boolean') return history.with(at, { ...one, output: !one.output })
  const { callMs } = pick(random, history)
  const moved = { ...one, callMs, returnMs: one.returnMs === undefined ? undefined : callMs + random.int(3) }
  return kind === 2 ? history.toSpliced(at, 1) : history.toSpliced(at, kind === 3 ? 0 : 1, moved)
}

const exchangesOf = (history: readonly Generated[], model: AnyModel) =>
  history
    .map(({ input, output, callMs, returnMs = Infinity }, id) => ({ id, input, output, callMs, returnMs }))
    .filter(({ input, returnMs }) => returnMs < Infinity || !model.isReadOnly?.(input, undefined))

/** The windows start only in a long search, so they are run here by themselves. */
function localConflictOf(history: readonly Generated[], model: AnyModel, sizes: readonly number[]) {
  if (!isFromCatalog(model) || !model.stateAfter) return undefined
  const budget = new Budget()
  const found = budget.attempt(findLocalConflict(model, exchangesOf(history, model), budget, sizes), Infinity)
  return found && history.filter((_, id) => found.conflict.some((each) => each.id === id))
}

/** The same goes for the approximations. */
function findsOrder(
  history: readonly Generated[],
  model: AnyModel,
  mode: LinearizationSearch['mode'],
): boolean {
  const operations = exchangesOf(history, model)
  const budget = new Budget()
  const space = new ModelSpace({ model, operations }, budget)
  const search = new LinearizationSearch(space, space.candidates, budget, mode)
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
    if (name === 'the simplified problem' && propertiesOf(history[0]?.input).type === 'txn') continue
    const found = checkAgainstModel(history, variant)
    if (found.result !== (isValid ? 'held' : 'violated')) return `${name} gives ${found.result}`
    if (found.result !== 'violated') continue
    const ordered = found.withOrder()
    // Nine concurrent operations can have more orders than the short search of `withOrder` tries.
    if (!ordered.linearization && history.length < 9) return `${name} shows no order`
    if (ordered.linearization && ordered.linearization.stuck !== ordered.ids.at(-1))
      return `${name} blames two operations`
    for (const { ids, isConflict } of [found, ordered]) {
      const conflict = completed(history.filter((_, id) => ids.includes(id)))
      if (isConflict && hasOrder(model, history, conflict))
        return `${name} names ${ids}, which do not conflict`
    }
  }
  const local = localConflictOf(history, model, [2, 4])
  if (local && hasOrder(model, history, local)) return 'a window names operations that do not conflict'
  const mode = isValid ? 'lenient' : 'strict'
  return findsOrder(history, model, mode) === isValid ? undefined : `the ${mode} search is wrong`
}

for (const [name, subject] of Object.entries(subjects)) {
  t.test(
    `every verdict and conflict is that of trying all orders: ${name}`,
    { timeout: runs(60_000) },
    async (t) => {
      const model = modelOf(name)
      const random = seededRandom(1n)
      const count = runs(500)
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
    let refutedLocally = 0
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
      const history = damage(valid, valid, random)
      const model = modelOf(name)
      const isValid = findsOrder(history, model, 'exact')
      const isRefutedLocally = localConflictOf(history, model, [4, 8]) !== undefined
      refutedLocally += Number(isRefutedLocally)
      if ((checkAgainstModel(history, model).result === 'held') !== isValid || (isValid && isRefutedLocally))
        return t.fail(`${name}: ${JSON.stringify(history)}`)
    }
    return t.ok(refutedLocally > 20, `windows refuted ${refutedLocally}`)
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
  t.same(resultsOf(models.casRegister()), ['held', 'violated', 'violated'])
})

t.test('a counter reads as null until something is added', async (t) => {
  const resultOf = (callMs: number) =>
    checkAgainstModel(
      [
        { input: { type: 'add', value: 3 }, callMs: 2, returnMs: 3 },
        { input: { type: 'read' }, output: null, callMs, returnMs: callMs + 1 },
      ],
      models.counter(),
    ).result
  t.same([0, 4].map(resultOf), ['held', 'violated'])
})

t.test('a plain contradiction after a long history with timeouts is found and named', async (t) => {
  const cases = [
    [
      'register with cas',
      { count: 600, clients: 25, values: 5, timeouts: 0.2 },
      [
        { input: { type: 'write', value: 7 }, callMs: 0 },
        { input: { type: 'cas', expected: 7, value: 8 }, output: true, callMs: 2 },
        { input: { type: 'cas', expected: 7, value: 9 }, output: true, callMs: 2 },
        { input: { type: 'write', value: 7 }, callMs: 4 },
      ],
      [601, 602],
    ],
    [
      'counter',
      { count: 600, clients: 25, timeouts: 0.2 },
      [
        { input: { type: 'read' }, output: 290, callMs: 0 },
        { input: { type: 'add', value: 40 }, callMs: 2 },
        { input: { type: 'read' }, output: 290, callMs: 4 },
      ],
      [602],
    ],
  ] as const
  for (const [name, shape, ending, blamed] of cases) {
    const history = [
      ...generateHistory(subjects[name], seededRandom(1n), shape),
      ...ending.map((each) => ({ ...each, callMs: 1e6 + each.callMs, returnMs: 1e6 + each.callMs + 1 })),
    ]
    const found = checkAgainstModel(history, modelOf(name), { stepsMax: 5_000_000 })
    t.same(found.result === 'violated' && found.isConflict && found.ids.slice(-blamed.length), blamed, name)
  }
})

t.test('a cycle of transactions is explained by its dependencies', async (t) => {
  const skew = [1, 2].map((key) => {
    const value = [
      ['r', key, null],
      ['append', 3 - key, 9],
    ]
    return { input: { type: 'txn', value }, output: value, callMs: 0, returnMs: 1, index: 10 * key }
  })
  t.match(checkAgainstModel(skew, models.listAppend()), {
    message: /cycle: index 10 missed the append to 1 of index 20, which missed the append to 2 of index 10$/,
  })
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
