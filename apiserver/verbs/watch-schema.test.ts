import t from 'tap'
import { testDefinition, widgetVersion } from '../custom-resources/definitions.fixture.ts'
import { readWatchEvents, ServerWorld } from '../server.fixture.ts'

const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const definition = `${definitions}/widgets.example.test`
const widgets = '/apis/example.test/v1/namespaces/default/widgets'

void t.test(
  'a watch ends rather than drop a new field, and sees the deletions of a deleted CRD',
  async (t) => {
    const world = await new ServerWorld(1n).start()
    await world.call('POST', definitions, testDefinition())
    await world.world.run(500)
    const { json } = await world.call('GET', widgets)
    const path = `${widgets}?watch=1&resourceVersion=${String(json['metadata']?.['resourceVersion'])}`
    const before = await world.open('GET', path)
    const versions = [widgetVersion({ name: 'v1' }, { shape: { type: 'string' } })]
    const headers = { 'content-type': 'application/merge-patch+json' }
    await world.call('PATCH', definition, { spec: { versions } }, { headers })
    await world.call('POST', widgets, { metadata: { name: 'a' }, spec: { size: 1, shape: 'round' } })
    t.same(await readWatchEvents(world, before, 1), [])
    const resumed = await world.open('GET', path)
    await world.call('DELETE', definition)
    t.match(await readWatchEvents(world, resumed, 2), [
      { type: 'ADDED', object: { spec: { shape: 'round' } } },
      { type: 'DELETED' },
    ])
    await world.close()
  },
)
