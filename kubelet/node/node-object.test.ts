import t from 'tap'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { TestApi } from '../../lib/client/testing/test-api.ts'
import { simIdentity } from '../../lib/platform/sim/index.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import {
  allocatableOf,
  nodeCapacityOf,
  comparableStatus,
  newNode,
  type NodeObservation,
  withNodeStatus,
} from './node-object.ts'

const world = new SimWorld(1n)
const { platform } = world.startProcess({ name: 'n1', machine: world.machine('n1') })
const gibibyte = 1024 ** 3

const observation: NodeObservation = {
  config: {
    nodeName: 'n1',
    client: new TestApi(platform.clock).client,
    rootDir: '/node',
    address: '10.0.0.1',
    port: 10_250,
    podCidr: '10.244.1.0/24',
    serverTls: simIdentity('ca', 'system:node:n1'),
    nodeLabels: { disk: 'ssd' },
  },
  facts: {
    cpuMillis: 2000,
    memoryBytes: 4 * gibibyte,
    hugePages: [1 << 30, 2 << 20].map((pageBytes) => ({ pageBytes, count: 0 })),
    ephemeralStorageBytes: 10 * gibibyte,
    architecture: 'amd64',
    operatingSystem: 'linux',
    kernelVersion: '6.1',
    osImage: 'Debian',
    machineId: '',
    bootId: '',
    systemUuid: '',
    hasAppArmor: false,
  },
  pressures: new Set(),
  runtime: { name: 'runc', version: 'runc://1.1.5', handlers: [''], isReal: true },
  images: [],
  problem: undefined,
  port: 10_250,
  nowMs: 1_767_225_600_000,
}

const conditions = (more: Partial<NodeObservation>) =>
  Object.fromEntries(
    (newNode({ ...observation, ...more }).status?.conditions ?? []).map(({ type, status, reason }) => [
      type,
      `${status} ${reason}`,
    ]),
  )

t.test('allocatable is capacity minus huge pages', async (t) => {
  const capacity = nodeCapacityOf(observation.config, observation.facts)
  t.match(capacity, { cpu: '2', memory: '4194304Ki', pods: '110' })
  t.match(allocatableOf({ ...capacity, 'hugepages-2Mi': '1Gi' }), { cpu: '2', memory: '3Gi' })
})

t.test('the node has its labels, addresses and pod range', async (t) => {
  const node = newNode(observation)
  t.match(node.metadata.labels, {
    'kubernetes.io/hostname': 'n1',
    'kubernetes.io/arch': 'amd64',
    disk: 'ssd',
  })
  t.equal(node.spec?.podCIDR, '10.244.1.0/24')
  t.match(node.status, {
    addresses: [
      { type: 'InternalIP', address: '10.0.0.1' },
      { type: 'Hostname', address: 'n1' },
    ],
    daemonEndpoints: { kubeletEndpoint: { Port: 10_250 } },
  })
})

t.test('a healthy node is Ready and has no pressure', async (t) => {
  t.same(conditions({}), {
    MemoryPressure: 'False KubeletHasSufficientMemory',
    DiskPressure: 'False KubeletHasNoDiskPressure',
    PIDPressure: 'False KubeletHasSufficientPID',
    Ready: 'True KubeletReady',
  })
})

t.test(
  'a missing dependency makes the node NotReady, and a low resource sets a pressure condition',
  async (t) => {
    t.equal(conditions({ problem: 'no CNI' }).Ready, 'False KubeletNotReady')
    t.match(conditions({ pressures: new Set(['Memory', 'Disk', 'PID'] as const) }), {
      MemoryPressure: /^True/,
      DiskPressure: /^True/,
      PIDPressure: /^True/,
      Ready: /^True/,
    })
  },
)

t.test('a heartbeat does not count as a status change', async (t) => {
  const first = newNode(observation)
  const later = withNodeStatus(first, { ...observation, nowMs: observation.nowMs + 10_000 })
  t.ok(deepEqual(comparableStatus(first), comparableStatus(later)))
  t.equal(
    later.status?.conditions?.[3]?.lastTransitionTime,
    first.status?.conditions?.[3]?.lastTransitionTime,
  )
  t.not(later.status?.conditions?.[3]?.lastHeartbeatTime, first.status?.conditions?.[3]?.lastHeartbeatTime)
})

t.test('extended resources patched into capacity become allocatable', async (t) => {
  const node = newNode(observation)
  const capacity = { ...node.status?.capacity, 'example.com/dongle': '4', cpu: '64' }
  const { status } = withNodeStatus({ ...node, status: { ...node.status, capacity } }, observation)
  t.match(status?.allocatable, { 'example.com/dongle': '4', cpu: '2' })
  t.match(status?.capacity, { 'example.com/dongle': '4', cpu: '2' })
})
