// node tap.mjs
import { resources, startCluster } from 'skedia'
import t from 'tap'

await t.test('a Deployment becomes available while a member is partitioned', async (t) => {
  const cluster = await startCluster({ isolation: 'sim', seed: 7 })
  t.teardown(() => cluster.close())
  const labels = { app: 'web' }
  const template = { metadata: { labels }, spec: { containers: [{ name: 'web', image: 'web:1' }] } }
  const spec = { replicas: 3, selector: { matchLabels: labels }, template }
  await cluster.apply({ apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'web' }, spec })
  await cluster.faults.partition([['leader'], 'rest'])
  await cluster.sleep(15_000) // virtual time
  const { status } = await cluster.client.resource(resources.deployments, 'default').get('web')
  t.equal(status.availableReplicas, 3)
})
