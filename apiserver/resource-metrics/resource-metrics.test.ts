import t from 'tap'
import { ServerWorld } from '../server.fixture.ts'

const path = '/apis/metrics.k8s.io/v1beta1'
const used = (nanoCores: number) => ({
  cpu: { time: '2026-01-01T00:00:00Z', usageNanoCores: nanoCores },
  memory: { workingSetBytes: 4096 },
})

/** Starts a cluster with two nodes and a pod on each. `n2` has no kubelet. */
async function started(): Promise<ServerWorld> {
  const world = await new ServerWorld(3n).start()
  const core = '/api/v1'
  const account = { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } }
  await world.call('POST', `${core}/namespaces/default/serviceaccounts`, account)
  for (const name of ['n1', 'n2']) {
    const status = { addresses: [{ type: 'InternalIP', address: name }] }
    await world.call('POST', `${core}/nodes`, { apiVersion: 'v1', kind: 'Node', metadata: { name } })
    await world.call(
      'PATCH',
      `${core}/nodes/${name}/status`,
      { status },
      { headers: { 'content-type': 'application/merge-patch+json' } },
    )
    const spec = { nodeName: name, containers: [{ name: 'c', image: 'x' }] }
    const metadata = { name: `on-${name}`, labels: { node: name } }
    await world.call('POST', `${core}/namespaces/default/pods`, {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata,
      spec,
    })
  }
  const summary = {
    node: used(500),
    pods: [{ podRef: { name: 'on-n1', namespace: 'default' }, containers: [{ name: 'c', ...used(200) }] }],
  }
  await world.settle(
    world.platformOn('n1').network.listenHttp({
      address: { host: 'n1', port: 10_250 },
      tls: world.identity('system:node:n1'),
      handler: { request: async () => ({ status: 200, headers: {}, body: JSON.stringify(summary) }) },
    }),
  )
  return world
}

void t.test('reads node and pod usage from kubelets, omitting unreachable ones', async (t) => {
  const world = await started()
  const nodes = await world.call('GET', `${path}/nodes`)
  t.match(nodes.json, {
    kind: 'NodeMetricsList',
    items: [{ metadata: { name: 'n1' }, usage: { cpu: '500n', memory: '4Ki' } }],
  })
  t.equal(nodes.json['items']?.['length'], 1)
  const pods = await world.call('GET', `${path}/namespaces/default/pods?labelSelector=node%3Dn1`)
  t.match(pods.json, {
    items: [{ kind: 'PodMetrics', containers: [{ name: 'c', usage: { cpu: '200n' } }] }],
  })
  t.equal((await world.call('GET', `${path}/namespaces/default/pods/on-n1`)).json['kind'], 'PodMetrics')
  t.equal((await world.call('GET', `${path}/namespaces/default/pods/on-n2`)).status, 404)
  t.equal((await world.call('DELETE', `${path}/nodes/n1`)).status, 405)
  await world.close()
})
