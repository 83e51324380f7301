import t from 'tap'
import { nodes } from '../../lib/api/core/node.ts'
import { services } from '../../lib/api/core/service.ts'
import { parseIpBlock } from '../../lib/api/meta/ip-address.ts'
import type { Node, Service, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import type { ServiceSpec } from '../../lib/api/types.ts'
import { startControllerManager } from '../index.ts'
import { TestWorld } from '../../lib/client/testing/world.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { cloudControllers, createLocalCloud } from './index.ts'
import { chooseBalancerAddress, parseRoutes } from './local-cloud.ts'
import { initializationPatch } from './node-controller.ts'
import { routesOf } from './route-controller.ts'
import { balancedNodes, balancerCleanupFinalizer, wantsLoadBalancer } from './service-controller.ts'

const serviceOf = (name: string, spec: Partial<ServiceSpec> = {}, ip?: string): Service =>
  persisted<Unsaved<Service>>({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: persistedMeta({ name, namespace: 'default', uid: `uid-${name}` }),
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
    status: { loadBalancer: ip === undefined ? {} : { ingress: [{ ip }] } },
  })

const nodeOf = (name: string, address: string, isReady = true, labels = {}): Node => ({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: persistedMeta({ name, labels }),
  spec: { podCIDR: `10.244.${address.at(-1)}.0/24` },
  status: {
    addresses: [{ type: 'InternalIP', address }],
    conditions: [{ type: 'Ready', status: isReady ? 'True' : 'Unknown' }],
  },
})

const names = (all: readonly Node[]) => all.map(({ metadata }) => metadata.name)

void t.test('a load balancer gets the lowest free address or the requested one, and keeps it', async (t) => {
  const range = parseIpBlock('10.64.128.0/29')
  if (range === undefined) throw new Error('no range')
  const others = [1, 2, 4].map((last) => serviceOf(`s${last}`, {}, `10.64.128.${last}`))
  t.equal(chooseBalancerAddress(range, serviceOf('new'), others), '10.64.128.3')
  t.equal(chooseBalancerAddress(range, serviceOf('old', {}, '10.64.128.6'), others), '10.64.128.6')
  t.equal(
    chooseBalancerAddress(range, serviceOf('new', { loadBalancerIP: '10.64.128.5' }), others),
    '10.64.128.5',
  )
  t.throws(
    () => chooseBalancerAddress(range, serviceOf('new', { loadBalancerIP: '10.64.128.2' }), others),
    /in use/,
  )
  t.throws(
    () => chooseBalancerAddress(range, serviceOf('new', { loadBalancerIP: '10.0.0.1' }), others),
    /range/,
  )
  const all = [3, 5, 6].map((last) => serviceOf(`s${last}`, {}, `10.64.128.${last}`))
  t.throws(
    () => chooseBalancerAddress(range, serviceOf('new'), [...others, ...all]),
    /all load balancer addresses are in use/,
  )
})

void t.test('only a LoadBalancer Service without a class gets a load balancer', async (t) => {
  t.equal(wantsLoadBalancer(serviceOf('a')), true)
  t.equal(wantsLoadBalancer(serviceOf('a', { type: 'NodePort' })), false)
  t.equal(wantsLoadBalancer(serviceOf('a', { loadBalancerClass: 'example.com/metal' })), false)
})

void t.test('traffic goes to unready nodes only if no node is ready', async (t) => {
  const excluded = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
  const all = [
    nodeOf('a', '10.64.0.1'),
    nodeOf('b', '10.64.0.2', false),
    nodeOf('c', '10.64.0.3', true, excluded),
  ]
  t.same(names(balancedNodes(all, serviceOf('s'))), ['a'])
  t.same(names(balancedNodes(all.slice(1), serviceOf('s'))), ['b'])
  t.same(names(balancedNodes(all, serviceOf('s', { externalTrafficPolicy: 'Local' }))), ['a', 'b'])
})

void t.test('a new Node gets its provider ID and loses the uninitialized taint', async (t) => {
  const taints = [
    { key: 'node.cloudprovider.kubernetes.io/uninitialized', effect: 'NoSchedule' },
    { key: 'a', effect: 'NoSchedule' },
  ]
  const node = { ...nodeOf('a', '10.64.0.1'), spec: { taints } }
  t.match(initializationPatch(node, { providerId: 'x://a', addresses: [], zone: 'z1' }), {
    metadata: { labels: { 'topology.kubernetes.io/zone': 'z1' } },
    spec: { providerID: 'x://a', taints: [{ key: 'a' }] },
  })
  t.same(routesOf(nodeOf('a', '10.64.0.1')), [{ destinationCidr: '10.244.1.0/24', nodeAddress: '10.64.0.1' }])
  t.same(parseRoutes('10.64.0.0/16 proto kernel scope link\n10.244.1.0/24 via 10.64.0.11 \n'), [
    { destinationCidr: '10.244.1.0/24', nodeAddress: '10.64.0.11' },
  ])
})

void t.test(
  'the address appears within a second, is routed to the nodes, and is removed with the Service',
  async (t) => {
    const world = await new TestWorld(1n).serve()
    const { process, client } = world.client('c1')
    const commands: string[] = []
    const processes: Processes = {
      ...process.platform.processes,
      run: async ({ command, args }) => {
        commands.push([command, ...args].join(' '))
        return { code: 0, signal: undefined, stdout: '', stderr: '' }
      },
    }
    const platform = { ...process.platform, processes }
    const cloud = createLocalCloud(platform, { balancerRange: '10.64.128.0/17', bridge: 'br0' })
    const controllers = cloudControllers(cloud)
    world.api.set(nodes, nodeOf('n1', '10.64.0.1'))
    world.api.set(nodes, nodeOf('n2', '10.64.0.2'))
    await startControllerManager(platform, {
      identity: 'c1',
      client,
      rootCa: 'CA',
      controllers: controllers.map(({ name }) => name),
      cloudControllers: controllers,
    })
    await world.until(() => commands.length > 0, 'the first term')
    const current = () => world.api.all(services)[0]
    const { uid: _uid, ...metadata } = serviceOf('web').metadata
    world.api.set(services, { ...serviceOf('web'), metadata })
    await world.until(() => current()?.status.loadBalancer?.ingress !== undefined, 'the address', 1_000)
    t.same(current()?.status.loadBalancer?.ingress, [{ ip: '10.64.128.1', ipMode: 'VIP' }])
    t.same(current()?.metadata.finalizers, [balancerCleanupFinalizer])
    t.ok(
      commands.includes(
        'ip route replace 10.64.128.1/32 nexthop via 10.64.0.1 dev br0 nexthop via 10.64.0.2 dev br0',
      ),
    )
    world.client('10.64.0.1')
    world.network.links.cut('c1', '10.64.0.2')
    const remaining = 'ip route replace 10.64.128.1/32 nexthop via 10.64.0.1 dev br0'
    await world.until(() => commands.at(-1) === remaining, 'the route to leave a silent node', 3_000)
    world.api.change(services, 'default', 'web', (known) => ({
      ...known,
      spec: { ...known.spec, type: 'ClusterIP' },
    }))
    await world.until(() => !current()?.metadata.finalizers?.length, 'the end', 1_000)
    t.same(current()?.status.loadBalancer?.ingress, undefined)
    t.equal(commands.at(-1), 'ip route del 10.64.128.1/32')
    t.same(world.violations, [])
  },
)
