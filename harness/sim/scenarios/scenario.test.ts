import t from 'tap'
import { sleep } from '../../../lib/platform/clock.ts'
import type { Fault } from '../../../lib/faults/fault.ts'
import { Overrides } from '../faults/overrides.ts'
import { parseScenario, runScenario, generateScenario } from '../index.ts'
import { storeLayer } from '../layers/store/layer.ts'
import { shrinkScenario } from '../search/shrink.ts'

t.setTimeout(240_000)

const idle = (members: number, ...schedule: readonly Fault[]) =>
  generateScenario('store', 1n, { members, clients: 0, schedule })

t.test('a scenario round-trips through JSON, and an invalid field is named', (t) => {
  for (let seed = 0n; seed < 30n; seed += 1n) {
    const scenario = generateScenario(seed < 5n ? 'plane' : 'store', seed)
    t.equal(JSON.stringify(parseScenario(JSON.parse(JSON.stringify(scenario)))), JSON.stringify(scenario))
  }
  const schedule = [{ kind: 'drop', target: 'm1', atMs: 0, durationMs: 1 }]
  t.throws(() => parseScenario({ ...idle(3), schedule }), /schedule\[0\]\.percent must be a whole number/)
  t.throws(() => parseScenario(idle(8)), /members must be a whole number from 1 to 7, found 8/)
  t.throws(() => parseScenario(null), /scenario must be an object/)
  t.end()
})

t.test('only the store has an ending, but a saved scenario of the plane may still name one', (t) => {
  const plane = generateScenario('plane', 1n)
  t.notOk('ending' in plane.settings)
  t.ok(parseScenario({ ...plane, settings: { ...plane.settings, ending: 'dead leader' } }))
  t.throws(() => parseScenario({ ...plane, scope: 'store' }), /settings.ending must be/)
  t.end()
})

t.test('removing a fault leaves an overlapping one active', (t) => {
  const overrides = new Overrides()
  const link = { delayMs: 1 }
  const first = overrides.set(link, 'delayMs', 2)
  const second = overrides.set(link, 'delayMs', 3)
  first()
  t.equal(link.delayMs, 3)
  second()
  t.equal(link.delayMs, 1)
  t.end()
})

t.test('a triggered fault immediately hits the process that fired it', async (t) => {
  const scenario = idle(3, {
    kind: 'kill',
    target: 'trigger',
    when: 'became-leader',
    atMs: 0,
    durationMs: 50,
  })
  const { run } = await runScenario(scenario, { untilMs: 300 })
  const elected = run.samples.find(({ role }) => role === 'leader')
  t.same(
    run.strikes.map(({ targets, startMs }) => [targets, startMs]),
    [[[elected?.member], elected?.atMs]],
  )
})

t.test('a failing run shrinks to the fault that causes it, and repeats exactly', async (t) => {
  const run: typeof runScenario = (scenario, options) =>
    runScenario(scenario, {
      ...options,
      task: async ({ store, clock }) => {
        await sleep(clock, 200)
        await store.range({ key: Uint8Array.of(1) }, { timeoutMs: 20 })
      },
    })
  const pause: Fault = { kind: 'pause', target: 'm1', atMs: 180, durationMs: 100 }
  const smallest = await shrinkScenario(
    { ...storeLayer, run },
    await run(idle(1, { ...pause, atMs: 20 }, pause, { ...pause, atMs: 900 })),
  )
  t.same(smallest.run.scenario.schedule, [pause])
  const late = await shrinkScenario(
    { ...storeLayer, run },
    await run(idle(1, { ...pause, atMs: 20 }, pause)),
    {},
    () => false,
  )
  t.match(late.run, { verdict: { result: 'violated' }, scenario: { schedule: { length: 2 } } }, 'out of time')
  t.equal((await run(smallest.run.scenario)).traceHash, smallest.traceHash)
})
