import t from 'tap'
import type { ClusterFile } from '../definition/cluster-file.ts'
import { planCluster, replan } from '../definition/cluster-plan.ts'
import { machinesOf } from '../definition/machines.ts'
import { planCertificates } from '../state/pki/certificate-plan.ts'
import { resolveShape, type ShapeOptions } from './shape.ts'

function up(requested: ShapeOptions, previous?: ClusterFile, networkIndex?: number): ClusterFile {
  return planCluster({
    ...{ name: 'blue', id: 'abc123', token: 'secret', createdAt: '', skediaVersion: '', basePort: 6443 },
    shape: resolveShape(requested, previous),
    runtime: { kind: networkIndex === undefined ? 'fake' : 'runc' },
    networkIndex,
    previous,
  })
}

const layoutOf = (cluster: ClusterFile) => machinesOf(cluster).map(({ processes }) => processes.join(' '))
const full = (number: number) => 'm# a# c# s# n# p#'.replaceAll('#', `${number}`)
const three = up({ machines: 3 })

void t.test('each local machine has one of each component', async (t) => {
  t.same(layoutOf(three), [1, 2, 3].map(full))
  t.same(layoutOf(up({ machines: 5, fakeNodes: 2 })), [1, 2, 3, 4, 5].map(full))
  t.same(layoutOf(up({ machines: 3 }, up({}))), layoutOf(three), 'also in a cluster that had none')
})

void t.test('every process of the default cluster keeps its name and ports on local machines', async (t) => {
  for (const networkIndex of [undefined, 0]) {
    const { processes } = up({ machines: 3 }, undefined, networkIndex)
    for (const spec of up({}, undefined, networkIndex).processes)
      t.same(
        processes.find(({ name }) => name === spec.name),
        spec,
      )
    const addresses = processes.flatMap(({ host, ports }) =>
      Object.values(ports).map((port) => `${host}:${port}`),
    )
    t.equal(new Set(addresses).size, addresses.length)
  }
})

void t.test('the default of npm start applies only to a new cluster with no chosen components', async (t) => {
  t.same(up({ defaultMachines: 3 }), three)
  t.same(up({ defaultMachines: 3 }, up({})), up({}))
  for (const choice of [{ minimal: true }, { members: 5 }, { apiservers: 1 }, { nodes: 0 }, { machines: 5 }])
    t.same(up({ defaultMachines: 3, ...choice }), up(choice))
})

void t.test('a member comes and goes with its control plane, and a restart changes nothing', async (t) => {
  const changed = replan(three, { memberNumbers: [2, 3, 4] })
  t.same(layoutOf(changed), ['n1 p1', ...[2, 3, 4].map(full)])
  t.same(up({}, changed), changed)
  t.same(up({ machines: 3 }, changed), changed)
  t.same(layoutOf(up({ nodes: 3 }, changed)), [2, 3, 4].map(full), 'a lower count drops only workers')
})

void t.test('options that contradict local machines are refused', async (t) => {
  const conflicts = [
    { minimal: true },
    { members: 5 },
    { apiservers: 2 },
    { nodes: 1 },
    { etcd: { servers: [] } },
  ]
  for (const conflict of conflicts) {
    t.throws(() => up({ machines: 3, ...conflict }), /cannot combine --.* with --machines 3/)
    t.throws(() => up(conflict, three), /cannot/)
  }
  t.throws(() => up({ machines: 5 }, three), { code: 'E_MEMBERS_FIXED' })
})

void t.test("the apiservers' certificate is valid for a machine that is added later", async (t) => {
  const certificate = planCertificates(up({ machines: 3 }, undefined, 0)).find(
    ({ name }) => name === 'apiserver',
  )
  t.ok(certificate?.ipAddresses?.includes('10.64.0.4'))
})
