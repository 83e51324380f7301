import t from 'tap'
import { parseUpstreamsOfNodes } from '../../addons/dns/startup/flags.ts'
import { planCertificates } from '../state/pki/certificate-plan.ts'
import { clusterPaths } from './cluster-file.ts'
import { hostPorts, type PlanOptions, planCluster, portBlockSize } from './cluster-plan.ts'
import { commandLineOf } from '../supervisor/process-arguments.ts'

const options: PlanOptions = {
  name: 'blue',
  id: 'abc123',
  token: 'secret',
  createdAt: '2026-01-01T00:00:00Z',
  skediaVersion: '0.1.0',
  shape: { members: 3, apiservers: 2, nodes: 2, fakeNodes: 0 },
  basePort: 6443,
  runtime: { kind: 'runc' },
  networkIndex: 1,
}

void t.test('a cluster has the expected processes', async (t) => {
  const names = planCluster(options).processes.map((spec) => spec.name)
  t.same(names, ['m1', 'm2', 'm3', 'a1', 'a2', 'c1', 'c2', 's1', 's2', 'f1', 'n1', 'p1', 'n2', 'p2'])
})

void t.test('with an external etcd there are no members, and the apiservers use it', async (t) => {
  const etcd = { servers: ['https://10.0.0.1:2379', 'https://10.0.0.2:2379'], caFile: '/etc/etcd/ca.crt' }
  const cluster = planCluster({ ...options, shape: { ...options.shape, members: 0 }, etcd })
  t.same(
    cluster.processes.filter((spec) => spec.kind === 'store'),
    [],
  )
  const a1 = cluster.processes.find((spec) => spec.name === 'a1')
  if (a1 === undefined) throw new Error('there is no a1')
  const paths = clusterPaths('/x')
  const input = { cluster, paths, nodePath: 'node', entry: 'skedia' }
  t.same(
    commandLineOf(input, a1).args.filter((flag) => flag.startsWith('--etcd-')),
    ['--etcd-servers=https://10.0.0.1:2379,https://10.0.0.2:2379', '--etcd-cafile=/etc/etcd/ca.crt'],
  )
})

void t.test('host ports are unique and within the block', async (t) => {
  for (const runtime of [{ kind: 'runc' as const }, { kind: 'fake' as const }]) {
    const largest = { members: 5, apiservers: 9, nodes: 20, fakeNodes: 1000 }
    const cluster = planCluster({
      ...options,
      runtime,
      shape: largest,
      networkIndex: runtime.kind === 'runc' ? 0 : undefined,
    })
    const ports = hostPorts(cluster).map((named) => named.port)
    t.equal(new Set(ports).size, ports.length)
    t.ok(
      ports.every((port) => port >= 6443 && port < 6443 + portBlockSize),
      `${Math.max(...ports)}`,
    )
  }
})

void t.test('the same options give the same plan', async (t) => {
  t.same(planCluster(options), planCluster(options))
})

void t.test('two clusters of one machine share no address', async (t) => {
  const one = planCluster(options).network
  const other = planCluster({ ...options, networkIndex: 2 }).network
  t.not(one?.nodeCidr, other?.nodeCidr)
  t.not(one?.podCidr, other?.podCidr)
})

void t.test('a node runs in its network namespace, everything else on the host', async (t) => {
  const cluster = planCluster(options)
  const input = {
    cluster,
    paths: clusterPaths('/d'),
    nodePath: '/node',
    nodeVersion: '20.20.2',
    entry: '/skedia.js',
  }
  for (const spec of cluster.processes) {
    const { command, args } = commandLineOf(input, spec)
    if (spec.node === undefined) t.equal(command, '/node', spec.name)
    else t.match([command, args[0]], ['nsenter', `--net=/run/netns/sk-abc123-${spec.node}`], spec.name)
    t.ok(
      args.some((arg) => arg.startsWith('--healthz-bind-address=')),
      `${spec.name} has a health endpoint`,
    )
  }
})

void t.test('nodes reach every apiserver across the bridge, controllers over loopback', async (t) => {
  const cluster = planCluster(options)
  const input = {
    cluster,
    paths: clusterPaths('/d'),
    nodePath: '/node',
    nodeVersion: '20.20.2',
    entry: '/skedia.js',
  }
  const masterOf = (name: string) => {
    const spec = cluster.processes.find((one) => one.name === name)
    return spec && commandLineOf(input, spec).args.find((arg) => arg.startsWith('--master='))
  }
  t.equal(masterOf('n1'), '--master=https://10.65.0.1:6444,https://10.65.0.1:6445')
  t.equal(masterOf('c1'), '--master=https://127.0.0.1:6444,https://127.0.0.1:6445')
})

void t.test("a DNS upstream on the loopback is the host's, and not each node's own", async (t) => {
  const cluster = { ...planCluster(options), dnsUpstreams: ['127.0.0.1:5353', '192.0.2.1:53'] }
  const input = { cluster, paths: clusterPaths('/d'), nodePath: 'node', entry: 'skedia' }
  const flags = cluster.processes.flatMap((spec) => commandLineOf(input, spec).args)
  t.same(
    new Set(flags.filter((flag) => flag.startsWith('--dns-upstream'))),
    new Set(['--dns-upstream=10.65.127.2:5353,192.0.2.1:53']),
  )
  t.throws(() => parseUpstreamsOfNodes('192.0.2.1,127.0.0.53'), /nodes cannot reach 127.0.0.53/)
})

void t.test('every certificate is issued for the identity that its process needs', async (t) => {
  const byName = new Map(planCertificates(planCluster(options)).map((spec) => [spec.name, spec]))
  t.match(byName.get('n1'), {
    commonName: 'system:node:n1',
    organizations: ['system:nodes'],
    authority: 'ca',
  })
  t.match(byName.get('scheduler'), { commonName: 'system:kube-scheduler' })
  t.match(byName.get('admin'), { commonName: 'kubernetes-admin', organizations: ['system:masters'] })
  t.equal(byName.get('m1-peer')?.authority, 'peer-ca')
  t.equal(byName.get('m1-server')?.authority, 'store-ca')
  t.ok(byName.get('apiserver')?.ipAddresses.includes('10.65.0.1'), 'pods reach it at the bridge')
  t.ok(byName.get('apiserver')?.ipAddresses.includes('10.96.0.1'), 'and at the Service')
})

void t.test('in a dual-stack cluster, processes get an address of each family', async (t) => {
  const cluster = planCluster({ ...options, isDualStack: true })
  const input = { cluster, paths: clusterPaths('/x'), nodePath: 'node', entry: 'skedia' }
  const flagsOf = (name: string, pattern: RegExp) => {
    const spec = cluster.processes.find((one) => one.name === name)
    return spec === undefined ? [] : commandLineOf(input, spec).args.filter((flag) => pattern.test(flag))
  }
  t.same(flagsOf('a1', /ip-range/), ['--service-cluster-ip-range=10.96.0.0/16,fd00:10:96::/112'])
  t.same(flagsOf('n2', /node-ip|pod-cidr/), [
    '--node-ip=10.65.0.12,fd00:10:65::12',
    '--pod-cidr=10.243.2.0/24,fd00:10:243:2::/64',
  ])
  t.same(flagsOf('p1', /cluster-cidr/), ['--cluster-cidr=10.243.0.0/16,fd00:10:243::/48'])
})
