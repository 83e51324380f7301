/** What a user observes of the cluster's Kubernetes release and feature gates. */
import t from 'tap'
import { kubernetesVersions } from '../../lib/api/features.ts'
import { resources, startCluster } from '../../cli/exports/index.ts'

for (const kubernetesVersion of kubernetesVersions)
  void t.test(
    `the apiserver and the nodes of a ${kubernetesVersion} cluster report that release`,
    async (t) => {
      await using cluster = await startCluster({ isolation: 'sim', members: 1, kubernetesVersion })
      t.match(await cluster.client.read('/version'), { minor: kubernetesVersion.slice(2) })
      const node = await cluster.client.resource(resources.nodes).get('n1')
      t.equal(node.status?.nodeInfo?.kubeletVersion, `v${kubernetesVersion}.0`)
      const namespaces = cluster.client.resource(resources.namespaces)
      await cluster.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'brief' } })
      await namespaces.delete('brief')
      await cluster.waitFor('the controllers to remove a namespace', async () =>
        (await namespaces.list()).items.every(({ metadata }) => metadata.name !== 'brief'),
      )
    },
  )

void t.test('componentstatuses show which component has no leader', async (t) => {
  await using cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 0 })
  const health = async () =>
    (await cluster.client.resource(resources.componentStatuses).list()).items.map(
      ({ metadata, conditions }) => `${metadata.name} ${conditions?.[0]?.status}`,
    )
  await cluster.waitFor('leaders', async () => (await health()).every((line) => line.endsWith('True')))
  for (const name of ['s1', 's2']) await cluster.faults.kill(name)
  await cluster.waitFor('the Lease to expire', async () => (await health()).includes('scheduler False'))
  t.same(await health(), ['controller-manager True', 'etcd-0 True', 'scheduler False'])
})

void t.test('an unknown release or an impossible gate is refused before anything starts', async (t) => {
  await t.rejects(startCluster(JSON.parse('{"kubernetesVersion":1.35}')), /must be a string out of 1.33, /)
  await t.rejects(startCluster({ featureGates: { GangScheduling: true } }), /does not implement/)
})
