/** Combines the options of `skedia up` with the existing cluster's settings. */

import { messageOf } from '../../lib/platform/assert.ts'
import { formatTime, sleep } from '../../lib/platform/clock.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { loopDiskObstacle, tryLoopDisk } from '../../lib/platform/host/loop-disk.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import {
  type BackupSchedule,
  type ClusterFile,
  clusterPaths,
  type ClusterSettings,
  isWorker,
  type RuntimeChoice,
} from '../definition/cluster-file.ts'
import { hostPorts, planCluster, type PlanOptions } from '../definition/cluster-plan.ts'
import { absolute, allClusters, type FoundCluster } from '../state/directory/location.ts'
import { resolveMachine } from '../machines/machine-options.ts'
import { chooseNetworkIndex } from '../network/node-network.ts'
import { busyPorts, chooseBasePort, holderOf, type LabelledPort, type PortHolder } from '../host/ports.ts'
import { resolveSettings, type SettingOptions } from './settings.ts'
import { requireMachineLayout, resolveShape, type ShapeOptions } from './shape.ts'
import type { Shell } from '../host/shell.ts'
import { version } from '../version.ts'

export interface UpOptions extends SettingOptions, ShapeOptions {
  readonly name: string
  /** A restore keeps the nodes' names. */
  readonly nodeNumbers?: readonly number[] | undefined
  readonly basePort?: number | undefined
  readonly ipFamily?: 'ipv4' | 'dual' | undefined
  /** In milliseconds; 0 turns scheduled backups off. */
  readonly backupEvery?: number
  readonly backupKeep?: number
  readonly backupDir?: string
  readonly backupHook?: string
}

interface ClusterRequest {
  readonly requested: UpOptions
  readonly dir: string
  readonly existing: ClusterFile | undefined
  readonly runtime: RuntimeChoice
  /** The settings that `requested` modifies. Default: those of `existing`. */
  readonly settings?: ClusterSettings | undefined
}

/** How long the ports of an earlier run may take to become free. */
const settleTimeoutMs = 1_000

/** Returns the cluster to start, and the port conflict that moved it, if any. @throws CliError */
export async function resolveCluster(
  platform: Platform,
  shell: Shell,
  options: ClusterRequest,
): Promise<{ readonly cluster: ClusterFile; readonly conflict: PortHolder | undefined }> {
  const { requested, existing, runtime } = options
  const settings = await resolveSettings(
    platform.files,
    shell,
    requested,
    options.settings ?? existing,
    existing,
  )
  if (requested.advertiseAddress && existing?.shape.hasMachines)
    requireMachineLayout(existing.shape.members, requested)
  const machine = await resolveMachine(platform, {
    ...options,
    nodeName: settings.nodeIdentities?.['n1']?.name,
  })
  if (requested.publishAddress) await requirePublishable(platform, requested.publishAddress, runtime)
  if (settings.nodeSettings?.volumeType === 'disk') await requireDisks(platform, shell, options)
  if (existing && isWorker(existing) && (requested.backupEvery || requested.etcd))
    throw new CliError({
      code: 'E_USAGE',
      message: 'backup and etcd flags apply only to control-plane machines',
    })
  const others = allClusters(shell, platform.files).filter((found) => found.dir !== options.dir)
  const shape = resolveShape(requested, existing)
  const taken = new Set(others.map(({ cluster }) => cluster.network?.index).filter(isDefined))
  const networkIndex =
    runtime.kind === 'fake'
      ? undefined
      : (existing?.network?.index ??
        (await chooseNetworkIndex(platform, taken, { ...settings.ranges, isRootless: runtime.rootless })))
  const plan = (basePort: number): PlanOptions => ({
    name: existing?.name ?? requested.name,
    id: existing?.id ?? toHex(platform.random.bytes(3)),
    token: existing?.token ?? toHex(platform.random.bytes(16)),
    createdAt: existing?.createdAt ?? formatTime(platform.clock.wallMs()),
    skediaVersion: version,
    shape,
    ...machine,
    ...settings,
    hasOwnNodeState: existing ? existing.hasOwnNodeState : !requested.advertiseAddress || undefined,
    basePort,
    runtime,
    networkIndex,
    previous: existing,
    nodeNumbers:
      requested.nodeIdentities && requested.nodes !== undefined
        ? Array.from({ length: requested.nodes }, (_, at) => at + 1)
        : requested.nodeNumbers,
    membership: existing?.membership,
    backups: resolveBackups(shell, requested, existing?.backups),
    etcd: requested.etcd ?? existing?.etcd,
    isDualStack:
      requested.ipFamily === undefined
        ? existing?.network?.ipv6 !== undefined
        : requested.ipFamily === 'dual',
  })
  return resolvePorts(platform, { requestedPort: requested.basePort, existing, others }, (basePort) =>
    planCluster(plan(basePort)),
  )
}

/** A cluster keeps its ports if it can, and otherwise moves to the next free block. @throws CliError */
async function resolvePorts(
  platform: Platform,
  {
    requestedPort,
    existing,
    others,
  }: {
    readonly requestedPort: number | undefined
    readonly existing: ClusterFile | undefined
    readonly others: readonly FoundCluster[]
  },
  planAt: (basePort: number) => ClusterFile,
): Promise<{ readonly cluster: ClusterFile; readonly conflict: PortHolder | undefined }> {
  let conflict: PortHolder | undefined
  if (existing && (requestedPort ?? existing.basePort) === existing.basePort) {
    const cluster = planAt(existing.basePort)
    const busy = await stillBusy(platform, hostPorts(cluster))
    if (busy === undefined) return { cluster, conflict }
    conflict = { ...busy, holder: await holderOf(platform.processes, busy.port) }
  }
  // A member that joined later finds its peers only at the addresses that the store has recorded.
  if (existing?.membership?.joined.length || existing?.machine)
    throw new CliError({
      code: 'E_PORT_IN_USE',
      message: `cluster ${existing.name} cannot move to other ports, because other members know its current ones`,
      found: conflict && `port ${conflict.port} is held by ${conflict.holder}`,
      fixes: [
        { command: 'skedia up', why: 'when its ports are free' },
        { command: 'skedia up --restore FILE --base-port PORT', why: 'move it with a backup' },
      ],
    })
  const chosen = await chooseBasePort(platform, {
    requested: conflict ? undefined : requestedPort,
    reserved: new Set(others.flatMap((found) => hostPorts(found.cluster).map((named) => named.port))),
    plan: (basePort) => hostPorts(planAt(basePort)),
  })
  return { cluster: planAt(chosen.basePort), conflict: conflict ?? chosen.conflict }
}

/** @throws CliError */
async function requirePublishable(
  { network }: Platform,
  host: string,
  runtime: RuntimeChoice,
): Promise<void> {
  if (host === '127.0.0.1') return
  try {
    if (runtime.kind === 'fake') throw new Error('simulated pods have no ports')
    await (
      await network.listenBytes({ address: { host, port: 0 }, onConnection: (one) => one.cancel() })
    ).close()
  } catch (cause) {
    throw new CliError({
      code: 'E_USAGE',
      message: `cannot publish ports on ${host}`,
      found: cause instanceof NetworkError ? 'it is not an address of this machine' : messageOf(cause),
      fixes: [{ command: 'skedia up --publish-address 127.0.0.1' }],
      cause,
    })
  }
}

/** A cluster that already has disks does not wait for the trial again. @throws CliError */
async function requireDisks(
  platform: Platform,
  shell: Shell,
  { dir, existing, runtime }: Pick<ClusterRequest, 'dir' | 'existing' | 'runtime'>,
): Promise<void> {
  const hasDisks = existing?.nodeSettings?.volumeType === 'disk'
  const obstacle =
    loopDiskObstacle(platform.files, shell) ??
    (runtime.kind === 'fake' ? 'real containers, and pods are simulated' : undefined) ??
    (hasDisks ? undefined : await tryLoopDisk(platform, clusterPaths(dir).run))
  if (obstacle === undefined) return
  throw new CliError({
    code: 'E_USAGE',
    message: 'cannot give claims disks of their own',
    found: `--volume-type disk needs ${obstacle}`,
    fixes: [
      { command: '… --volume-type directory', why: 'power-cut, full-disk and bit-flip are then refused' },
    ],
  })
}

function resolveBackups(
  shell: Shell,
  requested: UpOptions,
  before: BackupSchedule | undefined,
): BackupSchedule | undefined {
  const { backupEvery: everyMs = before?.everyMs, backupKeep, backupDir, backupHook } = requested
  if (everyMs === undefined && (backupKeep ?? backupDir ?? backupHook) !== undefined)
    throw new CliError({
      code: 'E_USAGE',
      message: '--backup-keep, --backup-dir and --backup-hook require --backup-every',
      fixes: [{ command: 'skedia up --backup-every 6h' }],
    })
  if (!everyMs) return undefined
  return {
    everyMs,
    keep: backupKeep ?? before?.keep ?? 7,
    directory: backupDir ? absolute(shell, backupDir) : before?.directory,
    hook: backupHook ?? before?.hook,
  }
}

/**
 * Returns a port that stays busy. A process that was just killed can hold its sockets briefly, which is no
 * reason to move the cluster.
 */
async function stillBusy(
  platform: Platform,
  ports: readonly LabelledPort[],
): Promise<LabelledPort | undefined> {
  const deadlineMs = platform.clock.monotonicMs() + settleTimeoutMs
  for (;;) {
    const [busy] = await busyPorts(platform, ports)
    if (busy === undefined || platform.clock.monotonicMs() > deadlineMs) return busy
    await sleep(platform.clock, 20)
  }
}
