import t from 'tap'
import { configMap } from './cluster.conformance.ts'
import { resources, startCluster } from '../../cli/exports/index.ts'

t.test('a simulated cluster works on without the machine of its leader', async (t) => {
  await using cluster = await startCluster({ isolation: 'sim', machines: 3 })
  const { faults } = cluster
  const namesOf = async (isMatch: (one: { state: string; isCut?: boolean }) => unknown) =>
    (await cluster.status()).filter(isMatch).map(({ name }) => name)
  const cases = {
    down: (machine: string) => faults.powerOff(machine),
    paused: (machine: string) => faults.pause(machine),
    cut: (machine: string) => faults.cut(machine),
    partition: (machine: string) => faults.partition([[machine], 'rest']),
  }
  for (const [name, inject] of Object.entries(cases)) {
    const leader = await cluster.leader()
    const own = ['m', 'a', 'c', 's', 'n'].map((prefix) => leader.replace('m', prefix))
    await inject(leader.replace('m', 'n'))
    t.same(
      await namesOf(({ state, isCut }) => state === name || isCut),
      name === 'partition' ? [] : own,
      name,
    )
    await cluster.leader({ not: leader })
    await cluster.waitFor('a write', () => cluster.apply(configMap(name)).then(() => true))
    await faults.heal()
    await cluster.waitFor(
      'two followers',
      async () => (await namesOf(({ state }) => state === 'follower')).length === 2,
    )
  }
  await faults.powerOff('node/n2')
  await faults.powerOff('n2')
  await faults.start('m2')
  t.same(
    await namesOf(({ state }) => state === 'down'),
    ['n2'],
    "a node's fault outlasts that of its machine",
  )
})

t.test('a node is NotReady only if the API is on the other side of its partition', async (t) => {
  await using cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 3 })
  await cluster.faults.partition([['n1'], ['n2', 'api']])
  await cluster.faults.partition([['n3'], 'rest'])
  await cluster.sleep(58_000)
  const { items } = await cluster.client.resource(resources.nodes).list()
  t.same(
    items.map(({ status }) => status?.conditions?.find(({ type }) => type === 'Ready')?.status),
    ['Unknown', 'True', 'True'],
  )
  await t.rejects(cluster.faults.partition([['m1'], ['n1']]), /groups that have links with each other/)
  await t.rejects(cluster.faults.cut('node/n7'), /the nodes are n1, n2, n3/)
})
