import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname } from 'node:path'
import t from 'tap'
import type { NetworkPolicySpec } from '../api/types.ts'
import { createNodeCrypto } from '../platform/node/crypto.ts'
import { createNodeProcesses } from '../platform/node/processes.ts'
import { policyTables } from './network-policies.ts'
import { nftScripts } from './nft-script.ts'
import type { NftTable } from './nftables.ts'
import { createKernelRules } from './node-kernel-rules.ts'
import { gatesOf } from './policies.ts'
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
  const policy = { apiVersion: '', kind: '', metadata: { name: 'p', namespace: 'default' }, spec }
  const gates = gatesOf({ policies: [policy], pods, namespaces: new Map(), nodeName: 'n1' })
  const localPods = indexes.map((index) => node.podIp(index))
  const next = policyTable(gates, { family: 'IPv4', localPods, podCidr }, digest)
  const { apply, cleanUp } = nftScripts(applied, next, policyTables.IPv4)
  if (apply !== '') await kernel.nft(apply)
  if (cleanUp !== '') await kernel.nft(cleanUp)
  applied = next
}

/** Who of pod 1, pod 3, the client and the node itself reaches pod 2 under that policy. */
async function whoReaches(spec: NetworkPolicySpec): Promise<readonly string[]> {
  await enforce(spec)
  const askers = ['pod1', 'pod3', 'client', 'node']
  const answers = await Promise.all(askers.map((from) => node.ask(from, `${node.podIp(2)}:8080`, 1)))
  return askers.filter((_, index) => answers[index] === 'pod2')
}

const pod2 = { podSelector: { matchLabels: { app: 'pod2' } } }

void t.test('who is not let in does not get in; the node itself always does', async (t) => {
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

void t.test('who is not let out does not get out', async (t) => {
  const pod1 = { podSelector: { matchLabels: { app: 'pod1' } }, policyTypes: ['Egress'] }
  t.same(await whoReaches(pod1), ['pod3', 'client', 'node'])
  t.same(await whoReaches({ ...pod1, egress: [{ to: [pod2] }] }), ['pod1', 'pod3', 'client', 'node'])
})

void t.test('a connection that stands stays when its pod is closed', async (t) => {
  await enforce({ podSelector: { matchLabels: { app: 'nobody' } } })
  const flag = `${mkdtempSync(`${tmpdir()}/skedia-policy-`)}/go`
  t.teardown(() => rmSync(dirname(flag), { recursive: true }))
  const slowly = `(printf 'GET /name HTTP/1.0\\r\\n'; while [ ! -e ${flag} ]; do sleep 0.05; done; printf '\\r\\n')`
  const talking = node.sh('pod1', `${slowly} | busybox nc -w 9 ${node.podIp(2)} 8080 | tail -n 1`)
  while (
    !(await node.sh('node', `conntrack -L -p tcp --src ${node.podIp(1)} 2>/dev/null`)).includes('ESTABLISHED')
  ) {
    // the connection is being made
  }
  await enforce({ ...pod2, policyTypes: ['Ingress'] })
  await node.sh('pod1', `touch ${flag}`)
  t.equal((await talking).trim(), 'pod2')
})

void t.test('the kernel takes the table of IPv6 too', async (t) => {
  const pods = indexes.map((index) => ({
    namespace: 'default',
    labels: { app: `pod${index}` },
    addresses: [node.podIpv6(index)],
    nodeName: 'n1',
    ports: [{ name: 'http', protocol: 'TCP', port: 8080 }],
  }))
  const from = [{ podSelector: { matchLabels: { app: 'pod3' } } }, { ipBlock: { cidr: 'fd00:9::/64' } }]
  const spec = { ...pod2, ingress: [{ from, ports: [{ protocol: 'TCP', port: 'http' }] }] }
  const policy = { apiVersion: '', kind: '', metadata: { name: 'p', namespace: 'default' }, spec }
  const gates = gatesOf({ policies: [policy], pods, namespaces: new Map(), nodeName: 'n1' })
  const localPods = indexes.map((index) => node.podIpv6(index))
  const network = { family: 'IPv6', localPods, podCidr: 'fd00:213::/64' } as const
  await kernel.filterBridges('IPv6')
  await kernel.nft(nftScripts(undefined, policyTable(gates, network, digest), policyTables.IPv6).apply)
  t.equal(await node.ask('pod3', `[${node.podIpv6(2)}]:8080`, 1), 'pod2')
  t.equal(await node.ask('pod1', `[${node.podIpv6(2)}]:8080`, 1), '')
})
