/** The contract of `snapshot`, `reset` and `from`, which every isolation must pass. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { Test } from 'tap'
import { configMap } from './cluster.conformance.ts'
import { type Cluster, type ClusterOptions, resources, startCluster } from '../../cli/exports/index.ts'

const labels = { app: 'web' }
const deployment = (replicas: number, namespace = 'default') => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web', namespace },
  spec: {
    replicas,
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { containers: [{ name: 'web', image: 'skedia.local/web:1' }] } },
  },
})
const boat = '/apis/example.com/v1/namespaces/default/boats/ida'

function readyPods({ client, waitFor }: Cluster, count: number): Promise<readonly unknown[]> {
  return waitFor(`${count} ready pods`, async () => {
    const { items } = await client.resource(resources.pods).list({ labelSelector: 'app=web' })
    const isReady = items.every(({ status }) => status?.containerStatuses?.[0]?.ready)
    return isReady && items.length === count && items.map(({ metadata }) => metadata.name)
  })
}

export async function snapshotConformance(t: Test, options: ClusterOptions): Promise<void> {
  const manifests = ['examples/manifests', deployment(2), configMap('kept'), configMap('replaced')]
  const cluster = await startCluster({ ...options, members: 1, manifests })
  t.teardown(() => cluster.close())
  const { client } = cluster
  const maps = client.resource(resources.configMaps, 'default')
  const pods = await readyPods(cluster, 2)
  const before = await maps.get('replaced')
  const clean = await cluster.snapshot()

  await cluster.apply(
    { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'test' } },
    deployment(2, 'test'),
  )
  await cluster.apply(deployment(1), { ...configMap('kept'), data: { changed: 'yes' } })
  await maps.delete('replaced')
  await maps.create(configMap('replaced'))
  await client.resource(resources.nodes).patch('n1', { metadata: { labels } }, { type: 'merge' })
  await client.resource(resources.customResourceDefinitions).delete('boats.example.com')
  await readyPods(cluster, 3)
  await cluster.faults.pause('s1')
  await cluster.invariant('a ConfigMap exists', (state) => state.get('ConfigMap', 'replaced') !== undefined)
  const { resourceVersion } = await maps.list()
  const watch = await maps.watch({ resourceVersion, fieldSelector: 'metadata.name=replaced' })

  await cluster.reset(clean)
  t.equal((await maps.get('kept')).data, undefined)
  t.match(await client.read(boat), { spec: { length: 7 } })
  await t.rejects(client.resource(resources.namespaces).get('test'), { code: 404 })
  t.equal((await client.resource(resources.nodes).get('n1')).metadata.labels?.app, undefined)
  t.match(await watch.read(), { type: 'DELETED' })
  t.match(await watch.read(), { type: 'ADDED', object: { metadata: { uid: before.metadata.uid } } })
  watch.cancel()
  t.ok(Number((await maps.get('replaced')).metadata.resourceVersion) > Number(resourceVersion))
  t.same(await readyPods(cluster, 2), pods, 'the deleted pod runs again')
  await cluster.apply(deployment(3))
  await readyPods(cluster, 3)

  const file = `${t.testdir()}/clean.tar`
  await clean.save(file)
  writeFileSync(`${file}.cut`, readFileSync(file).subarray(0, 9000))
  await t.rejects(cluster.reset(`${file}.cut`), /cannot use the snapshot .*truncated/)
  await t.rejects(startCluster({ ...options, from: file, kubernetesVersion: '1.33' }), /Kubernetes 1.36/)
  await readyPods(cluster, 3)

  const copy = await startCluster({ ...options, members: 1, from: file })
  t.teardown(() => copy.close())
  t.match(await copy.client.read(boat), { spec: { length: 7 } })
  t.same(await readyPods(copy, 2), pods)
  await copy.apply(deployment(1))
  await readyPods(copy, 1)
  await copy.reset(clean)
  t.same(await readyPods(copy, 2), pods)
  if (options.isolation === 'sim') return
  const caOf = ({ kubeconfig }: Cluster) => /certificate-authority-data: (\S+)/.exec(kubeconfig)?.[1]
  t.not(caOf(copy), caOf(cluster), 'the copy has keys of its own')
}
