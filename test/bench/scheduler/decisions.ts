/** Measures the scheduler's queue, cache and plugins in this process. A binding only updates the cache. */
import { selectorFromLabels } from '../../../lib/api/meta/selector.ts'
import type { Node, Pod } from '../../../lib/api/persisted.ts'
import { Cache } from '../../../lib/client/index.ts'
import { emptyClient } from '../../../lib/client/model/discovery.ts'
import { SimWorld } from '../../../lib/platform/sim/index.ts'
import { feedCore } from '../../../scheduler/cluster-events.ts'
import { defaultSchedulerSettings } from '../../../scheduler/configuration/plugin-selection.ts'
import { createSchedulerApi } from '../../../scheduler/scheduler-api.ts'
import { SchedulerCore } from '../../../scheduler/scheduler-core.ts'
import { StorageView } from '../../../scheduler/storage-view.ts'
import { emptyStorage } from '../../../scheduler/testing/empty-storage.ts'
import { zonedNode, benchPod, type SchedulingWorkload } from './workloads.ts'

const runningPerNode = 10

/**
 * CPU time per pod, in a cluster with ten pods of the workload per node.
 * @throws unless all pods are bound
 */
export async function decisionMicroseconds(
  workload: SchedulingWorkload,
  { nodes, pods }: { nodes: number; pods: number },
): Promise<number> {
  const world = new SimWorld(1n)
  const caches = { nodes: new Cache<Node>(), pods: new Cache<Pod>(), storage: emptyStorage() }
  let boundCount = 0
  const core = new SchedulerCore({
    updateCaches: async () => {},
    platform: world.startProcess({ name: 's1', machine: world.machine('s1') }).platform,
    api: {
      ...createSchedulerApi(emptyClient, () => {}),
      bind: async ({ pod }, nodeName) => {
        boundCount += 1
        caches.pods.apply({
          type: 'MODIFIED',
          object: { ...pod, spec: { ...pod.spec, nodeName } },
        })
      },
      patchStatus: async () => {},
    },
    settings: defaultSchedulerSettings(),
    listers: {
      disruptionBudgets: () => [],
      defaultSelector: ({ labels }) => selectorFromLabels(labels),
      namespaceLabels: () => ({}),
      storage: new StorageView(caches.storage),
    },
    findPod: (namespace, name) => caches.pods.get(namespace, name),
  })
  feedCore(core, caches)
  const running = nodes * runningPerNode
  const present = running + nodes * (workload.waitingPerNode ?? 0)
  for (let index = 0; index < nodes; index += 1)
    caches.nodes.apply({ type: 'ADDED', object: zonedNode(index) })
  for (let index = 0; index < present; index += 1) {
    const place =
      index < running ? { nodeName: `node-${index % nodes}` } : { schedulingGates: [{ name: 'later' }] }
    caches.pods.apply({ type: 'ADDED', object: benchPod(index, workload, place) })
  }
  const stop = new AbortController()
  void core.run(stop.signal)
  const before = process.cpuUsage()
  for (let index = 0; index < pods; index += 1)
    caches.pods.apply({ type: 'ADDED', object: benchPod(present + index, workload) })
  while (core.queue.lengths.active + core.queue.lengths.inFlight > 0) await world.run(100)
  const { user, system } = process.cpuUsage(before)
  stop.abort(new Error('the benchmark has ended'))
  if (boundCount !== pods)
    throw new Error(`${workload.name}: only ${boundCount} of ${pods} pods fit ${nodes} nodes`)
  return (user + system) / pods
}
