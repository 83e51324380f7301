import { deepStrictEqual } from 'node:assert'
import * as fc from 'fast-check'
import t from 'tap'
import { SimWorld } from '../../platform/sim/index.ts'
import { targetedSchedules } from '../arbitraries.ts'
import type { UntimedFault } from '../fault.ts'
import { ActiveFaults } from './active-faults.ts'
import { applyAction, describeActive, remedyTargetOf, remedyFor } from './commands.ts'
import { scheduledIn } from './injector.ts'
import { type WantedState, wantedState } from './wanted-state.ts'

const machines = [1, 2, 3].map((at) => ({
  name: `n${at}`,
  processes: ['m', 'a', 'n', 'p'].map((kind) => kind + at),
}))
const layout = { machines, processes: [...machines.flatMap(({ processes }) => processes), 'supervisor'] }
const schedules = targetedSchedules({
  targets: ['m1', 'n1', 'node/n2', 'pod/a', 'pvc/a'],
  kinds: [
    'kill',
    'pause',
    'isolate',
    'power-off',
    'power-cut',
    'partition',
    'drop',
    'delay',
    'full-disk',
    'bit-flip',
  ],
  timeMs: 1000,
  countMax: 6,
})

/** Each step of the driver takes effect, and then fails if it is the `broken` one. */
function setUp() {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'test', machine: world.machine('test') }).platform
  const healthy = wantedState(layout, [])
  const cluster = { apply: healthy, settle: healthy, broken: '', podUid: 'first' }
  const injected: string[] = []
  const step = (name: string) => async (wanted: WantedState) => {
    Object.assign(cluster, { [name]: wanted })
    if (cluster.broken === name) throw new Error(`${name} is broken`)
  }
  const faults = new ActiveFaults(clock, {
    layout: () => layout,
    identify: async () => cluster.podUid,
    isGone: (target) => target.kind === 'pod' && target.uid !== cluster.podUid,
    prepare: step('prepare'),
    apply: step('apply'),
    applyOnce: async (begun) => {
      injected.push(...begun.map(({ kind }) => kind))
      return new Map()
    },
    settle: step('settle'),
  })
  return { world, cluster, faults, healthy, injected, scheduled: scheduledIn(faults) }
}

t.test('a change that fails at any step is undone, and the advice ends every fault', async (t) => {
  const steps = fc.constantFrom('prepare', 'apply', 'settle')
  const property = fc.property(schedules, schedules, steps, async (first, second, broken) => {
    const { cluster, faults, healthy, scheduled } = setUp()
    await scheduled.begin([...first, { kind: 'pause', target: 'm3' }])
    const before = [faults.list(), cluster.apply, cluster.settle]
    cluster.broken = broken
    for (const change of [() => scheduled.begin(second), () => faults.end(() => true)]) {
      deepStrictEqual(await change().catch(String), `Error: ${broken} is broken`)
      deepStrictEqual([faults.list(), cluster.apply, cluster.settle], before)
    }
    cluster.broken = ''
    for (const fault of faults.list().toReversed())
      if (faults.list().includes(fault)) await applyAction(faults, remedyFor(fault), [remedyTargetOf(fault)])
    deepStrictEqual([faults.list(), cluster.apply, cluster.settle], [[], healthy, healthy])
  })
  await t.resolves(fc.assert(property))
})

t.test('a fault ends with its pod, and is reported as having ended then', async (t) => {
  const { world, cluster, faults, scheduled } = setUp()
  const isolation: UntimedFault = { kind: 'isolate', direction: 'both', target: 'pod/a' }
  await scheduled.begin([isolation, { kind: 'split', target: 'pod/a', with: [], from: ['rest'] }])
  cluster.podUid = 'second'
  await scheduled.begin([isolation])
  await world.run(500)
  t.match(await scheduled.end([1, 2]), [{ agoMs: 500 }, { agoMs: 500 }])
  t.same(Object.keys(faults.wanted().network.podLinks), ['second'])
})

t.test('a command ends the faults that are in its way, and names them', async (t) => {
  const { faults } = setUp()
  await applyAction(faults, 'kill', ['m1', 'a1'])
  await applyAction(faults, 'cut', ['n1'])
  await applyAction(faults, 'pause', ['n1'])
  const [started] = await applyAction(faults, 'start', ['m1'])
  t.same(started?.ended?.map(describeActive), ['m1 is down', 'n1 is frozen'])
  await t.rejects(applyAction(faults, 'pause', ['m2', 'node/n9']), /the nodes are n1, n2, n3/)
  t.same(faults.list().map(describeActive), ['a1 is down', 'n1 is cut off'])
})

t.test('a successor completes a power cut, once', async (t) => {
  const first = setUp()
  const successor = setUp()
  await applyAction(first.faults, 'power-cut', ['n1'])
  await successor.faults.sync(first.faults.list())
  await successor.faults.sync()
  t.same(successor.injected, ['power-cut'])
})

t.test('a successor adopts a partition with its number', async (t) => {
  const { faults } = setUp()
  const groups = [[{ kind: 'process', name: 'm1' }], [{ kind: 'rest', name: 'rest' }]]
  const handedOver = JSON.stringify([{ kind: 'partition', groups, id: 3, number: 2 }])
  await faults.sync(JSON.parse(handedOver))
  t.same(faults.list().map(describeActive), ['partition/2 separates m1 | rest'])
  t.equal(faults.wanted().cutLinks.length, 4)
  await applyAction(faults, 'heal', ['partition/2'])
  t.same(faults.list(), [])
})

t.test('overlapping delays add up, and losses are independent', async (t) => {
  const { faults, scheduled } = setUp()
  for (const target of ['n1', 'node/n1'])
    await scheduled.begin([
      { kind: 'drop', percent: 50, target },
      { kind: 'delay', delayMs: 10, target },
    ])
  t.same(faults.wanted().network.nodeLinks, { n1: { dropPercent: 75, delayMs: 20 } })
})
