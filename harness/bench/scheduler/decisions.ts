/** Measures the scheduler's queue, cache and plugins in this process, against an in-memory API. */
import { selectorFromLabels } from '../../../api/meta/selector.ts'
import { SimWorld } from '../../../platform/sim/index.ts'
import { FakeCluster } from '../../../scheduler/testing/fake-cluster.ts'
import { benchNode, benchPod, type Workload } from './workloads.ts'

const runningPerNode = 10

/**
 * CPU time per pod, in a cluster with ten pods of the workload per node.
 * @throws unless all pods are bound
 */
export async function decisionMicroseconds(
  workload: Workload,
  { nodes, pods }: { nodes: number; pods: number },
): Promise<number> {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 's1', machine: world.machine('s1') })
  const cluster = new FakeCluster({ platform, run: (durationMs) => world.run(durationMs) })
  cluster.selectorOf = ({ labels }) => selectorFromLabels(labels)
  const running = nodes * runningPerNode
  const present = running + nodes * (workload.waitingPerNode ?? 0)
  for (let index = 0; index < nodes; index += 1) cluster.setNode(benchNode(index))
  for (let index = 0; index < present; index += 1) {
    const place =
      index < running ? { nodeName: `node-${index % nodes}` } : { schedulingGates: [{ name: 'later' }] }
    cluster.podCache.apply({ type: 'ADDED', object: benchPod(index, workload, place) })
  }
  const before = process.cpuUsage()
  for (let index = 0; index < pods; index += 1) cluster.setPod(benchPod(present + index, workload))
  await cluster.runUntilIdle()
  const { user, system } = process.cpuUsage(before)
  await cluster.close()
  if (cluster.bindings.length !== pods)
    throw new Error(`${workload.name}: only ${cluster.bindings.length} of ${pods} pods fit ${nodes} nodes`)
  return (user + system) / pods
}
