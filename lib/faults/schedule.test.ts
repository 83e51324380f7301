import * as fc from 'fast-check'
import t from 'tap'
import { schedules, targetedSchedules } from './arbitraries.ts'
import { describeFault, type FaultEffect, type Schedule } from './fault.ts'
import { linksOf } from './links.ts'
import { checkProperty } from './run-arbitrary.ts'

const members = ['m1', 'm2', 'm3', 'm4', 'm5']
const arbitrary = schedules({
  kinds: ['kill', 'pause', 'isolate', 'delay'],
  members,
  startMs: 100,
  endMs: 5000,
  countMax: 30,
})

t.test('timed faults stay within their window, and schedules differ in their mix', async (t) => {
  const samples = await fc.sample(arbitrary, { seed: 1, numRuns: 100 })
  t.same(
    samples.flat().filter(({ atMs, durationMs }) => atMs < 100 || atMs + durationMs > 5000),
    [],
  )
  t.ok(samples.some((faults) => faults.length > 15 && faults.every(({ kind }) => kind !== 'kill')))
})

t.test('a failing schedule shrinks to the faults that matter', async (t) => {
  const holds = (faults: Schedule) =>
    !['kill', 'pause'].every((wanted) => faults.some(({ kind }) => kind === wanted))
  const { counterexample } = await checkProperty(fc.property(arbitrary, holds), { seed: 1 })
  t.same(counterexample?.[0].map(({ kind }) => kind).sort(), ['kill', 'pause'])
})

t.test('crashes often hit one, most and all of the targets at one instant', async (t) => {
  const crashes = targetedSchedules({
    targets: ['n1', 'n2', 'n3'],
    kinds: ['power-off'],
    timeMs: 30_000,
    countMax: 4,
  })
  const samples = await fc.sample(crashes, { seed: 1, numRuns: 200 })
  for (const size of [1, 2, 3]) {
    const hasSize = (faults: Schedule) =>
      faults.some(({ atMs }) => faults.filter((one) => one.atMs === atMs).length === size)
    t.ok(samples.filter(hasSize).length > 60, `${size} at once`)
  }
  t.ok(samples.every(({ length }) => length <= 4))
})

t.test('a schedule for a running cluster never shrinks to no faults', async (t) => {
  const targeted = targetedSchedules({ targets: ['n1', 'n2'], timeMs: 1000, countMax: 4 })
  const { counterexample } = await checkProperty(
    fc.property(targeted, (_faults) => false),
    { seed: 1 },
  )
  t.equal(counterexample?.[0].length, 1)
})

t.test('without crashes, a seed gives the schedules that it gave in 0.7.0', async (t) => {
  const kinds = ['pause', 'isolate', 'partition'] as const
  const targeted = targetedSchedules({
    targets: ['n1', 'n2', 'n3', 'n4', 'n5'],
    kinds,
    timeMs: 1000,
    countMax: 2,
  })
  const describe = (faults: Schedule) =>
    faults.map(({ kind, target, atMs }) => `${kind} ${target} ${atMs}`).join(', ')
  t.same((await fc.sample(targeted, { seed: 233, numRuns: 4 })).map(describe), [
    'isolate n1 168, split n3 900',
    'isolate n5 42, split n3 657',
    'pause n5 42, split n1 657',
    'pause n1 45, isolate n3 98',
  ])
})

t.test('each partition topology cuts the expected links', (t) => {
  const unreachable = (fault: FaultEffect) => {
    const links = linksOf({ ...fault, target: 'm2' }, { members, hosts: members })
    return members.map((member) =>
      links
        .filter(([from]) => from === member)
        .map(([, to]) => to)
        .sort()
        .join(''),
    )
  }
  t.same(unreachable({ kind: 'isolate', direction: 'inbound' }), ['m2', '', 'm2', 'm2', 'm2'])
  t.same(unreachable({ kind: 'partition', size: 2 }), ['m2m3', 'm1m4m5', 'm1m4m5', 'm2m3', 'm2m3'])
  t.same(unreachable({ kind: 'bridge' }), ['m3m4', '', 'm1m5', 'm1m5', 'm3m4'])
  t.same(unreachable({ kind: 'ring' }), ['m3m4', 'm4m5', 'm1m5', 'm1m2', 'm2m3'])
  t.end()
})

t.test('a triggered fault reads as a sentence', (t) => {
  t.equal(
    describeFault({
      kind: 'delay',
      delayMs: 40,
      target: 'trigger',
      when: 'voted',
      atMs: 1500,
      durationMs: 30,
    }),
    'from 1.500 s, when a member has granted its vote: delay it (delayMs 40) for 30 ms',
  )
  t.end()
})

t.test('a generated cut names two different processes', async (t) => {
  const cuts = schedules({ kinds: ['cut', 'clog'], members, apiservers: ['a1'], startMs: 0, endMs: 1000 })
  const faults = (await fc.sample(cuts, { seed: 1, numRuns: 200 })).flat()
  t.same(
    faults.filter((fault) => !('to' in fault) || fault.to === fault.target),
    [],
  )
})
