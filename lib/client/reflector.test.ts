import t from 'tap'
import { configMaps } from '../api/core/config-map.ts'
import { TaskGroup } from '../platform/async/tasks.ts'
import { seededRandom } from '../platform/random.ts'
import { createInformers } from './informers.ts'
import { TestWorld } from './testing/world.ts'

function start(world: TestWorld, name: string) {
  const { process, client } = world.client(name)
  const tasks = new TaskGroup((error) => process.platform.fatal(error))
  const informers = createInformers(process.platform, client, tasks)
  const informer = informers.for(configMaps).orEmpty
  informers.start()
  return { informer, informers, tasks, process }
}

function put({ api }: TestWorld, name: string, value: number): void {
  api.set(configMaps, {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name, namespace: 'default' },
    data: { value: String(value) },
  })
}

const names = (
  objects: readonly { metadata: { name?: string | undefined; resourceVersion?: string | undefined } }[],
) => objects.map(({ metadata }) => `${metadata.name} ${metadata.resourceVersion}`).sort()

t.test('the cache stays in sync across watch timeouts', async (t) => {
  const world = await new TestWorld(1n).serve()
  put(world, 'a', 1)
  const { informer, informers } = start(world, 'k')
  await world.settle(informers.waitForSync())
  t.equal(informer.list().length, 1)
  for (let round = 0; round < 5; round += 1) {
    await world.run(40_000)
    put(world, `b${round}`, round)
  }
  await world.until(() => informer.list().length === 6, 'all objects')
})

t.test('the tenth interruption of a quiet watch costs no more than the first', async (t) => {
  const world = await new TestWorld(3n).serve(1)
  const { informer } = start(world, 'k')
  for (let round = 0; round < 10; round += 1) {
    await world.run(7000)
    world.network.resetBetween('k', 'a1')
  }
  put(world, 'a', 1)
  await world.run(500)
  t.equal(informer.list().length, 1)
})

t.test('a compaction causes a relist, and no deletion is missed', async (t) => {
  const world = await new TestWorld(2n).serve(1)
  put(world, 'a', 1)
  put(world, 'b', 1)
  const { informer } = start(world, 'k')
  await world.until(() => informer.list().length === 2, 'the first list')
  const deleted: string[] = []
  informer.onChange({ delete: ({ metadata }) => deleted.push(metadata.name) })
  world.network.links.cut('k', 'a1')
  world.network.links.cut('a1', 'k')
  await world.run(20_000)
  world.api.remove(configMaps, 'default', 'a')
  put(world, 'c', 1)
  world.api.compact()
  world.network.links.healAll()
  await world.until(() => informer.get('default', 'c') !== undefined, 'the new list')
  t.same(deleted, ['a'])
})

for (const seed of [11n, 12n, 13n, 14n, 15n, 16n]) {
  t.test(`the cache equals the server after cuts, resets and compactions, seed ${seed}`, async (t) => {
    const world = await new TestWorld(seed).serve()
    const random = seededRandom(seed)
    const { informer } = start(world, 'k')
    const versions = new Map<string, number>()
    const back: string[] = []
    informer.onChange({
      update: (_, { metadata }) => {
        const version = Number(metadata.resourceVersion)
        if (version < (versions.get(metadata.name) ?? 0)) back.push(metadata.name)
        versions.set(metadata.name, version)
      },
    })
    for (let step = 0; step < 60; step += 1) {
      const name = `o${random.int(8)}`
      if (random.int(4) === 0) world.api.remove(configMaps, 'default', name)
      else put(world, name, step)
      const server = `a${random.int(2) + 1}`
      const { links } = world.network
      if (random.int(6) === 0) links.cut('k', server)
      if (random.int(6) === 0) links.cut(server, 'k')
      if (random.int(6) === 0) links.healAll()
      if (random.int(8) === 0) world.network.resetBetween('k', server)
      if (random.int(15) === 0) world.api.compact()
      await world.run(random.int(4000))
    }
    world.network.links.healAll()
    await world.until(
      () => names(informer.list()).join() === names(world.api.all(configMaps)).join(),
      'the cache to be equal',
    )
    t.same(back, [], 'no object went back in time')
  })
}

t.test('informers drop managedFields from listed and watched objects', async (t) => {
  const world = await new TestWorld(1n).serve()
  const set = (name: string) =>
    world.api.set(configMaps, {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name, namespace: 'default', managedFields: [{ manager: 'kubectl' }] },
    })
  set('listed')
  const { informer, informers } = start(world, 'k')
  await world.settle(informers.waitForSync())
  set('watched')
  await world.until(() => informer.list().length === 2, 'both objects')
  t.same(
    informer.list().map(({ metadata }) => 'managedFields' in metadata),
    [false, false],
  )
})
