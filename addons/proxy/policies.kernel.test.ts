import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname } from 'node:path'
import t from 'tap'
import { namespacedMeta } from '../../lib/api/testing/persisted-meta.ts'
import type { NetworkPolicySpec } from '../../lib/api/types.ts'
import { createNodeCrypto } from '../../lib/platform/node/crypto.ts'
import { createNodeProcesses } from '../../lib/platform/node/processes.ts'
import { policyTables } from './network-policies.ts'
import { nftScripts } from './nft-script.ts'
import type { NftTable } from './nftables.ts'
import { createKernelRules } from './node-kernel-rules.ts'
import { resolvePolicies } from './policies.ts'
import { policyTable } from './policy-nftables.ts'
import { digestWith } from './proxy.ts'
import { clientIp, podCidr, TestNode } from './testing/namespaces.ts'

const node = new TestNode(createNodeProcesses())
const kernel = createKernelRules(createNodeProcesses(), { namespace: node.nodeNamespace })
const digest = digestWith(createNodeCrypto())
const indexes = [1, 2, 3]

t.before(async () => {
  await node.open(3)
  await kernel.filterBridges()
})
t.teardown(() => node.close())

let applied: NftTable | undefined

/** Makes one policy the only one in effect. */
async function enforce(spec: NetworkPolicySpec): Promise<void> {
  const pods = indexes.map((index) => ({
    namespace: 'default',
    labels: { app: `pod${index}` },
    addresses: [node.podIp(index)],
    nodeName: 'n1',
    ports: [{ name: 'http', protocol: 'TCP', port: 8080 }],
  }))
  const policy = { apiVersion: '', kind: '', metadata: namespacedMeta({ name: 'p' }), spec }
  const resolvedPolicies = resolvePolicies({
    policies: [policy],
    pods,
    namespaces: new Map(),
    nodeName: 'n1',
  })
  const localPods = indexes.map((index) => node.podIp(index))
  const next = policyTable(resolvedPolicies, { family: 'IPv4', localPods, podCidr }, digest)
  const { apply, cleanUp } = nftScripts(applied, next, policyTables.IPv4)
  if (apply !== '') await kernel.nft(apply)
  if (cleanUp !== '') await kernel.nft(cleanUp)
  applied = next
}

/** Which of pod 1, pod 3, the client and the node can reach pod 2 under the policy. */
async function whoReaches(spec: NetworkPolicySpec): Promise<readonly string[]> {
  await enforce(spec)
  const clients = ['pod1', 'pod3', 'client', 'node']
  const responses = await Promise.all(
    clients.map((from) => node.responderAt(from, `${node.podIp(2)}:8080`, 1)),
  )
  return clients.filter((_, index) => responses[index] === 'pod2')
}

const pod2 = { podSelector: { matchLabels: { app: 'pod2' } } }

void t.test('ingress that is not allowed is dropped, except from the node', async (t) => {
  t.same(await whoReaches({ podSelector: { matchLabels: { app: 'pod1' } } }), [
    'pod1',
    'pod3',
    'client',
    'node',
  ])
  t.same(await whoReaches({ ...pod2, policyTypes: ['Ingress'] }), ['node'])
  const from = [{ podSelector: { matchLabels: { app: 'pod3' } } }, { ipBlock: { cidr: `${clientIp}/32` } }]
  const ports = [{ protocol: 'TCP', port: 'http' }]
  t.same(await whoReaches({ ...pod2, ingress: [{ from, ports }] }), ['pod3', 'client', 'node'])
  t.same(
    await whoReaches({ ...pod2, ingress: [{ from, ports: [{ protocol: 'TCP', port: 1, endPort: 99 }] }] }),
    ['node'],
  )
})

void t.test('egress that is not allowed is dropped', async (t) => {
  const pod1 = { podSelector: { matchLabels: { app: 'pod1' } }, policyTypes: ['Egress'] }
  t.same(await whoReaches(pod1), ['pod3', 'client', 'node'])
  t.same(await whoReaches({ ...pod1, egress: [{ to: [pod2] }] }), ['pod1', 'pod3', 'client', 'node'])
})

void t.test('an established connection survives the isolation of its pod', async (t) => {
  await enforce({ podSelector: { matchLabels: { app: 'nobody' } } })
  const flag = `${mkdtempSync(`${tmpdir()}/skedia-policy-`)}/go`
  t.teardown(() => rmSync(dirname(flag), { recursive: true }))
  const slowRequest = `(printf 'GET /name HTTP/1.0\\r\\n'; while [ ! -e ${flag} ]; do sleep 0.05; done; printf '\\r\\n')`
  const response = node.sh('pod1', `${slowRequest} | busybox nc -w 9 ${node.podIp(2)} 8080 | tail -n 1`)
  while (
    !(await node.sh('node', `conntrack -L -p tcp --src ${node.podIp(1)} 2>/dev/null`)).includes('ESTABLISHED')
  ) {
    // still connecting
  }
  await enforce({ ...pod2, policyTypes: ['Ingress'] })
  await node.sh('pod1', `touch ${flag}`)
  t.equal((await response).trim(), 'pod2')
})

void t.test('the kernel accepts the IPv6 table', async (t) => {
  const pods = indexes.map((index) => ({
    namespace: 'default',
    labels: { app: `pod${index}` },
    addresses: [node.podIpv6(index)],
    nodeName: 'n1',
    ports: [{ name: 'http', protocol: 'TCP', port: 8080 }],
  }))
  const from = [{ podSelector: { matchLabels: { app: 'pod3' } } }, { ipBlock: { cidr: 'fd00:9::/64' } }]
  const spec = { ...pod2, ingress: [{ from, ports: [{ protocol: 'TCP', port: 'http' }] }] }
  const policy = { apiVersion: '', kind: '', metadata: namespacedMeta({ name: 'p' }), spec }
  const resolvedPolicies = resolvePolicies({
    policies: [policy],
    pods,
    namespaces: new Map(),
    nodeName: 'n1',
  })
  const localPods = indexes.map((index) => node.podIpv6(index))
  const network = { family: 'IPv6', localPods, podCidr: 'fd00:213::/64' } as const
  await kernel.filterBridges('IPv6')
  await kernel.nft(
    nftScripts(undefined, policyTable(resolvedPolicies, network, digest), policyTables.IPv6).apply,
  )
  t.equal(await node.responderAt('pod3', `[${node.podIpv6(2)}]:8080`, 1), 'pod2')
  t.equal(await node.responderAt('pod1', `[${node.podIpv6(2)}]:8080`, 1), '')
})
