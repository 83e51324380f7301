/** What `skedia up` was asked for, and the cluster that it becomes together with what is there already. */

import { formatTime, sleep } from '../platform/clock.ts'
import { toHex } from '../platform/hex.ts'
import type { Powers } from '../platform/powers.ts'
import { CliError } from './cli-error.ts'
import type { ClusterFile, ClusterShape, EtcdEngine, RuntimeChoice } from './cluster-file.ts'
import { hostPorts, type PlanWish, planCluster } from './cluster-plan.ts'
import { allClusters } from './location.ts'
import { chooseNetworkIndex } from './network/node-network.ts'
import { type NodeSettings, settleNodeSettings } from './node-settings.ts'
import { busyPorts, chooseBasePort, holderOf, type NamedPort, type PortHolder } from './ports.ts'
import { schedulerConfigurationAt } from './scheduler-configuration.ts'
import type { Shell } from './shell.ts'
import { version } from './version.ts'

/** What the flags say; undefined: as it was, or the default. */
export interface UpWish extends NodeSettings {
  readonly name: string
  readonly members?: number | undefined
  readonly apiservers?: number | undefined
  readonly nodes?: number | undefined
  readonly fakeNodes?: number | undefined
  readonly basePort?: number | undefined
  readonly etcd?: EtcdEngine | undefined
  readonly dnsUpstreams?: readonly string[] | undefined
  /** A path as it was typed; '' goes back to the defaults. */
  readonly schedulerConfig?: string | undefined
  readonly featureGates?: ClusterFile['featureGates']
  readonly ipFamily?: 'ipv4' | 'dual' | undefined
}

/** How long the ports of an earlier run may take to become free. */
const settleTimeoutMs = 1_000

const defaultShape: ClusterShape = { members: 3, apiservers: 2, nodes: 1, fakeNodes: 0 }

/** The cluster as it shall be, and the port that stood in the way, if one did. @throws CliError */
export async function settleCluster(
  powers: Powers,
  shell: Shell,
  options: {
    readonly wish: UpWish
    readonly dir: string
    readonly existing: ClusterFile | undefined
    readonly runtime: RuntimeChoice
  },
): Promise<{ readonly cluster: ClusterFile; readonly conflict: PortHolder | undefined }> {
  const { wish, existing, runtime } = options
  const schedulerConfig = await settleSchedulerConfig(
    shell,
    wish.schedulerConfig ?? existing?.schedulerConfig,
  )
  const nodeSettings = settleNodeSettings(powers.files, {
    asked: wish,
    before: existing?.nodeSettings,
    cwd: shell.cwd,
  })
  const others = allClusters(shell, powers.files).filter((found) => found.dir !== options.dir)
  const networkIndex =
    runtime.kind === 'fake'
      ? undefined
      : await settleNetwork(
          powers,
          existing,
          others.map((one) => one.cluster),
        )
  const plan = (basePort: number): PlanWish => ({
    name: existing?.name ?? wish.name,
    id: existing?.id ?? toHex(powers.random.bytes(3)),
    token: existing?.token ?? toHex(powers.random.bytes(16)),
    createdAt: existing?.createdAt ?? formatTime(powers.clock.wallMs()),
    skediaVersion: version,
    shape: settleShape(wish, existing),
    basePort,
    runtime,
    networkIndex,
    etcd: wish.etcd ?? existing?.etcd,
    dnsUpstreams: wish.dnsUpstreams ?? existing?.dnsUpstreams,
    schedulerConfig,
    featureGates: wish.featureGates ?? existing?.featureGates,
    nodeSettings,
    isDualStack:
      wish.ipFamily === undefined ? existing?.network?.ipv6 !== undefined : wish.ipFamily === 'dual',
  })
  if (existing && (wish.basePort ?? existing.basePort) === existing.basePort) {
    const same = planCluster(plan(existing.basePort))
    const busy = await stillBusy(powers, hostPorts(same))
    if (busy === undefined) return { cluster: same, conflict: undefined }
    const conflict = { ...busy, holder: await holderOf(powers.processes, busy.port) }
    const { basePort } = await chooseBasePort(powers, searchOptions(undefined))
    return { cluster: planCluster(plan(basePort)), conflict }
  }
  const { basePort, conflict } = await chooseBasePort(powers, searchOptions(wish.basePort))
  return { cluster: planCluster(plan(basePort)), conflict }

  function searchOptions(wished: number | undefined) {
    return {
      wished,
      reserved: new Set(others.flatMap((found) => hostPorts(found.cluster).map((named) => named.port))),
      plan: (basePort: number) => hostPorts(planCluster(plan(basePort))),
    }
  }
}

/**
 * A port that stays busy. A process of an earlier run that was just killed may hold its sockets for a moment
 * after its main thread is gone: that is no reason to move a cluster.
 */
async function stillBusy(powers: Powers, ports: readonly NamedPort[]): Promise<NamedPort | undefined> {
  const deadlineMs = powers.clock.monotonicMs() + settleTimeoutMs
  for (;;) {
    const [busy] = await busyPorts(powers, ports)
    if (busy === undefined || powers.clock.monotonicMs() > deadlineMs) return busy
    await sleep(powers.clock, 20)
  }
}

/**
 * The file's absolute path. It is read here, so that a mistake in it stops `up` before any process starts.
 */
async function settleSchedulerConfig(shell: Shell, path: string | undefined): Promise<string | undefined> {
  if (!path) return undefined
  const absolute = path.startsWith('/') ? path : `${shell.cwd}/${path}`
  await schedulerConfigurationAt(absolute)
  return absolute
}

/** Members are fixed at creation; everything else may grow and shrink from one start to the next. */
function settleShape(wish: UpWish, existing: ClusterFile | undefined): ClusterShape {
  const before = existing?.shape ?? (wish.etcd ? { ...defaultShape, members: 0 } : defaultShape)
  if (existing !== undefined && wish.etcd !== undefined && existing.etcd === undefined)
    throw hasOwnStore(existing)
  const shape = {
    members: wish.members ?? before.members,
    apiservers: wish.apiservers ?? before.apiservers,
    nodes: wish.nodes ?? before.nodes,
    fakeNodes: wish.fakeNodes ?? before.fakeNodes,
  }
  if (existing === undefined || existing.shape.members === shape.members) return shape
  throw new CliError({
    code: 'E_MEMBERS_FIXED',
    message: `cluster ${existing.name} cannot become one of ${shape.members} members`,
    found: `it was made with ${existing.shape.members}, and its data is spread over those`,
    fixes: [
      { command: 'skedia up', why: `with its ${existing.shape.members} members` },
      { command: `skedia up --name other --members ${shape.members}`, why: 'a new cluster' },
    ],
  })
}

function hasOwnStore(existing: ClusterFile): CliError {
  return new CliError({
    code: 'E_MEMBERS_FIXED',
    message: `cluster ${existing.name} cannot move to an etcd`,
    found: `its data is in its own ${existing.shape.members} members`,
    fixes: [
      { command: 'skedia up', why: 'with its own store' },
      { command: 'skedia up --name other --etcd-servers …', why: 'a new cluster on that etcd' },
    ],
  })
}

async function settleNetwork(
  powers: Powers,
  existing: ClusterFile | undefined,
  others: readonly ClusterFile[],
): Promise<number> {
  if (existing?.network !== undefined) return existing.network.index
  return chooseNetworkIndex(powers, new Set(others.flatMap((cluster) => cluster.network?.index ?? [])))
}
