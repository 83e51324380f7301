import t from 'tap'
import { MemoryStore } from '../memory-store.fixture.ts'
import { readWatchEvents, ServerWorld } from '../server.fixture.ts'
import { busyRevisions } from './warm-up.ts'

async function afterWrites(replicas: readonly string[], writes: number) {
  const store = new MemoryStore()
  const world = new ServerWorld(3n, store)
  for (const name of replicas) await world.start(name)
  await world.world.run(11_000)
  const revision = store.revision
  const watches = t.capture(store, 'watch', store.watch)
  await world.call('POST', '/api/v1/namespaces/default/podtemplates', {
    metadata: { name: 'early' },
    template: { spec: { containers: [{ name: 'c', image: 'i' }] } },
  })
  for (let i = 0; i < writes; i += 1) store.put('/other', `${i}`)
  await world.world.run(11_000)
  const watched = watches().map(({ args: [{ key }] }) => Buffer.from(key).toString())
  return { world, revision, watched }
}

t.test('in a busy cluster, every replica starts its caches before it needs them', async (t) => {
  const { world, revision, watched } = await afterWrites(['a1', 'a2'], busyRevisions)
  t.equal(watched.filter((prefix) => prefix === '/registry/podtemplates/').length, 2)
  t.notOk(watched.includes('/registry/events/'))
  const watch = await world.open('GET', `/api/v1/podtemplates?watch=true&resourceVersion=${revision}`)
  t.match(
    await readWatchEvents(world, watch, 1),
    [{ type: 'ADDED', object: { metadata: { name: 'early' } } }],
    'a watch resumes from before the start',
  )
  await world.close()
})

t.test('a single replica and a quiet cluster start only the caches that they use', async (t) => {
  for (const [replicas, writes] of [
    [['a1'], busyRevisions],
    [['a1', 'a2'], busyRevisions / 2],
  ] as const) {
    const { world, watched } = await afterWrites(replicas, writes)
    t.notOk(watched.includes('/registry/podtemplates/'), `${replicas} after ${writes} writes`)
    await world.close()
  }
})
