/** Needs root, ip and nft: creates a cluster's network, uses it and removes it. */
import { existsSync, readdirSync } from 'node:fs'
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { hostRules } from './network-plan.ts'
import { chooseNetworkIndex, ensureNodeNetwork, keptNodeTables, removeNodeNetwork } from './node-network.ts'
import { createTableKeeper } from './table-keeper.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })

async function output(command: string, args: readonly string[]): Promise<string> {
  return (await platform.processes.run({ command, args, timeoutMs: 10_000, allowFailure: true })).stdout
}

function planNetwork(id: string, networkIndex: number) {
  const { network } = planCluster({
    name: 'kernel-test',
    id,
    token: 't',
    createdAt: '',
    skediaVersion: '',
    shape: { members: 1, apiservers: 1, nodes: 2, fakeNodes: 0 },
    basePort: 6443,
    runtime: { kind: 'runc' },
    networkIndex,
  })
  return defined(network, 'a network')
}

void t.test('a download arrives over an uplink that silently drops full-sized packets', async (t) => {
  const network = planNetwork('abcdef', 0)
  const { bridge, bridgeAddress } = network
  const { address } = defined(network.nodes[0], 'a node')
  // The answer fits one packet of the server's link, and that is too large for the host's end.
  const script = `
    mount -t tmpfs tmpfs /run
    ip netns add node; ip netns add server
    ip link add ${bridge} up type veth peer name eth0 netns node
    ip link add uplink up mtu 1400 type veth peer name eth0 mtu 1500 netns server
    ip addr add ${bridgeAddress}/16 dev ${bridge}; ip addr add 192.0.2.1/24 dev uplink
    ip -n node link set eth0 up; ip -n node addr add ${address}/16 dev eth0
    ip -n node route add default via ${bridgeAddress}
    ip -n server link set eth0 up; ip -n server addr add 192.0.2.2/24 dev eth0
    echo 1 > /proc/sys/net/ipv4/ip_forward
    echo "$0" | nft -f -
    ip netns exec server perl -MIO::Socket::INET -e '$| = 1; alarm 20;
      $server = IO::Socket::INET->new(LocalPort => 80, Listen => 1); print "\\n";
      print { $server->accept } "x" x 1440' |
    ip netns exec node perl -MIO::Socket::INET -e 'alarm 20; <STDIN>;
      print length readline IO::Socket::INET->new("192.0.2.2:80")'`
  const args = ['--net', '--mount', 'sh', '-ec', script, hostRules(network, { basePort: 6443 })]
  t.match(await platform.processes.run({ command: 'unshare', args, timeoutMs: 60_000, allowFailure: true }), {
    stdout: '1440',
    stderr: /^$/,
  })
})

void t.test('two nodes reach each other and the host; afterwards nothing is left', async (t) => {
  const id = Array.from(platform.random.bytes(3), (byte) => byte.toString(16).padStart(2, '0')).join('')
  const network = planNetwork(id, await chooseNetworkIndex(platform, new Set()))
  t.teardown(async () => {
    await removeNodeNetwork(platform, network)
  })

  await ensureNodeNetwork(platform, network, 6443)
  await ensureNodeNetwork(platform, network, 6443)
  t.pass('creating it is idempotent')
  const [one, two] = network.nodes
  if (one === undefined || two === undefined) throw new Error('no nodes were planned')
  const routes = await output('ip', ['-n', one.namespace, 'route'])
  t.match(routes, new RegExp(`default via ${network.bridgeAddress}`))
  t.match(routes, new RegExp(`${two.podCidr} via ${two.address}`))
  t.match(
    await output('ip', ['route']),
    new RegExp(`${one.podCidr} via ${one.address} dev ${network.bridge}`),
  )

  const listening = platform.network.listenBytes({
    address: { host: network.bridgeAddress, port: 0 },
    onConnection: (connection) => connection.cancel(),
  })
  const { address, close } = await listening
  const dial = `require('net').connect(${address.port}, '${address.host}').on('connect', () => process.exit(0)).on('error', () => process.exit(1))`
  const dialled = await platform.processes.run({
    command: 'nsenter',
    args: [`--net=/run/netns/${one.namespace}`, process.execPath, '-e', dial],
    timeoutMs: 10_000,
    allowFailure: true,
  })
  t.equal(dialled.code, 0, 'a node reaches the host at the bridge')
  await close()

  const keep = createTableKeeper(platform)
  const inNode = async (script: string) => {
    const args = [`--net=/run/netns/${two.namespace}`, 'sh', '-ec', script]
    return (await platform.processes.run({ command: 'nsenter', args, timeoutMs: 10_000 })).stdout
  }
  const stateAfter = async (damage: string, flags = '') => {
    await inNode(damage)
    await keep(keptNodeTables(network, 6443))
    return inNode(`nft ${flags} list ruleset; cat /proc/sys/net/ipv4/ip_forward`)
  }
  const intact = await stateAfter('true')
  for (const damage of [
    'nft flush ruleset',
    "nft 'flush chain skedia_node stub_resolver; add rule skedia_node stub_resolver accept'",
    'echo 0 > /proc/sys/net/ipv4/ip_forward',
  ])
    t.equal(await stateAfter(damage), intact, damage)
  t.equal(await stateAfter('true', '--handle'), await stateAfter('true', '--handle'), 'an intact table stays')

  await removeNodeNetwork(platform, network)
  t.notOk(existsSync(`/sys/class/net/${network.bridge}`), 'no bridge')
  t.same(
    readdirSync('/run/netns').filter((name) => name.includes(id)),
    [],
    'no namespace',
  )
  t.notMatch(await output('ip', ['route']), new RegExp(network.bridge), 'no route')
})
