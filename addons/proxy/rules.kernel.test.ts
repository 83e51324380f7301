import t from 'tap'
import type { EndpointSlice, Service } from '../../lib/api/persisted.ts'
import { createNodeCrypto } from '../../lib/platform/node/crypto.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { createNodeProcesses } from '../../lib/platform/node/processes.ts'
import { type ProxyBackend, iptablesBackend, nftablesBackend } from './backends.ts'
import { createKernelRules } from './node-kernel-rules.ts'
import { digestWith } from './proxy.ts'
import { virtualServices } from './rules.ts'
import { FlowCleaner } from './stale-flows.ts'
import { clientIp, nodeIp, podCidr, TestNode } from './testing/namespaces.ts'
import { proxyTestService, proxyTestSlice } from './testing/objects.ts'
import { createBalancerRules } from './balancer-rules.ts'

const node = new TestNode(createNodeProcesses())
const kernel = createKernelRules(createNodeProcesses(), { namespace: node.nodeNamespace })
const digest = digestWith(createNodeCrypto())
const clusterIp = '10.96.0.10'

t.before(() => node.open(3))
t.teardown(() => node.close())

async function applyTo(
  backend: ProxyBackend,
  services: readonly Service[],
  slices: readonly EndpointSlice[],
  bridged = false,
) {
  const network = {
    family: 'IPv4',
    clusterCidr: podCidr,
    unfilteredBridgeCidr: bridged ? podCidr : undefined,
  } as const
  await backend.apply(
    virtualServices(services, slices, { family: 'IPv4', name: 'n1', zone: '', ownAddresses: [] }),
    network,
  )
}

function endpoints(...indexes: number[]) {
  return proxyTestSlice(
    'web',
    indexes.map((index) => ({ ip: node.podIp(index) })),
  )
}

for (const backend of [nftablesBackend(kernel, digest), iptablesBackend(kernel, digest)]) {
  void t.test(`${backend.name} on the real kernel`, async (t) => {
    t.teardown(() => backend.cleanup())
    await kernel.filterBridges()
    // A request to a deleted Service leaves an untranslated conntrack entry for two minutes. A later request
    // that draws the same source port would match that entry and never meet the new rules.
    await node.sh('node', 'conntrack -F')

    await t.test('the probe passes and leaves nothing', async (t) => {
      await backend.probe()
      t.notMatch(await node.sh('node', 'nft list tables'), /probe/)
    })

    await t.test('a cluster IP balances over all endpoints, from a pod and from outside', async (t) => {
      await applyTo(backend, [proxyTestService({ name: 'web' })], [endpoints(1, 2, 3)])
      for (const from of ['pod1', 'client', 'node']) {
        const counts = await node.countResponses(from, clusterIp, 40)
        t.same([...counts.keys()].sort(), ['pod1', 'pod2', 'pod3'], `requested from ${from}`)
      }
    })

    await t.test('a removed endpoint receives no more traffic', async (t) => {
      await applyTo(backend, [proxyTestService({ name: 'web' })], [endpoints(2)])
      t.same([...(await node.countResponses('client', clusterIp, 15)).keys()], ['pod2'])
    })

    await t.test('a pod reaches itself through its own Service', async (t) => {
      await applyTo(backend, [proxyTestService({ name: 'web' })], [endpoints(2)])
      t.equal(await node.responderAt('pod2', clusterIp), 'pod2')
    })

    await t.test('a Service without endpoints refuses connections immediately', async (t) => {
      await applyTo(backend, [proxyTestService({ name: 'web' })], [])
      t.match(await node.connectError('pod1', clusterIp), /refused/i)
      t.match(await node.connectError('client', clusterIp), /refused/i)
    })

    await t.test('a node port serves external clients, and other ports of the node do not', async (t) => {
      await applyTo(backend, [proxyTestService({ name: 'web', nodePort: 30080 })], [endpoints(1, 2, 3)])
      const counts = await node.countResponses('client', `${nodeIp}:30080`, 30)
      t.same([...counts.keys()].sort(), ['pod1', 'pod2', 'pod3'])
      t.equal(await node.responderAt('client', `${nodeIp}:30081`), '')
    })

    await t.test('with the Local policy only local endpoints respond', async (t) => {
      const service = proxyTestService({
        name: 'web',
        nodePort: 30080,
        spec: { externalTrafficPolicy: 'Local' },
      })
      const slice = proxyTestSlice('web', [{ ip: node.podIp(1), nodeName: 'n2' }, { ip: node.podIp(3) }])
      await applyTo(backend, [service], [slice])
      t.same([...(await node.countResponses('client', `${nodeIp}:30080`, 12)).keys()], ['pod3'])
      t.same([...(await node.countResponses('pod2', `${nodeIp}:30080`, 20)).keys()].sort(), ['pod1', 'pod3'])
    })

    await t.test('session affinity survives changes to other endpoints', async (t) => {
      const service = proxyTestService({ name: 'web', spec: { sessionAffinity: 'ClientIP' } })
      await applyTo(backend, [service], [endpoints(1, 2)])
      const first = [...(await node.countResponses('client', clusterIp, 12)).keys()]
      t.equal(first.length, 1)
      await applyTo(backend, [service], [endpoints(1, 2, 3)])
      t.same([...(await node.countResponses('client', clusterIp, 12)).keys()], first)
    })

    await t.test('an external IP that points at the node works', async (t) => {
      const service = proxyTestService({ name: 'web', spec: { externalIPs: ['10.213.9.9'] } })
      await applyTo(backend, [service], [endpoints(1)])
      t.equal(await node.responderAt('client', '10.213.9.9'), 'pod1')
    })

    await t.test('pods on one bridge reach each other without bridge netfilter', async (t) => {
      await node.sh('node', 'echo 0 > /proc/sys/net/bridge/bridge-nf-call-iptables')
      await applyTo(backend, [proxyTestService({ name: 'web' })], [endpoints(2)], true)
      t.equal(await node.responderAt('pod1', clusterIp), 'pod2')
      await kernel.filterBridges()
    })

    await t.test('a load balancer address serves only its source ranges', async (t) => {
      const guarded = (range: string): Service => ({
        ...proxyTestService({
          name: 'web',
          spec: { type: 'LoadBalancer', loadBalancerSourceRanges: [range] },
        }),
        status: { loadBalancer: { ingress: [{ ip: '10.213.9.8' }] } },
      })
      await applyTo(backend, [guarded('198.51.100.0/24')], [endpoints(1)])
      t.equal(await node.responderAt('client', '10.213.9.8'), '')
      await applyTo(backend, [guarded(`${clientIp}/32`)], [endpoints(1)])
      t.equal(await node.responderAt('client', '10.213.9.8'), 'pod1')
    })

    await t.test('flushed rules return at the next verification', async (t) => {
      for (const step of ['true', 'nft flush ruleset']) {
        await node.sh('node', step)
        await backend.verify()
        await applyTo(backend, [proxyTestService({ name: 'web' })], [endpoints(2)])
      }
      t.equal(await node.responderAt('client', clusterIp), 'pod2')
    })

    await t.test('so does a rule that was replaced by another', async (t) => {
      const replacement =
        backend.name === 'nftables'
          ? "nft 'flush chain ip kube-proxy nat-prerouting; add rule ip kube-proxy nat-prerouting accept'"
          : 'iptables -t nat -R KUBE-SERVICES 1 -j RETURN'
      await node.sh('node', replacement)
      await backend.verify()
      await applyTo(backend, [proxyTestService({ name: 'web' })], [endpoints(2)])
      t.equal(await node.responderAt('client', clusterIp), 'pod2')
    })

    await t.test('a deleted Service is unreachable, and cleanup removes all rules', async (t) => {
      await applyTo(backend, [], [])
      t.equal(await node.responderAt('client', clusterIp), '')
      await backend.cleanup()
      t.notMatch(await node.sh('node', 'nft list ruleset'), /kube-proxy|KUBE-/)
    })
  })
}

void t.test('a table is observed, and changed in place', async (t) => {
  const scripts: string[] = []
  const nft = (script: string) =>
    kernel.nft(script).then(() => {
      scripts.push(script)
    })
  const service = proxyTestService({ name: 'web', nodePort: 30080, spec: { sessionAffinity: 'ClientIP' } })
  const other = proxyTestService({ name: 'other', clusterIP: '10.96.0.11' })
  const sync = async (backend: ProxyBackend) => {
    await backend.verify()
    await applyTo(backend, [service, other], [endpoints(1, 2)])
  }
  const listing = async () => (await kernel.listTable('ip kube-proxy')).replaceAll(/expires \w+/g, '')
  await kernel.nft('add table ip kube-proxy; add map ip kube-proxy service-ips { type mark : verdict ; }')
  await sync(nftablesBackend(kernel, digest))
  t.match(await node.responderAt('client', clusterIp), /pod/, 'an incompatible table is replaced')
  const before = await listing()
  t.match(before, clientIp)

  const successor = nftablesBackend({ ...kernel, nft }, digest)
  t.teardown(() => successor.cleanup())
  await sync(successor)
  t.equal(await listing(), before, 'a new process keeps the session affinity')
  scripts.length = 0
  await sync(successor)
  t.same(scripts, [], 'an intact table is not written')
  for (const damage of [
    'flush table ip kube-proxy',
    'flush chain ip kube-proxy nat-output',
    'flush map ip kube-proxy service-nodeports',
    'delete element ip kube-proxy cluster-ips { 10.96.0.11 }',
    'insert rule ip kube-proxy services accept',
    'flush chain ip kube-proxy nat-output; add rule ip kube-proxy nat-output accept',
    'delete element ip kube-proxy cluster-ips { 10.96.0.11 }; add element ip kube-proxy cluster-ips { 10.96.0.12 }',
    'add chain ip kube-proxy filter-forward { policy drop ; }',
  ]) {
    await kernel.nft(damage)
    await sync(successor)
    t.equal(await listing(), before, damage)
  }
  await applyTo(successor, [service], [endpoints(1, 2, 3)])
  await kernel.nft('flush chain ip kube-proxy reject-chain; add rule ip kube-proxy reject-chain accept')
  await sync(successor)
  t.equal(await listing(), before, 'an update does not hide a replacement')
  scripts.length = 0
  await sync(successor)
  t.same(scripts, [], 'a repaired table is not written again')
})

void t.test('an IPv6 cluster IP reaches its endpoints', async (t) => {
  const backend = nftablesBackend(kernel, digest, 'IPv6')
  t.teardown(() => backend.cleanup())
  for (const prepare of [kernel.filterBridges, kernel.forwardPackets]) t.equal(await prepare('IPv6'), true)
  const slice = proxyTestSlice('web', [{ ip: node.podIpv6(2) }])
  const facts = { family: 'IPv6', name: 'n1', zone: '', ownAddresses: [] } as const
  const services = virtualServices(
    [proxyTestService({ name: 'web', clusterIP: 'fd00:96::10' })],
    [{ ...slice, addressType: 'IPv6' }],
    facts,
  )
  await backend.apply(services, {
    family: 'IPv6',
    clusterCidr: 'fd00:213::/64',
    unfilteredBridgeCidr: undefined,
  })
  for (const from of ['pod1', 'pod2', 'node'])
    t.equal(await node.responderAt(from, '[fd00:96::10]:80'), 'pod2', from)
})

void t.test('only the UDP conntrack entries of a removed endpoint are deleted', async (t) => {
  const backend = nftablesBackend(kernel, digest)
  t.teardown(() => backend.cleanup())
  const service = proxyTestService({ name: 'dns', protocol: 'UDP', port: 53, nodePort: 30053 })
  const slice = (...indexes: number[]) =>
    proxyTestSlice(
      'dns',
      indexes.map((index) => ({ ip: node.podIp(index) })),
      { protocol: 'UDP', port: 53 },
    )
  const at = (...indexes: number[]) =>
    virtualServices([service], [slice(...indexes)], {
      family: 'IPv4',
      name: 'n1',
      zone: '',
      ownAddresses: [],
    })
  await applyTo(backend, [service], [slice(1, 2)])
  const sendDatagrams = `for i in $(seq 30); do echo x > /dev/udp/${clusterIp}/53; echo x > /dev/udp/${nodeIp}/30053; done`
  await node.sh('client', `bash -c '${sendDatagrams}'`)
  const flows = async () => {
    const lines = (await node.sh('node', 'conntrack -L -p udp 2>/dev/null')).split('\n')
    const to = (ip: string, port: string) =>
      lines.filter((line) => line.includes(`src=${ip} `) && line.includes(`dport=${port}`)).length
    return [1, 2].map((index) => [to(node.podIp(index), '53') > 0, to(node.podIp(index), '30053') > 0])
  }
  t.same(
    await flows(),
    [
      [true, true],
      [true, true],
    ],
    'both endpoints have flows through both addresses',
  )
  const { log } = createNodePlatform({ component: 'test', logLevel: 'silent' })
  await new FlowCleaner({ kernel, family: 'IPv4', log }).clean(at(2), false)
  t.same(await flows(), [
    [false, false],
    [true, true],
  ])
})

void t.test('UDP conntrack entries are all deleted, although others expire meanwhile', async (t) => {
  const backend = nftablesBackend(kernel, digest)
  const timeout = '/proc/sys/net/netfilter/nf_conntrack_udp_timeout'
  t.teardown(() => node.sh('node', `echo 30 > ${timeout}`).then(() => backend.cleanup()))
  const udp = { protocol: 'UDP', port: 53 } as const
  await applyTo(
    backend,
    [proxyTestService({ name: 'dns', ...udp })],
    [proxyTestSlice('dns', [{ ip: node.podIp(1) }], udp)],
  )
  await node.sh('node', `echo 1 > ${timeout}`)
  // The first flows are expiring by the time that the last ones begin.
  const sendDatagrams = `for (1..3000) {
    IO::Socket::INET->new(PeerAddr => "${clusterIp}:53", Proto => "udp")->send("x");
    select(undef, undef, undef, 0.0003) }`
  for (let round = 0; round < 5; round += 1) {
    await node.sh('client', `perl -MIO::Socket::INET -e '${sendDatagrams}'`)
    await kernel.deleteFlow({ actual: { ip: node.podIp(1), port: 53 } }, 'IPv4')
    const left = (await kernel.listFlows('IPv4')).filter(({ actual }) => actual.ip === node.podIp(1))
    t.same(left, [])
  }
})

void t.test('a rootless proxy applies more rules than fit in one netlink message', async (t) => {
  const processes = createNodeProcesses()
  const holder = await processes.spawn({
    command: 'unshare',
    args: ['-Urn', 'sh', '-c', 'echo ready; exec cat'],
  })
  t.teardown(() => holder.kill('SIGKILL'))
  await new Promise((resolve) => {
    holder.onLine = resolve
  })
  const enter = [`--target=${holder.pid}`, '--user', '--net', '--preserve-credentials']
  const run: typeof processes.run = (options) =>
    processes.run({ ...options, command: 'nsenter', args: [...enter, options.command, ...options.args] })
  const numbers = Array.from({ length: 250 }, (_, index) => index + 1)
  await applyTo(
    nftablesBackend(createKernelRules({ ...processes, run }), digest, 'IPv4'),
    numbers.map((n) => proxyTestService({ name: `web-${n}`, clusterIP: `10.96.1.${n}` })),
    numbers.map((n) => proxyTestSlice(`web-${n}`, [{ ip: `10.244.1.${n}` }])),
  )
  const { stdout } = await run({ command: 'nft', args: ['list', 'ruleset'], timeoutMs: 30_000 })
  t.equal(stdout.match(/dnat to/g)?.length, numbers.length)
})

void t.test(
  "a direct connection needs no translation after one through the host's load balancer",
  async (t) => {
    const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
    const write = createBalancerRules(platform, kernel, 'balancers')
    const address = '10.96.0.77'
    const pod = node.podIp(1)
    const targets = [{ ip: pod, port: 8080 }]
    const port = { id: 'web', address, protocol: 'udp', port: 80, affinitySeconds: undefined } as const
    t.teardown(() => write([], false))
    // The host has the address of the bridge on its route to the load balancers.
    await node.sh('node', `conntrack -F && ip route add ${address} dev br0`)
    await write([{ ...port, targets, serving: targets, sourceRanges: [] }], false)
    for (const [ip, toPort] of Object.entries({ [address]: 80, [pod]: 8080 })) {
      const send = `const s = dgram.createSocket('udp4').bind(40000); s.send('x', ${toPort}, '${ip}', () => s.close())`
      await node.sh('node', `'${process.execPath}' -e "${send}"`)
    }
    const replyPort = async (ip: string) =>
      Number(/.* dport=(\d+)/.exec(await node.sh('node', `conntrack -L -p udp -d ${ip}`))?.[1])
    t.equal(await replyPort(pod), 40_000)
    t.ok((await replyPort(address)) < 32_768)
  },
)
