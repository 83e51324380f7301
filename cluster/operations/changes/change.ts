/** Changes a running cluster: gathers the facts that the planners need, and performs their steps. */
import { nodes } from '../../../lib/api/core/node.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { isNotFound } from '../../../lib/api/meta/status.ts'
import type { Pod } from '../../../lib/api/types.ts'
import type { ComponentClient } from '../../../lib/client/index.ts'
import { messageOf, unreachable } from '../../../lib/platform/assert.ts'
import { affecting, obstaclesIn, requireNoObstacle } from '../obstacles.ts'
import type { ClusterCalls } from '../../../store/index.ts'
import { writeConfiguration } from '../../definition/configuration.ts'
import { replan } from '../../definition/cluster-plan.ts'
import { removedError, withRunningMachine, withoutMachine } from '../../definition/machine-list.ts'
import { findClientCopy, writeClientCopy } from '../../state/kubeconfig/client-copy.ts'
import { removeNodes } from '../../network/node-cleanup.ts'
import { ensureNodeNetwork } from '../../network/node-network.ts'
import { insideVirtualHost } from '../../network/rootless/virtual-host.ts'
import { setAside } from '../../state/store/member-data.ts'
import { withApi, withStoreMember } from '../../state/store/admin-clients.ts'
import { namesOfReadyNodes } from '../../supervisor/readiness.ts'
import { type ChangeIntent, type Reset, type KeyRotation } from '../../state/directory/intent.ts'
import type { JournalProgress } from '../../state/directory/journal.ts'
import type { ManagedCluster } from '../managed-cluster.ts'
import type { ClusterOperation } from '../runner.ts'
import { once } from '../step.ts'
import { type ChangeStep, type Facts, type Next, planRestarts } from './change-step.ts'
import {
  planAddressChange,
  planApiClients,
  planLocalMachineAdd,
  planLocalMachineRemove,
  planMachineRemove,
} from './machine-plans.ts'
import { planMemberAdd, planMemberRemove, planMemberReplace } from './member-plans.ts'
import { planNodeAdd, planNodeRemove } from './node-plans.ts'
import { nodeNameOfId } from '../../definition/node-identity.ts'

export function changeOperation(
  managed: ManagedCluster,
  change: Exclude<ChangeIntent, Reset | KeyRotation>,
): ClusterOperation<Facts, ChangeStep> {
  const isRemoval = change.kind === 'node remove' || change.kind === 'machine remove'
  const isDraining = isRemoval && !change.isForced
  return {
    observe: (timeoutMs) => observe(managed, change, timeoutMs),
    plan: (facts, progress) => planChange(facts, change, progress),
    perform: (step, timeoutMs) => perform(managed, step, timeoutMs),
    ...(isDraining && {
      // There is nothing to undo. The text tells the user what remains.
      undo: async () => 'nothing was removed, but its node may stay cordoned (--force skips the drain)',
    }),
  }
}

function planChange(
  facts: Facts,
  change: Exclude<ChangeIntent, Reset | KeyRotation>,
  progress: JournalProgress,
): Next {
  switch (change.kind) {
    case 'member add':
      return facts.cluster.shape.hasMachines
        ? planLocalMachineAdd(facts, change, progress)
        : planMemberAdd(facts, change)
    case 'member remove':
      return planMemberRemove(facts, change, progress) ?? planApiClients(facts, progress)
    case 'member replace':
      return planMemberReplace(facts, change, progress)
    case 'node add':
      return planNodeAdd(facts, change.name, progress)
    case 'node remove':
      // Only the removal of a local machine has `aside`, the place for its store member's data.
      return 'aside' in change
        ? planLocalMachineRemove(facts, change, progress)
        : planNodeRemove(facts, change, progress)
    case 'machine remove':
      return planMachineRemove(facts, change, progress)
    case 'address change':
      return planAddressChange(facts)
    case 'certificate renewal':
      return (
        once<ChangeStep>(progress, { kind: 'issue-certificates', name: 'issue the certificates' }) ??
        planRestarts(facts, progress, change.users)
      )
  }
}

async function observe(managed: ManagedCluster, change: ChangeIntent, timeoutMs: number): Promise<Facts> {
  const { platform, supervisor, paths } = managed
  const movesMemberData = 'aside' in change
  const isNodeChange = change.kind === 'node add' || change.kind === 'node remove'
  const concernsStore = movesMemberData || (!isNodeChange && change.kind !== 'certificate renewal')
  // A change that changes nothing refreshes the registry of machines. A machine that was removed a moment ago
  // must not add its member again.
  if (concernsStore) await supervisor.remote?.changeRegistry((registry) => registry, timeoutMs)
  if (managed.cluster.isRemoved) throw removedError(managed.cluster)
  const members =
    concernsStore && managed.cluster.etcd === undefined
      ? await withStoreMember(platform, managed, async (member) => member.members, timeoutMs)
      : []
  const processes = await supervisor.observe()
  const { remote } = supervisor
  return {
    cluster: managed.cluster,
    status: await supervisor.status([...processes, ...(remote?.state().observations ?? [])]),
    processes,
    members,
    data: platform.disk.list(paths.data),
    reachable: remote?.reachable() ?? [],
    awaitsHeartbeats: remote?.state().isNew ?? false,
  }
}

async function perform(managed: ManagedCluster, step: ChangeStep, timeoutMs: number): Promise<void> {
  const { platform, supervisor } = managed
  const onStore = (call: (calls: ClusterCalls) => Promise<unknown>) =>
    withStoreMember(
      platform,
      managed,
      async ({ calls }) => {
        await call(calls)
      },
      timeoutMs,
    )
  switch (step.kind) {
    case 'define':
      return managed.update((cluster) => replan(cluster, step.changes))
    case 'restart':
    case 'start':
      await supervisor.stopProcess(step.process)
      return supervisor.start(({ name }) => name === step.process)
    case 'set-aside':
      if (managed.cluster.processes.some(({ name }) => name === step.member))
        await supervisor.stopProcess(step.member)
      return setAside(managed, [step.member], step.directory)
    case 'add-learner':
      return onStore((calls) => calls.addLearner(step.peerUrl))
    case 'promote':
      return onStore((calls) => calls.promote(step.id))
    case 'remove-member':
      return onStore((calls) => calls.remove(step.id))
    case 'publish-url':
      return onStore((calls) => calls.update(step.id, step.peerUrl))
    case 'register':
      return managed
        .otherMachines()
        .changeRegistry((registry) => withRunningMachine(registry, step.machine), timeoutMs)
    case 'unregister':
      return managed
        .otherMachines()
        .changeRegistry((registry) => withoutMachine(registry, step.machine), timeoutMs)
    case 'send-registry':
      return managed.otherMachines().sendRegistry(timeoutMs)
    case 'drain':
      return drain(managed, step.node)
    case 'await-node':
      return withApi(platform, managed, (api) =>
        requireReadyNode(api, nodeNameOfId(managed.cluster, step.node)),
      )
    case 'delete-node':
      return withApi(platform, managed, (api) => deleteNode(api, step.node))
    case 'clean-node':
      return cleanNode(managed, step.node)
    case 'create-network':
      return createNetwork(managed)
    case 'issue-certificates':
      return issueCertificates(managed)
    default:
      return unreachable(step)
  }
}

/**
 * Drains the node. If that fails, it reports a stopped or cut-off kubelet as the cause, because evicted
 * pods cannot terminate without their kubelet.
 */
async function drain(managed: ManagedCluster, node: string): Promise<void> {
  const { platform, supervisor, cluster } = managed
  try {
    await withApi(platform, managed, (api) => drainNode(api, nodeNameOfId(cluster, node)))
  } catch (error) {
    const status = await supervisor.status()
    // A joined machine that was lost meanwhile is no obstacle. The next plan removes it without a drain.
    if (status.machines?.some(({ name, state }) => name === node && state === 'unreachable')) throw error
    const obstacles = affecting(obstaclesIn(cluster, status), [node])
    // An obstacle explains the failure better than the original error does.
    requireNoObstacle(`cannot drain ${node}`, obstacles)
    throw error
  }
}

async function cleanNode(managed: ManagedCluster, node: string): Promise<void> {
  const { platform, supervisor, cluster, dir } = managed
  const own = cluster.processes.filter((spec) => spec.node === node)
  await Promise.all(own.map(({ name }) => supervisor.stopProcess(name)))
  await withApi(platform, managed, (api) => deleteNode(api, nodeNameOfId(cluster, node)))
  await removeNodes(platform, { cluster, dir, node })
}

async function createNetwork({
  platform,
  cluster: { network, runtime, basePort },
  dir,
}: ManagedCluster): Promise<void> {
  if (network)
    await ensureNodeNetwork(runtime.rootless ? insideVirtualHost(platform, dir) : platform, network, basePort)
}

export async function issueCertificates(managed: ManagedCluster): Promise<void> {
  const { platform, certificates } = managed
  const renewed = await certificates.ensure(managed.cluster, platform.clock.wallMs())
  writeConfiguration(platform.files, managed)
  try {
    if (findClientCopy(platform.files, managed.dir)) writeClientCopy(managed.shell, platform.files, managed)
  } catch (error) {
    managed.note(`cannot update the user's copy of the credentials: ${messageOf(error)}`)
  }
  if (renewed.length > 0) managed.note(`renewed certificates: ${renewed.join(' ')}`)
}

/**
 * Cordons the node and evicts its pods, within their PodDisruptionBudgets. @throws Error while any remains
 */
async function drainNode(api: ComponentClient, name: string): Promise<void> {
  await api
    .resource(nodes)
    .patch(name, { spec: { unschedulable: true } }, { type: 'merge' })
    .catch(ignoreNotFound)
  const { items } = await api.resource(pods).list({ fieldSelector: `spec.nodeName=${name}` })
  const remaining = items.filter(isEvictable).map(({ metadata }) => metadata)
  await Promise.all(
    remaining
      .filter((pod) => pod.deletionTimestamp === undefined)
      .map((pod) => {
        const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: pod.name } }
        return api.resource(pods, pod.namespace).createSubresource(pod.name, 'eviction', eviction)
      }),
  )
  if (remaining[0]) throw new Error(`${remaining.length} pods remain, such as ${remaining[0].name}`)
}

/** @throws Error */
async function requireReadyNode(api: ComponentClient, name: string): Promise<void> {
  if (!namesOfReadyNodes(await api.resource(nodes).list()).includes(name))
    throw new Error(`node ${name} is not Ready`)
}

async function deleteNode(api: ComponentClient, name: string): Promise<void> {
  await api.resource(nodes).delete(name).catch(ignoreNotFound)
}

function isEvictable({ metadata }: Pod): boolean {
  const isMirror = metadata.annotations?.['kubernetes.io/config.mirror'] !== undefined
  return !isMirror && !metadata.ownerReferences?.some(({ kind }) => kind === 'DaemonSet')
}

function ignoreNotFound(error: unknown): void {
  if (!isNotFound(error)) throw error
}
