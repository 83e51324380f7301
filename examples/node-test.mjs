// node --test node-test.mjs
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resources, startCluster } from 'skedia'

await test('a write survives its leader', async (t) => {
  const cluster = await startCluster({ members: 3, nodes: 2 })
  t.after(() => cluster.close())
  await cluster.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' }, data: { b: 'c' } })
  await cluster.faults.kill('leader')
  const { data } = await cluster.client.resource(resources.configMaps, 'default').get('a')
  assert.deepEqual(data, { b: 'c' })
})
