import t from 'tap'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { TestApi } from '../../lib/client/testing/test-api.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { createConfigMapReader } from './config-map-reader.ts'

t.test('caches only the root CA, for less than a minute, and never a failure', async (t) => {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'n1', machine: world.machine('n1') }).platform
  const api = new TestApi(clock)
  const { signal } = new AbortController()
  const reader = createConfigMapReader(clock, api.client, signal)
  const read = (name: string) => reader('default', name, signal)
  const client = api.client.resource(configMaps, 'default')
  for (const name of ['kube-root-ca.crt', 'other']) {
    await t.rejects(read(name))
    await client.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } })
    await t.resolves(read(name))
  }
  api.isDown = true
  await t.rejects(read('other'))
  await t.resolves(read('kube-root-ca.crt'))
  await world.run(60_000)
  await t.rejects(read('kube-root-ca.crt'))
})
