import t from 'tap'
import type { NetworkLink } from '../../lib/faults/links.ts'
import type { ActiveFault } from '../../lib/faults/active/active-fault.ts'
import { parsePartition } from '../../lib/faults/active/partition.ts'
import { processLayoutOf } from '../definition/machines.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { machineStatus } from './machine-status.ts'
import type { ProcessObservation } from './observation.ts'

const cluster = planCluster({
  ...{ name: 'blue', id: 'abc123', token: 'secret', createdAt: '', skediaVersion: '', basePort: 6443 },
  shape: { members: 5, apiservers: 5, nodes: 5, fakeNodes: 0, hasMachines: true },
  runtime: { kind: 'fake' },
  networkIndex: undefined,
})

function statusWith(
  {
    down = /^$/,
    links = [],
    args,
    faults = [],
  }: { faults?: ActiveFault[]; down?: RegExp; links?: NetworkLink[]; args?: string[] },
  members = 2,
) {
  const observations = cluster.processes.map(
    ({ name, kind }): ProcessObservation => ({
      view: {
        ...{ pid: 7, isPaused: false, restarts: 0, lastExit: undefined, startedMs: 0, failuresInRow: 0 },
        ...{ name, kind, args },
        phase: down.test(name) ? 'down' : 'running',
      },
      health: down.test(name) ? undefined : { name, ready: true },
      isCut: false,
    }),
  )
  return machineStatus({ cluster, observations, faults, impairments: [{ kind: 'cut', links }] }, members)
}

void t.test('the scarcest component decides how many machines can be lost', async (t) => {
  t.equal(statusWith({}).toleratesLosingMachines, 2)
  t.equal(statusWith({ down: /m1/ }, 1).toleratesLosingMachines, 1)
  for (const letter of 'acsn')
    t.same(
      [2, 3, 4, 5].map(
        (count) => statusWith({ down: new RegExp(`${letter}[1-${count}]`) }).toleratesLosingMachines,
      ),
      [2, 1, 0, 0],
    )
})

void t.test('an apiserver counts only for the clients that know and reach it', async (t) => {
  const args = ['--master=https://127.0.0.1:6444,https://127.0.0.1:6445']
  t.equal(statusWith({ args }).toleratesLosingMachines, 1)
  t.equal(statusWith({ down: /a[123]/, links: [['supervisor', 'a4']] }).toleratesLosingMachines, 0)
})

void t.test('a node that a partition separates from the API does not count', async (t) => {
  const groups = parsePartition(processLayoutOf(cluster), [['node/n1', 'node/n2', 'node/n3'], ['api']])
  t.equal(statusWith({ faults: [{ kind: 'partition', id: 1, groups }] }).toleratesLosingMachines, 1)
})

void t.test('a machine is down only if all of its processes are', async (t) => {
  t.same(
    statusWith({ down: /2|n3/ }).machines?.map(({ state }) => state),
    ['up', 'down', 'up', 'up', 'up'],
  )
})
