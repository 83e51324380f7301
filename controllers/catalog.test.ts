import t from 'tap'
import { controllers } from './catalog.ts'
import { ClusterWorld } from './testing/cluster-world.ts'
import { deploymentOf } from './testing/objects.ts'

// A wall-clock limit for the whole file, allowing for a busy machine.
t.setTimeout(240_000)

t.test('the catalog is sorted and has no duplicates', (t) => {
  const names = controllers.map(({ name }) => name)
  t.same(names, [...new Set(names)].sort())
  t.end()
})

for (const { name } of controllers) {
  t.test(`${name} runs on its own, stops writing once converged, and shuts down`, async (t) => {
    const world = await ClusterWorld.start(1n, { controllers: [name] })
    world.createDeployment(deploymentOf('web'))
    await world.until(() => world.managers[0]?.manager.status().running === true, 'the controller to run')
    await world.run(6000)
    world.api.writes.length = 0
    await world.run(16_000)
    t.same(
      world.api.writes.filter((write) => !write.endsWith(' leases')),
      [],
    )
    await world.settle(world.managers[0]?.manager.close() ?? Promise.resolve(), 5000)
    t.notOk(world.managers[0]?.manager.isLeading())
    t.same(world.violations, [])
  })
}
