import t from 'tap'
import { sleep } from '../../platform/clock.ts'
import { SimWorld } from '../../platform/sim/index.ts'
import { waitForWrites, WriteProbe } from './write-probe.ts'

t.test('the probe backs off while nothing is acknowledged, and resumes its rate afterwards', async (t) => {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'cli', machine: world.machine('cli') }).platform
  const recovery = Promise.withResolvers<void>()
  const probe = new WriteProbe(clock, { inFlightMax: 16, backoffAfter: 4 }, () => recovery.promise)
  probe.start()
  await world.run(1_000)
  t.equal(probe.records().length, 9)
  await world.run(19_010)
  t.equal(probe.records().length, 16)
  recovery.resolve()
  await world.run(1_000)
  t.equal(probe.records().length, 16 + 50)
})

/** Waits with a timeout of 8 s for a healthy probe, and one that has a single write in flight. */
async function waitFor(tookMs: number, fails: (sequence: number) => boolean) {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'cli', machine: world.machine('cli') }).platform
  const limits = { inFlightMax: 1, backoffAfter: 4 }
  const probes = [
    new WriteProbe(clock, limits, async () => {}),
    new WriteProbe(clock, limits, async (sequence, signal) => {
      await sleep(clock, tookMs, signal)
      if (fails(sequence)) throw new Error('unavailable')
    }),
  ]
  for (const probe of probes) probe.start()
  const startMs = clock.monotonicMs()
  const outcome = waitForWrites(clock, probes, startMs, 8_000).then((isSteady) => {
    return { isSteady, seconds: Math.floor((clock.monotonicMs() - startMs) / 1000) }
  })
  await world.run(60_000)
  return outcome
}

t.test('slow writes become steady after the timeout, and failing ones end the wait', async (t) => {
  t.same(await waitFor(2_000, () => false), { isSteady: true, seconds: 30 })
  t.same(await waitFor(100, () => true), { isSteady: false, seconds: 8 }, 'all fail')
  t.same(await waitFor(100, (sequence) => sequence > 10), { isSteady: false, seconds: 9 }, 'they stop')
  t.same(await waitFor(100, (sequence) => sequence % 2 === 0), { isSteady: false, seconds: 40 }, 'half fail')
})
