/** Starts a cluster: preflight checks, certificates, the network, and then all processes at once. */
import { messageOf } from '../../platform/assert.ts'
import { writeAddons } from './addons.ts'
import type { Backup } from '../backup/backup-file.ts'
import { planCertificates } from '../pki/certificate-plan.ts'
import {
  type ClusterFile,
  clusterPaths,
  isWorker,
  type MachineRole,
  writeClusterFile,
} from '../definition/cluster-file.ts'
import { writeConfiguration } from '../definition/configuration.ts'
import { lockDirectory, prepareDirectory } from '../directory/directory.ts'
import { ensureSampleImages } from '../directory/image-directory.ts'
import { limitationsOf } from '../messages/limitations.ts'
import { type FoundCluster, rememberCluster } from '../directory/location.ts'
import { chooseRuntime } from '../host/prerequisites.ts'
import { joinCommand } from '../machines/join-token.ts'
import { certificateStoreOf } from '../machines/machine-client.ts'
import { mallocEnvironment } from '../definition/memory-settings.ts'
import { type RunningNetwork, startClusterNetwork } from '../network/cluster-network.ts'
import { removeNodes } from '../network/node-cleanup.ts'
import { startMaintenance } from '../operations/maintenance.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import { clusterIdentity, supervisorIdentityName } from '../pki/identities.ts'
import { withNodeAccess } from '../rootless/node-tunnel.ts'
import type { Shell } from '../host/shell.ts'
import { foundedMembership } from '../store/store-members.ts'
import { resolveCluster, type UpOptions } from '../definition/up-options.ts'
import { upgradeNotice } from '../messages/upgrade-notice.ts'
import type { ClusterStatus } from './cluster-status.ts'
import { newToken } from './control-file.ts'
import type { ControlPortOptions } from './control-port.ts'
import { lastError, trimLogs } from './log-files.ts'
import { killOrphans } from './orphans.ts'
import { apiStage, awaitReady, type Readiness } from './readiness.ts'
import { openServices, type Services } from './services.ts'
import { Supervisor } from './supervisor.ts'

/** A finished step. */
export interface Step {
  readonly name: string
  readonly detail: string
  readonly ms: number
  readonly n: number
  readonly of: number
}

export interface BringUpOptions extends ControlPortOptions {
  readonly requested: UpOptions
  /** A verified backup to restore. */
  readonly backup?: Backup | undefined
  readonly dir: string
  /** `auto`, `runc` or `fake`. Default: as before. */
  readonly runtime: string | undefined
  readonly timeoutMs: number
  readonly onStep: (step: Step) => void
  readonly onNote: (note: string) => void
  readonly signal: AbortSignal
}

export interface RunningCluster extends Services {
  readonly cluster: ClusterFile
  readonly dir: string
  readonly supervisor: Supervisor
  readonly readiness: Readiness
  /** At the end of startup. */
  readonly status: ClusterStatus
  readonly readyMs: number
  /** By role. Only after a start with `--advertise-address`, since they contain tokens. */
  readonly join?: Readonly<Record<MachineRole, string>> | undefined
  readonly limitations: readonly string[]
  /** The last logged error of each missing process. */
  readonly reasons: Readonly<Record<string, string>>
}

/** An external etcd needs one step fewer. */
const stepsWithMembers = 8
const stepsOfWorker = 4

/** @throws CliError, after stopping everything that it started */
export async function bringUp(options: BringUpOptions): Promise<RunningCluster> {
  const { platform, dir } = options
  const startMs = platform.clock.monotonicMs()
  const existing = prepareDirectory(platform.files, dir)
  const usesEtcd = (options.requested.etcd ?? existing?.etcd) !== undefined
  const steps = new StepCounter(
    options,
    existing && isWorker(existing) ? stepsOfWorker : usesEtcd ? stepsWithMembers - 1 : stepsWithMembers,
  )
  const lock = lockDirectory(platform, { dir, name: existing?.name ?? options.requested.name })
  let services: Services | undefined
  let network: RunningNetwork | undefined
  const release = async () => {
    await network?.close()
    lock.release()
  }
  try {
    const cluster = await prepare(options, existing, steps)
    network = await startClusterNetwork(options, cluster)
    steps.done('network', networkDetail(cluster))
    const managed = new ManagedCluster(options, supervisorOf(options, cluster, network))
    const { supervisor } = managed
    services = await openServices(options, managed, release)
    trimLogs(platform.files, clusterPaths(dir).logs)
    await startProcesses(options, managed)
    const images = cluster.runtime.kind === 'runc' ? sampleImages(options) : Promise.resolve()
    const adminTls = clusterIdentity(platform.files, dir, supervisorIdentityName(cluster))
    let addons: Promise<readonly string[]> = Promise.resolve([])
    const readiness = await awaitReady({
      platform,
      cluster,
      supervisor,
      adminTls,
      timeoutMs: options.timeoutMs,
      signal: options.signal,
      onStage: (name, detail) => {
        steps.done(name, detail)
        if (name === apiStage) addons = writeAddons(platform, cluster, adminTls)
      },
    })
    await finishStartup(managed)
    await images
    for (const problem of await addons) options.onNote(problem)
    const news = await upgradeNotice(platform, { cluster, before: existing }, adminTls)
    if (news !== undefined) options.onNote(news)
    return {
      ...services,
      join: joinCommandsOf(options, managed),
      ...(await summarize(managed, readiness, startMs)),
    }
  } catch (error) {
    await (services ? services.stopNow() : release())
    throw error
  }
}

function joinCommandsOf(
  { platform, requested }: BringUpOptions,
  found: FoundCluster,
): RunningCluster['join'] {
  if (requested.advertiseAddress === undefined || isWorker(found.cluster)) return undefined
  return {
    'control-plane': joinCommand(platform, found, 'control-plane'),
    worker: joinCommand(platform, found, 'worker'),
  }
}

export async function summarize(
  managed: ManagedCluster,
  readiness: Readiness,
  startMs: number,
): Promise<Omit<RunningCluster, keyof Services>> {
  const { platform, cluster, dir, supervisor } = managed
  return {
    cluster,
    dir,
    supervisor,
    readiness,
    status: await supervisor.status(),
    readyMs: Math.round(platform.clock.monotonicMs() - startMs),
    limitations: limitationsOf(platform, { cluster, dir }),
    reasons: reasonsOf(managed, readiness.missing),
  }
}

export function supervisorOf(
  options: BringUpOptions,
  cluster: ClusterFile,
  { kubeletEnv }: RunningNetwork,
): Supervisor {
  const { platform, shell, dir, onNote } = options
  return new Supervisor({
    platform: withNodeAccess(platform, { cluster, dir }),
    cluster,
    dir,
    nodePath: shell.nodePath,
    entry: shell.entry,
    faultToken: platform.files.readText(`${clusterPaths(dir).run}/fault-token`),
    env: childEnvironment(shell, dir),
    kubeletEnv,
    onNote,
  })
}

async function startProcesses(options: BringUpOptions, managed: ManagedCluster): Promise<void> {
  if (options.backup) await (await import('../backup/restore.ts')).readdressNodes(managed)
  const joining = managed.cluster.membership?.joining
  await managed.supervisor.start(({ name }) => name !== joining)
  if (joining) (await import('../operations/members.ts')).resumeJoin(managed, joining)
}

async function finishStartup(managed: ManagedCluster): Promise<void> {
  const { cluster } = managed
  if (
    cluster.membership === undefined &&
    cluster.shape.members > 0 &&
    (await managed.supervisor.status()).members.every(({ healthy }) => healthy)
  )
    await managed.apply({ ...cluster, membership: foundedMembership(cluster) })
  startMaintenance(managed)
}

/** Combines the flags with the existing cluster or the backup. */
async function defineCluster(
  options: BringUpOptions,
  existing: ClusterFile | undefined,
): Promise<ClusterFile> {
  const { platform, shell, dir, backup } = options
  const runtime = await chooseRuntime(shell, platform, {
    dir,
    existing,
    requested: options.runtime ?? (existing ? undefined : backup?.cluster.runtime.kind),
  })
  const resolve = async (requested: UpOptions, before: ClusterFile | undefined) => {
    const { cluster, conflict } = await resolveCluster(platform, shell, {
      requested,
      dir,
      existing: before,
      runtime,
    })
    if (conflict)
      options.onNote(
        `port ${conflict.port} for ${conflict.name} is held by ${conflict.holder}; using ports from ${cluster.basePort}`,
      )
    return cluster
  }
  if (backup) return (await import('../backup/restore.ts')).restoreCluster(options, backup, existing, resolve)
  if (existing?.membership && !existing.machine && platform.files.list(clusterPaths(dir).data).length === 0) {
    options.onNote('the data directory is empty, so the cluster starts with an empty store')
    return resolve(options.requested, { ...existing, membership: undefined })
  }
  return resolve(options.requested, existing)
}

/** Runs the preflight checks, and writes the cluster's configuration and certificates. */
async function prepare(
  options: BringUpOptions,
  existing: ClusterFile | undefined,
  steps: StepCounter,
): Promise<ClusterFile> {
  const { platform, shell, dir } = options
  const paths = clusterPaths(dir)
  const orphans = await killOrphans(platform, paths.children)
  if (orphans.length > 0) options.onNote(`killed processes left by an earlier run: ${orphans.join(' ')}`)
  const cluster = await defineCluster(options, existing)
  if (existing?.network && JSON.stringify(existing.network) !== JSON.stringify(cluster.network)) {
    await removeNodes(platform, { cluster: existing, dir })
  }
  writeClusterFile(platform.files, dir, cluster)
  rememberCluster(shell, platform.files, { dir, cluster })
  steps.done(
    'preflight',
    existing ? `cluster ${cluster.name}, created ${cluster.createdAt}` : `new cluster ${cluster.name}`,
  )
  const issued = await certificateStoreOf(platform, dir)
    .ensure(cluster, platform.clock.wallMs())
    .catch((error: unknown) => {
      // A worker can boot before the control plane. It starts with the certificates it has, and renews them
      // later.
      if (isWorker(cluster) && platform.files.exists(`${paths.pki}/issued.json`)) return []
      throw error
    })
  writeConfiguration(platform.files, { dir, cluster })
  platform.files.write(`${paths.run}/fault-token`, newToken(platform), { mode: 0o600 })
  steps.done(
    'certificates',
    issued.length > 0 ? `${issued.length} issued` : `${planCertificates(cluster).length} kept`,
  )
  return cluster
}

function reasonsOf(managed: ManagedCluster, missing: readonly string[]): Readonly<Record<string, string>> {
  const { logs } = managed.paths
  const reasons = missing.flatMap((name) => {
    const reason = lastError(managed.platform.files, `${logs}/${name}.log`)
    return reason === undefined ? [] : [[name, reason] as const]
  })
  return Object.fromEntries(reasons)
}

async function sampleImages(options: BringUpOptions): Promise<void> {
  try {
    const problem = await ensureSampleImages(options.platform, options.shell, options.dir)
    if (problem !== undefined) options.onNote(problem)
  } catch (error) {
    options.onNote(`cannot build skedia.local/web:1: ${messageOf(error)}`)
  }
}

/**
 * `SKEDIA_SUPERVISED` makes a process exit with its supervisor. `NODE_COMPILE_CACHE` speeds up later starts
 * on Node 22 and newer.
 */
function childEnvironment(shell: Shell, dir: string): Readonly<Record<string, string>> {
  const inherited = Object.entries(shell.env).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, value] as const],
  )
  const cache = `${clusterPaths(dir).run}/compile-cache`
  return {
    NODE_COMPILE_CACHE: cache,
    ...mallocEnvironment('supervised'),
    ...Object.fromEntries(inherited),
    SKEDIA_SUPERVISED: '1',
  }
}

function networkDetail(cluster: ClusterFile): string {
  const { network } = cluster
  if (network === undefined) return `loopback only (${cluster.runtime.reason})`
  return `${network.bridge} ${network.nodeCidr}, pods ${network.podCidr}`
}

/** Numbers the steps, and measures each one from the end of the previous one. */
export class StepCounter {
  readonly #options: BringUpOptions
  readonly #total: number
  #lastMs: number
  #count = 0

  constructor(options: BringUpOptions, total: number) {
    this.#options = options
    this.#total = total
    this.#lastMs = options.platform.clock.monotonicMs()
  }

  done(name: string, detail: string): void {
    const nowMs = this.#options.platform.clock.monotonicMs()
    this.#count += 1
    this.#options.onStep({
      name,
      detail,
      ms: Math.round(nowMs - this.#lastMs),
      n: this.#count,
      of: this.#total,
    })
    this.#lastMs = nowMs
  }
}
