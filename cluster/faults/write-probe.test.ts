import t from 'tap'
import { deferred } from '../../platform/deferred.ts'
import { SimWorld } from '../../platform/sim/index.ts'
import { WriteProbe } from './write-probe.ts'

t.test('the probe backs off while nothing is acknowledged, and resumes its rate afterwards', async (t) => {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'cli', machine: world.machine('cli') }).platform
  const recovery = deferred()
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
