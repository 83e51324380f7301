import t from 'tap'
import { nodes } from '../lib/api/core/node.ts'
import { nextStep, ttlAnnotation } from './node-ttl.ts'
import { ClusterWorld } from './testing/cluster-world.ts'

t.test('the TTL has hysteresis, so one node more or less does not flip it', (t) => {
  t.same([nextStep(0, 100), nextStep(0, 101), nextStep(1, 95), nextStep(1, 89)], [0, 1, 1, 0])
  t.same([nextStep(0, 20_000), nextStep(5, 3)], [5, 0])
  t.end()
})

t.test('every node is annotated', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['ttl-controller'] })
  const isAnnotated = () =>
    world.api.all(nodes).every(({ metadata }) => metadata.annotations?.[ttlAnnotation] === '0')
  await world.until(isAnnotated, 'the annotation')
  t.pass()
})
