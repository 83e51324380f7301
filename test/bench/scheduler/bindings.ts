/**
 * Measures a scheduler process's bindings per second, through a real API server and store. Nodes have no
 * kubelets. All pods are pending before the scheduler starts, and time runs from the first observed binding
 * to the last. CPU time includes startup, because many pods are scheduled before the first binding is
 * observed.
 */
import { writeFileSync } from 'node:fs'
import { nodes } from '../../../lib/api/core/node.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { serviceAccounts } from '../../../lib/api/core/service-account.ts'
import { type ComponentClient, createInformers } from '../../../lib/client/index.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import type { E2eCluster } from '../../e2e/cluster.ts'
import {
  type ChildCommand,
  cpuMicroseconds,
  end,
  pidOf,
  startChild,
  pollUntil,
} from '../../../harness/real/children.ts'
import { bin, printHeading, printRow, withCluster } from '../driver.ts'
import { zonedNode, benchPod } from './workloads.ts'

export interface BindingOptions {
  readonly nodes: readonly number[]
  readonly pods: number
  readonly kubeScheduler?: string
  readonly port: number
}

interface Rate {
  readonly podsPerSecond: number
  readonly cpuMsPerPod: number
}

const writers = 32
const timeoutMs = 300_000
/** Without a kubelet, a node keeps the taint that it is created with. */
const tolerations = [{ key: 'node.kubernetes.io/not-ready', operator: 'Exists' }]

/** Prints a row for each size and scheduler. */
export async function benchBindings(options: BindingOptions): Promise<void> {
  if (options.pods < 2) throw new Error('a rate needs --pods of 2 or more')
  printHeading(['nodes', 'scheduler', 'bindings per second', 'scheduler CPU ms per pod'])
  await withCluster(options.port, async (cluster, user) => {
    await cluster.create('--members=1', '--apiservers=1', '--nodes=0', '--runtime=fake')
    const { client } = user
    await cluster.waitFor('the default account', 60_000, () =>
      client.resource(serviceAccounts, 'default').get('default'),
    )
    for (const name of ['c1', 'c2', 's1', 's2']) await cluster.mustSkedia('kill', name, '--no-measure')
    let present = 0
    for (const size of options.nodes.toSorted((a, b) => a - b)) {
      await forEachIndex(size - present, (index) =>
        client.resource(nodes).create(unsaved(zonedNode(present + index))),
      )
      present = size
      for (const command of schedulerCommands(cluster, options)) {
        const rate = await measure(cluster.platform, client, command, options.pods)
        printRow([size, command.name, rate.podsPerSecond.toFixed(0), rate.cpuMsPerPod.toFixed(2)])
      }
    }
  })
}

/**
 * Both schedulers read the same configuration file, which lifts kube-scheduler's limit of 50 requests a
 * second.
 */
function schedulerCommands(
  { dir, kubeconfig }: E2eCluster,
  { kubeScheduler }: BindingOptions,
): readonly ChildCommand[] {
  const path = `${dir}/bench-scheduler.json`
  const configuration = {
    apiVersion: 'kubescheduler.config.k8s.io/v1',
    kind: 'KubeSchedulerConfiguration',
    clientConnection: { kubeconfig, qps: -1 },
    leaderElection: { leaderElect: false },
  }
  writeFileSync(path, JSON.stringify(configuration))
  const ours = {
    name: 'skedia',
    path: process.execPath,
    args: [bin, 'scheduler', `--config=${path}`],
    directory: dir,
  }
  if (kubeScheduler === undefined) return [ours]
  return [
    ours,
    {
      name: 'kube-scheduler',
      path: kubeScheduler,
      args: [`--config=${path}`, '--secure-port=0'],
      directory: dir,
    },
  ]
}

async function measure(
  platform: Platform,
  client: ComponentClient,
  command: ChildCommand,
  count: number,
): Promise<Rate> {
  const resource = client.resource(pods, 'default')
  await forEachIndex(count, (index) => resource.create(unsaved(benchPod(index, {}, { tolerations }))))
  const rate = await timeBindings(platform, client, command, count)
  await forEachIndex(count, (index) => resource.delete(`pod-${index}`, { gracePeriodSeconds: 0 }))
  return rate
}

/** Uses an informer, because a plain watch may be dropped under this load. */
async function timeBindings(
  platform: Platform,
  client: ComponentClient,
  command: ChildCommand,
  count: number,
): Promise<Rate> {
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const informers = createInformers(platform, client, tasks)
  let bound = 0
  informers.for(pods, { namespace: 'default', fieldSelector: 'spec.nodeName!=' }).onChange({
    add: () => {
      bound += 1
    },
  })
  informers.start()
  const child = startChild(command)
  const reach = async (wanted: number) => {
    await pollUntil(`${command.name} binds ${wanted} pods`, async () => bound >= wanted, {
      timeoutMs,
      everyMs: 5,
    })
    return performance.now()
  }
  try {
    const firstMs = await reach(1)
    const lastMs = await reach(count)
    return {
      podsPerSecond: (1000 * count) / (lastMs - firstMs),
      cpuMsPerPod: cpuMicroseconds(pidOf(child)) / 1000 / count,
    }
  } finally {
    await end(child)
    await tasks.close()
  }
}

/**
 * Clears the resourceVersion. The workloads build objects that look stored, and the apiserver refuses to
 * create an object that has a resourceVersion.
 */
function unsaved<T extends { readonly metadata: object }>(object: T): T {
  return { ...object, metadata: { ...object.metadata, resourceVersion: '' } }
}

async function forEachIndex(count: number, write: (index: number) => Promise<unknown>): Promise<void> {
  const writer = async (_: unknown, first: number) => {
    for (let index = first; index < count; index += writers) await write(index)
  }
  await Promise.all(Array.from({ length: writers }, writer))
}
