import * as fc from 'fast-check'
import * as fc4 from 'fast-check4'
import t from 'tap'
import { trusted } from '../api/meta/json.ts'
import { schedules } from './arbitraries.ts'
import type { Schedule } from './fault.ts'
import { checkProperty, draw } from './run-arbitrary.ts'

t.test('a seed draws what fast-check samples, so that pinned seeds keep their meaning', async (t) => {
  for (const seed of [0, 1, -7, 2 ** 31, 2 ** 40 + 3]) {
    const drawn = draw(fc.array(fc.nat()), seed, 20)
    t.same(drawn, await fc.sample(fc.array(fc.nat()), { seed, numRuns: 20, plugins: [fc.unbiased()] }))
    t.same(drawn, fc4.sample(fc4.array(fc4.nat()), { seed, numRuns: 20, unbiased: true }))
  }
})

t.test('the outcome of a property has its smallest counterexample', async (t) => {
  t.match(await checkProperty(fc.property(fc.nat(), (n) => n < 10)), { failed: true, counterexample: [10] })
  t.match(await checkProperty(fc.property(fc.nat(), (n) => n >= 0)), { failed: false, numRuns: 100 })
})

t.test('fast-check 4 generates and shrinks schedules, also inside its own arbitraries', async (t) => {
  const own = schedules({ kinds: ['kill', 'pause'], members: ['m1', 'm2', 'm3'], startMs: 0, endMs: 1000 })
  const arbitrary = trusted<fc4.Arbitrary<Schedule>>(own)
  const wrapped = [
    arbitrary,
    fc4.oneof(arbitrary, arbitrary),
    fc4.record({ inner: arbitrary }).map(({ inner }) => inner),
    fc4.array(arbitrary).map((lists) => lists.flat()),
    fc4.noBias(arbitrary).chain((schedule) => fc4.constant(schedule)),
    fc4.noBias(arbitrary.filter(() => true).map((one) => one)).chain((schedule) => fc4.constant(schedule)),
    fc4.nat().chain(() => arbitrary),
    arbitrary.chain((schedule) => fc4.constant(schedule)),
  ]
  const holds = (schedule: Schedule) => schedule.every(({ kind }) => kind !== 'kill')
  for (const one of wrapped) {
    const { counterexample } = fc4.check(fc4.property(one, holds), { seed: 1 })
    t.same(
      counterexample?.[0].map(({ kind }) => kind),
      ['kill'],
    )
  }
})
