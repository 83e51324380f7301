import t from 'tap'
import { namespaces } from '../../lib/api/core/namespace.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { networkPolicies } from '../../lib/api/networking/network-policy.ts'
import type { NetworkPolicy, Pod } from '../../lib/api/types.ts'
import { createInformers } from '../../lib/client/index.ts'
import { TestWorld } from '../../lib/client/testing/world.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { createFakeKernelRules } from './kernel-rules.fixture.ts'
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

async function setup(seed: bigint, onMissingTable = () => {}) {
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
  const newInformers = () =>
    createInformers(process.platform, client, new TaskGroup((error) => process.platform.fatal(error)))
  const informers = newInformers()
  const kernel = createFakeKernelRules()
  const start = ({ hasApi = true } = {}) =>
    startNetworkPolicies(process.platform, {
      statePrefix: '/p1',
      nodeName: 'n1',
      informers: hasApi ? informers : newInformers(),
      kernel,
      dnsAddress: '10.96.0.10',
      onMissingTable,
    })
  const policies = start()
  informers.start()
  const recorded = (text: string, what: string) =>
    world.until(() => kernel.nftScripts.join('\n').includes(text), what, 1_000)
  return { disk: process.machine.disk, world, kernel, policies, recorded, start }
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

void t.test('a flush is reported as soon as a change of the policies reveals it', async (t) => {
  let missing = 0
  const { world, kernel, recorded } = await setup(7n, () => {
    missing += 1
  })
  world.api.set(networkPolicies, policyOf({ podSelector: {}, policyTypes: ['Ingress'] }))
  await recorded('ingress-pods { 10.244.1.5', 'the first pod')
  world.api.set(pods, podOf('db', '10.244.1.6'))
  await recorded('ingress-pods { 10.244.1.6', 'a later pod')
  t.equal(missing, 1, 'only the first write finds no table')
  kernel.failure = new Error('No such file or directory')
  world.api.set(pods, podOf('cache', '10.244.1.7'))
  await world.run(1_000)
  t.equal(missing, 2)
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

void t.test('a policy counts as enforced only when the kernel has taken its rules', async (t) => {
  const { world, kernel, policies } = await setup(3n)
  t.equal(policies.enforcedFor('10.244.1.5'), undefined)
  await world.run(1_000)
  kernel.failure = new Error('nft: out of memory')
  world.api.set(networkPolicies, policyOf({ podSelector: {}, policyTypes: ['Egress'] }))
  await world.run(1_000)
  t.equal(policies.enforcedFor('10.244.1.5'), '')
  kernel.failure = undefined
  await world.run(5_000)
  t.match(policies.enforcedFor('10.244.1.5'), /^p /)
  t.equal(policies.enforcedFor('10.244.1.6'), undefined)
})

void t.test(
  'a pod that is deleted while it runs stays isolated until another pod has its address',
  async (t) => {
    const { world, kernel, policies, recorded, start } = await setup(4n)
    world.api.set(
      networkPolicies,
      policyOf({ podSelector: { matchLabels: { app: 'web' } }, policyTypes: ['Egress'] }),
    )
    await recorded('egress-pods { 10.244.1.5', 'its isolation')
    world.api.remove(pods, 'default', 'web')
    await world.run(5_000)
    await world.settle(policies.close())
    start()
    await world.run(1_000)
    t.match(
      kernel.nftScripts.findLast((script) => script.includes('add chain')),
      'egress-pods { 10.244.1.5',
    )
    const release = 'delete element ip kube-network-policies egress-pods { 10.244.1.5'
    t.notMatch(kernel.nftScripts.join(), release)
    world.api.set(pods, podOf('db', '10.244.1.5'))
    await recorded(release, 'the release of the address')
  },
)

void t.test('a proxy that cannot reach the API restores the policies of its predecessor', async (t) => {
  const { world, kernel, policies, recorded, start } = await setup(9n)
  world.api.set(networkPolicies, policyOf({ podSelector: {}, policyTypes: ['Ingress'] }))
  await recorded('ingress-pods { 10.244.1.5', 'the rules')
  await world.settle(policies.close())
  const before = kernel.nftScripts.length
  const successor = start({ hasApi: false })
  await world.run(6_000)
  t.match(kernel.nftScripts.slice(before).join(), 'ingress-pods { 10.244.1.5')
  t.equal(successor.enforcedFor('10.244.1.5'), undefined, 'it lets no pod start')
})

void t.test('a file that could not be updated does not bring back older policies', async (t) => {
  const { disk, world, kernel, policies, recorded, start } = await setup(10n)
  world.api.set(networkPolicies, policyOf({ podSelector: {}, policyTypes: ['Egress'] }))
  await world.run(1_000)
  disk.faults.isReadOnly = true
  world.api.set(networkPolicies, policyOf({ podSelector: {}, policyTypes: ['Ingress'] }))
  await recorded('ingress-pods { 10.244.1.5', 'the rules')
  await world.settle(policies.close())
  const before = kernel.nftScripts.length
  start({ hasApi: false })
  await world.run(6_000)
  t.same(kernel.nftScripts.slice(before), [])
})

void t.test('rules are not current while a silent watch hides a policy', async (t) => {
  const { world, kernel, policies } = await setup(11n)
  const areCurrent = () => world.settle(policies.areCurrent(new AbortController().signal))
  await world.run(1_000)
  world.api.silenceWatches(networkPolicies)
  world.api.set(networkPolicies, policyOf({ podSelector: {}, policyTypes: ['Egress'] }))
  t.notOk(await areCurrent())
  await world.run(1_000)
  t.ok(await areCurrent())
  t.match(kernel.nftScripts.join(), 'egress-pods { 10.244.1.5')
})

void t.test('a pod whose namespace is not in the cache matches no namespaceSelector', async (t) => {
  const { world, kernel, recorded } = await setup(12n)
  const stranger = podOf('stranger', '10.244.2.9')
  world.api.set(pods, {
    ...stranger,
    metadata: { name: 'stranger', namespace: 'new' },
    spec: { containers: [], nodeName: 'n2' },
  })
  const from = [{ namespaceSelector: { matchExpressions: [{ key: 'untrusted', operator: 'DoesNotExist' }] } }]
  world.api.set(networkPolicies, policyOf({ podSelector: {}, ingress: [{ from }] }))
  await recorded('ingress-pods { 10.244.1.5', 'the rules')
  t.notMatch(kernel.nftScripts.join(), '10.244.2.9')
  world.api.set(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'new' } })
  await recorded('10.244.2.9', 'the pod of the known namespace')
})
