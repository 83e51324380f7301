import t from 'tap'
import { diskFamilies, faultFamilies as families, kindsOf } from './families.ts'
import { fitted, planFaults, timeMsMin } from './plan.ts'
import { sequences } from './sequences.ts'

const members = ['m1', 'm2', 'm3']

t.test('in the shortest conclusive run, each fault family hits the leader without overlap', async (t) => {
  const { firstRound: schedule } = planFaults({ families, members, timeMs: timeMsMin(families), seed: 1 })
  t.same(
    schedule.map(({ kind, target }) => [kind, target]),
    families.map((family) => [kindsOf[family][0], 'leader']),
  )
  t.ok(
    schedule.every(
      ({ atMs, durationMs }, index) => atMs + durationMs < (schedule[index + 1]?.atMs ?? timeMsMin(families)),
    ),
  )
})

t.test('the seed determines the schedule, and a long one includes every possible fault', async (t) => {
  const plan = (seed: number) => planFaults({ families: ['partition'], members, timeMs: 120_000, seed })
  t.same(plan(1), plan(1))
  t.notSame(plan(1), plan(2))
  t.same([...new Set(plan(1).rest.map(({ kind }) => kind))].sort(), ['bridge', 'cut', 'isolate', 'partition'])
  t.same(planFaults({ families: [], members, timeMs: 30_000, seed: 1 }), {
    firstRound: [],
    sequences: [],
    rest: [],
    omitted: [],
  })
})

t.test(
  'a default check has every sequence and random faults, and no check has other faults than it names',
  async (t) => {
    const defaults = {
      families: families.filter((one) => !diskFamilies.includes(one)),
      members,
      timeMs: 30_000,
      seed: 1,
    }
    t.same(
      planFaults(defaults).sequences,
      sequences.filter(({ needs }) => !needs.includes('power-cut')),
    )
    t.equal(planFaults(defaults).rest.length, 5)
    t.same(
      planFaults(defaults).firstRound.map(({ kind }) => kind),
      ['pause', 'clock-jump', 'slow-disk'],
      'the first round does not repeat the sequences',
    )
    t.same(planFaults({ ...defaults, families: ['kill'] }).sequences, [])
    t.same(planFaults({ ...defaults, members: ['m1', 'm2'] }).sequences, [])
  },
)

t.test("with any seed, the leader's clock first jumps beyond the end of its leases", async (t) => {
  for (let seed = 1; seed <= 10; seed += 1)
    t.match(planFaults({ families: ['clock'], members, timeMs: 30_000, seed }).firstRound, [
      { kind: 'clock-jump', offsetMs: 3_600_000 },
    ])
})

t.test('random faults end within the time that is left, and two are played even without any', async (t) => {
  const { rest } = planFaults({ families: ['kill', 'pause'], members, timeMs: 30_000, seed: 1 })
  for (const leftMs of [1_600, 2_500, 3_300, 6_000, 12_000]) {
    const faults = fitted(rest, leftMs)
    t.ok(faults.length >= 2 && faults.every(({ atMs, durationMs }) => atMs + durationMs <= leftMs))
  }
  t.match(fitted(rest, -20_000), { length: 2, 1: { atMs: 700, durationMs: 700 } })
  t.same(fitted(rest, 60_000), rest)
})
