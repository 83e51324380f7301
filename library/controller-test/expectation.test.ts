import t from 'tap'
import type { ApiObject } from '../../client/index.ts'
import { Expectation } from './expectation.ts'
import { Normalizer } from './snapshot.ts'

const thing = (name: string, fields = {}, generateName?: string): ApiObject => ({
  apiVersion: 'example.com/v1',
  kind: 'Thing',
  metadata: { name, generateName },
  ...fields,
})
const state = (...objects: ApiObject[]) => new Normalizer(['Thing:status.tries']).snapshot(objects, [])

t.test('a value that varies is not compared, but it must be present', async (t) => {
  const withData = (data: object) => state(thing('a', { data }))
  const expectation = new Expectation([withData({ key: 1, user: 'u' }), withData({ key: 2, user: 'u' })])
  t.same(expectation.varyingFields(), ['Thing a data.key'])
  t.same(expectation.compare(withData({ key: 3, user: 'u' })), [])
  t.same(expectation.compare(withData({ user: 'v' }))[0]?.details, [
    '- data.key: 1',
    '- data.user: "u"',
    '+ data.user: "v"',
  ])
})

t.test(
  'times, the order of conditions, random map keys and ignored fields are not differences',
  async (t) => {
    const withStatus = (key: string, types: string[], tries: number) =>
      state(
        thing('a', {
          status: {
            tries,
            at: `2026-01-01T00:00:0${tries}Z`,
            byPod: { [key]: { up: true } },
            conditions: types.map((type) => ({ type })),
          },
        }),
      )
    const expectation = new Expectation([withStatus('x', ['A', 'B'], 1), withStatus('y', ['A', 'B'], 1)])
    t.same(expectation.compare(withStatus('z', ['B', 'A'], 2)), [])
    t.match(expectation.compare(withStatus('z', ['A'], 1)), [{ type: 'different' }])
  },
)

t.test('objects with generated or random names are counted', async (t) => {
  for (const generateName of ['a-', undefined]) {
    const things = (...ids: number[]) => state(...ids.map((id) => thing(`a-0000${id}`, {}, generateName)))
    const expectation = new Expectation([things(1), things(2)])
    t.same(expectation.compare(things(3)), [])
    t.match(expectation.compare(things(3, 4)), [{ type: 'duplicated' }])
    t.match(expectation.compare(things()), [{ type: 'missing' }])
    t.equal(new Expectation([things(1), things(2, 3)]).varyingCounts().length, 1)
  }
})

t.test('an extra object has leaked, and a replaced one was wrongly deleted', async (t) => {
  const problems = new Expectation([state(thing('a'))]).compare({
    ...state(thing('a'), thing('b')),
    deleted: ['Thing a'],
  })
  t.match(problems, [
    { type: 'wrongly deleted', subject: 'Thing a' },
    { type: 'leaked', subject: 'Thing b' },
  ])
})

t.test('the ServiceAccount of a built-in controller is not a leak', async (t) => {
  const metadata = { name: 'generic-garbage-collector', namespace: 'kube-system' }
  t.same(
    new Expectation([state()]).compare(state({ apiVersion: 'v1', kind: 'ServiceAccount', metadata })),
    [],
  )
})

t.test('conditions in which a type repeats are a log, whose entries are not compared', async (t) => {
  const withLog = (phase: string, ...types: string[]) =>
    state(thing('a', { status: { phase, conditions: types.map((type) => ({ type, status: 'True' })) } }))
  const clean = withLog('ready', 'starting', 'ready')
  const expectation = new Expectation([clean, clean])
  t.same(expectation.compare(withLog('ready', 'starting', 'error', 'starting', 'ready')), [])
  t.match(expectation.compare(withLog('error', 'error', 'starting', 'error')), [{ type: 'different' }])
  t.match(expectation.compare(withLog('ready', 'starting', 'error', 'ready')), [{ type: 'different' }])
})
