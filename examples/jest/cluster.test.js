// npx jest
const { resources, startCluster } = require('skedia')

let cluster
beforeAll(async () => {
  cluster = await startCluster({ isolation: 'inproc' })
}, 60_000)
afterAll(() => cluster.close())

test('a watch reports a new ConfigMap', async () => {
  const maps = cluster.client.resource(resources.configMaps, 'default')
  const watch = await maps.watch({ fieldSelector: 'metadata.name=colours' })
  await maps.create({ metadata: { name: 'colours' }, data: { sky: 'blue' } })
  for await (const { type, object } of watch) {
    expect([type, object.data]).toEqual(['ADDED', { sky: 'blue' }])
    break
  }
  await expect(maps.get('absent')).rejects.toThrow('not found')
}, 60_000)
