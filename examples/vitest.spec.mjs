// npx vitest run vitest.spec.mjs
import { CustomObjectsApi, KubeConfig } from '@kubernetes/client-node'
import { startCluster } from 'skedia'
import { afterAll, expect, test } from 'vitest'

const cluster = await startCluster({ isolation: 'inproc', manifests: [new URL('manifests', import.meta.url)] })
afterAll(() => cluster.close())

const config = new KubeConfig()
config.loadFromString(cluster.kubeconfig)
const api = config.makeApiClient(CustomObjectsApi)
const boats = { group: 'example.com', version: 'v1', namespace: 'default', plural: 'boats' }

test('the manifests are applied', async () => {
  const { items } = await api.listNamespacedCustomObject(boats)
  expect(items).toMatchObject([{ metadata: { name: 'ida' } }])
})

test('a boat of length 0 is rejected', async () => {
  const body = { apiVersion: 'example.com/v1', kind: 'Boat', metadata: { name: 'raft' }, spec: { length: 0 } }
  await expect(api.createNamespacedCustomObject({ ...boats, body })).rejects.toMatchObject({ code: 422 })
})
