import t from 'tap'
import { sleep } from '../platform/clock.ts'
import { SimWorld } from '../platform/sim/index.ts'
import type { Fault } from './fault.ts'
import { Nemesis } from './nemesis.ts'
import { type InjectionTarget, UnsupportedFault } from './target.ts'

/** The target can only kill and pause, and takes `undoMs` to end a fault. m1 leads until the first fault. */
function setUp(undoMs = 0) {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'test', machine: world.machine('test') }).platform
  const events: string[] = []
  const stop = new AbortController()
  const target: InjectionTarget = {
    resolve: async (name) => (name === 'leader' ? [events.length === 0 ? 'm1' : 'm2'] : [name]),
    inject: async (fault) => {
      if (fault.kind !== 'kill' && fault.kind !== 'pause') throw new UnsupportedFault('the test', fault)
      events.push(`${world.nowMs} ${fault.kind} ${fault.target}`)
      return async () => {
        await sleep(clock, undoMs)
        events.push(`${world.nowMs} undo ${fault.target}`)
        return 'seen'
      }
    },
  }
  const settle = async <T>(work: Promise<T>) => (await Promise.all([work, world.run(60_000)]))[0]
  return { clock, events, stop, settle, nemesis: new Nemesis({ clock, target, signal: stop.signal }) }
}

const kill = (target: string, atMs: number, durationMs: number): Fault => ({
  kind: 'kill',
  target,
  atMs,
  durationMs,
})

t.test('an exact schedule resolves each role on time, and no fault outlasts its end', async (t) => {
  const { nemesis, events, settle } = setUp()
  await settle(
    nemesis.run([kill('leader', 10, 20), kill('leader', 50, 500), kill('m3', 200, 5)], { endMs: 100 }),
  )
  t.same(events, ['10 kill m1', '30 undo m1', '50 kill m2', '100 undo m2'])
  t.has(nemesis.injections, [{ targets: ['m1'], startMs: 10, endMs: 30, evidence: 'seen' }, { endMs: 100 }])
})

t.test('in a stretched schedule, faults overlap only if they are scheduled to', async (t) => {
  const { nemesis, events, settle, clock } = setUp(1000)
  const schedule = [kill('m1', 0, 10), kill('m2', 20, 50), kill('m3', 30, 50)]
  await settle(nemesis.run(schedule, { untilRecovered: () => sleep(clock, 100) }))
  t.same(events, [
    '100 kill m1',
    '1110 undo m1',
    '1210 kill m2',
    '1220 kill m3',
    '2260 undo m2',
    '2270 undo m3',
  ])
})

t.test('an abort ends the active faults, and skips the rest', async (t) => {
  const { nemesis, events, settle, clock, stop } = setUp()
  clock.setTimer(50, () => stop.abort())
  await settle(nemesis.run([kill('m1', 0, 500), kill('m2', 100, 500)], { endMs: 1000 }))
  t.same(events, ['0 kill m1', '50 undo m1'])
})

t.test(
  'a fault or trigger that the target cannot apply is an error, and leaves no other fault',
  async (t) => {
    const { nemesis, events, settle } = setUp()
    const faults = [
      { kind: 'pause', target: 'leader' },
      { kind: 'bit-flip', target: 'leader' },
    ] as const
    await t.rejects(
      settle(nemesis.during(faults, async () => t.fail('observed'))),
      /the test cannot apply the fault bit-flip to m1/,
    )
    t.same(events, ['0 pause m1', '0 undo m1'])
    const other = setUp()
    await t.rejects(
      other.settle(other.nemesis.run([{ ...kill('m1', 0, 1), when: 'voted' }], { endMs: 10 })),
      /without triggers/,
    )
  },
)
