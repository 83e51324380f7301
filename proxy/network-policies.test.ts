import t from 'tap'
import { namespaces } from '../api/core/namespace.ts'
import { nodes } from '../api/core/node.ts'
import { pods } from '../api/core/pod.ts'
import { networkPolicies } from '../api/networking/network-policy.ts'
import type { NetworkPolicy, Pod } from '../api/types.ts'
import { createInformers } from '../client/index.ts'
import { TestWorld } from '../client/testing/world.ts'
import { TaskGroup } from '../platform/tasks.ts'
import { createFakeKernelRules } from './kernel-rules.ts'
import { startNetworkPolicies } from './network-policies.ts'

const podOf = (name: string, podIP: string): Pod => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, namespace: 'default', labels: { app: name } },
  spec: { containers: [], nodeName: 'n1' },
  status: { phase: 'Running', podIP },
})

const policyOf = (spec: NetworkPolicy['spec']): NetworkPolicy => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'NetworkPolicy',
  metadata: { name: 'p', namespace: 'default' },
  spec,
})

async function setup(seed: bigint) {
  const world = await new TestWorld(seed).serve()
  world.api.set(nodes, {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: 'n1' },
    spec: { podCIDR: '10.244.1.0/24' },
  })
  for (const name of ['default', 'kube-system'])
    world.api.set(namespaces, {
      apiVersion: 'v1',
      kind: 'Namespace',
      metadata: { name, labels: { 'kubernetes.io/metadata.name': name } },
    })
  world.api.set(pods, podOf('web', '10.244.1.5'))
  const { process, client } = world.client('p1')
  const informers = createInformers(
    process.platform,
    client,
    new TaskGroup((error) => process.platform.fatal(error)),
  )
  const kernel = createFakeKernelRules()
  startNetworkPolicies(process.platform, { nodeName: 'n1', informers, kernel, dnsAddress: '10.96.0.10' })
  informers.start()
  const recorded = (text: string, what: string) =>
    world.until(() => kernel.nftScripts.join('\n').includes(text), what, 1_000)
  return { world, kernel, recorded }
}

void t.test('rules follow policies and pods, and are removed with the last policy', async (t) => {
  const { world, kernel, recorded } = await setup(1n)
  await world.run(1_000)
  t.notMatch(kernel.nftScripts.join('\n'), /add chain/, 'without a policy there is no rule')
  world.api.set(networkPolicies, policyOf({ podSelector: {}, policyTypes: ['Ingress'] }))
  await recorded('add element ip kube-network-policies ingress-pods { 10.244.1.5 : goto', 'the first pod')
  world.api.set(pods, podOf('db', '10.244.1.6'))
  await recorded('add element ip kube-network-policies ingress-pods { 10.244.1.6 : goto', 'a later pod')
  world.api.remove(networkPolicies, 'default', 'p')
  const removal = 'add table ip kube-network-policies\ndelete table ip kube-network-policies\n'
  await world.until(() => kernel.nftScripts.at(-1) === removal, 'the end', 1_000)
  t.same(world.violations, [])
})

void t.test('egress to the kube-dns pods also allows the node’s DNS server', async (t) => {
  const { world, recorded } = await setup(2n)
  const to = [
    {
      namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': 'kube-system' } },
      podSelector: { matchLabels: { 'k8s-app': 'kube-dns' } },
    },
  ]
  world.api.set(networkPolicies, policyOf({ podSelector: {}, policyTypes: ['Egress'], egress: [{ to }] }))
  await recorded('/0/peers { 10.96.0.10 }', 'the DNS server')
  t.same(world.violations, [])
})
