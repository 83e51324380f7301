/** Starts a cluster: preflight checks, certificates, the network, and then all processes at once. */
import { messageOf } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type ClusterFile, clusterPaths, isWorker, type MachineRole } from '../definition/cluster-file.ts'
import { replan } from '../definition/cluster-plan.ts'
import { writeConfiguration } from '../definition/configuration.ts'
import { mallocEnvironment } from '../definition/memory-settings.ts'
import { lockClusterDirectory, nameAt, prepareDirectory } from '../state/directory/directory.ts'
import { ensureSampleImages } from '../images/image-directory.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import type { Shell } from '../host/shell.ts'
import { defaultTokenTtlMs } from '../machines/join-token.ts'
import { certificateStoreOf } from '../machines/machine-client.ts'
import { isCandidate, startCandidates } from './first-leaders.ts'
import { limitationsOf } from './limitations.ts'
import { upgradeNotice } from './upgrade-notice.ts'
import { type RunningNetwork, startClusterNetwork } from '../network/cluster-network.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import { planCertificates } from '../state/pki/certificate-plan.ts'
import { clusterIdentity, supervisorIdentityName } from '../state/pki/identities.ts'
import { withNodeAccess } from '../network/rootless/node-tunnel.ts'
import { hasMemberData } from '../state/store/member-data.ts'
import { foundedMembership } from '../state/store/store-members.ts'
import { AddonRefused, ensureAddons } from '../supervisor/addons.ts'
import { asAdmin } from '../supervisor/admin-requests.ts'
import { ensureNodeRoles } from '../supervisor/node-roles.ts'
import type { ClusterStatus } from '../supervisor/cluster-status.ts'
import { newToken } from '../state/directory/control-file.ts'
import { lastFailure, rotateLogs } from '../supervisor/log-files.ts'
import { resumeInBackground, startMaintenance } from './maintenance.ts'
import { defineCluster, type PreflightOptions } from './preflight.ts'
import { awaitReady, type ClusterReadiness } from '../supervisor/readiness.ts'
import { openServices, type Services, type ServicesOptions } from './services.ts'
import { Supervisor } from '../supervisor/supervisor.ts'

/** A finished step. */
export interface StartupStep {
  readonly name: string
  readonly detail: string
  readonly ms: number
  readonly n: number
  readonly of: number
}

export interface BringUpOptions extends PreflightOptions, Omit<ServicesOptions, 'platform'> {
  /** The timeout of each wait. */
  readonly timeoutMs: number
  /** On a slow machine, the wait for Ready may exceed `timeoutMs`. */
  readonly canExtendTimeout?: boolean
  /** The timeout of each step of an upgrade. Default: a limit that suits the step. */
  readonly stepTimeoutMs?: number | undefined
  /** A watchdog will adopt the processes if this supervisor dies. */
  readonly hasWatchdog?: boolean | undefined
  readonly onStep: (step: StartupStep) => void
}

export interface RunningCluster extends Services {
  readonly cluster: ClusterFile
  readonly dir: string
  readonly supervisor: Supervisor
  readonly readiness: ClusterReadiness
  /** The status at the end of startup. */
  readonly status: ClusterStatus
  readonly readyMs: number
  /**
   * The join command for each role. The commands contain tokens, so they are set only after a start with
   * `--advertise-address`.
   */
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
  const { platform, dir, signal } = options
  const startMs = platform.clock.monotonicMs()
  prepareDirectory(platform.files, dir)
  const lock = lockClusterDirectory(platform, {
    dir,
    name: nameAt(platform.files, dir) ?? options.requested.name,
  })
  let managed: ManagedCluster | undefined
  let services: Services | undefined
  let network: RunningNetwork | undefined
  const release = async () => {
    await network?.close()
    lock.release()
  }
  try {
    const { cluster, existing } = await defineCluster(options)
    const steps = new StepCounter(
      options,
      isWorker(cluster) ? stepsOfWorker : stepsWithMembers - (cluster.etcd ? 1 : 0),
      startMs,
    )
    steps.done(
      'preflight',
      existing ? `cluster ${cluster.name}, created ${cluster.createdAt}` : `new cluster ${cluster.name}`,
    )
    steps.done('certificates', await prepareCredentials(options, cluster))
    network = await startClusterNetwork(options, cluster)
    steps.done('network', networkDetail(cluster))
    managed = new ManagedCluster(options, supervisorOf(options, cluster, network))
    services = await openServices(options, managed, { network, lock })
    await startProcesses(managed, options, !existing && !options.backup)
    const images = cluster.runtime.kind === 'runc' ? sampleImages(options) : Promise.resolve()
    const adminTls = clusterIdentity(platform.files, dir, supervisorIdentityName(cluster))
    const readiness = await awaitReady({
      ...options,
      cluster,
      supervisor: managed.supervisor,
      adminTls,
      ensureAddons: () =>
        asAdmin(platform, { cluster, dir }, signal, (api) =>
          ensureAddons(api, cluster, { isStarting: true }),
        ).then(
          () => true,
          // An add-on that the cluster's policies refuse must not hold up the start. `status` reports the
          // refusal as a problem.
          (error: unknown) => error instanceof AddonRefused && error.isFinal,
        ),
      onStage: (name, detail) => steps.done(name, detail),
    })
    const { cluster: current, supervisor } = managed
    if (!readiness.timedOut)
      await asAdmin(platform, managed, signal, (api) => ensureNodeRoles(api, current, supervisor.log))
    await finishStartup(managed)
    await images
    const news = await upgradeNotice(platform, { cluster, before: existing }, adminTls)
    if (news !== undefined) options.onNote(news)
    return {
      ...services,
      join: await joinCommandsOf(options, managed),
      ...(await summarize(managed, readiness, startMs)),
    }
  } catch (error) {
    if (services) await services.stopNow()
    else await Promise.all([managed?.close(), managed?.supervisor.stopNow()]).finally(release)
    throw error
  }
}

async function joinCommandsOf(
  { platform, requested }: BringUpOptions,
  found: FoundCluster,
): Promise<RunningCluster['join']> {
  if (requested.advertiseAddress === undefined || isWorker(found.cluster)) return undefined
  const { issueToken } = await import('../machines/token-list.ts')
  const commandFor = async (role: MachineRole) =>
    (await issueToken(platform, found, { role, ttlMs: defaultTokenTtlMs, isRunning: true })).command
  return { 'control-plane': await commandFor('control-plane'), worker: await commandFor('worker') }
}

export async function summarize(
  managed: ManagedCluster,
  readiness: ClusterReadiness,
  startMs: number,
): Promise<Omit<RunningCluster, keyof Services>> {
  const { platform, cluster, dir, supervisor } = managed
  await supervisor.remote?.announce()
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
  options: BringUpOptions & { readonly isStandby?: boolean },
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
    program: shell.program,
    faultToken: platform.files.readText(`${clusterPaths(dir).run}/fault-token`),
    env: { ...childEnvironment(shell), SKEDIA_ADOPTABLE: options.hasWatchdog ? dir : '' },
    kubeletEnv,
    watchdog: options.hasWatchdog ? options : undefined,
    isStandby: options.isStandby,
    onNote,
  })
}

async function startProcesses(
  managed: ManagedCluster,
  options: BringUpOptions,
  isNew: boolean,
): Promise<void> {
  const { platform, paths } = managed
  rotateLogs(platform, paths.logs)
  if (platform.files.exists(paths.elections)) platform.files.removeTree(paths.elections)
  if (platform.files.exists(paths.restoredNodes)) {
    await (await import('../operations/rebuild/restore.ts')).readdressNodes(managed)
    platform.files.remove(paths.restoredNodes)
  }
  // A joining member cannot start before it has been added to the store. A member that has data has been
  // added, and the quorum may need it.
  const joining = managed.cluster.membership?.joining
  const canStart = (name: string) => name !== joining || hasMemberData(platform, managed.dir, name)
  const gathersLeaders = isNew && managed.cluster.shape.hasMachines
  await managed.supervisor.start((spec) => canStart(spec.name) && !(gathersLeaders && isCandidate(spec)))
  if (gathersLeaders)
    managed.runTask('the start of the controller-managers and schedulers', (signal) =>
      startCandidates(platform.clock, managed.supervisor, { timeoutMs: options.timeoutMs / 2, signal }),
    )
  resumeInBackground(managed)
}

async function finishStartup(managed: ManagedCluster): Promise<void> {
  const { cluster } = managed
  if (
    cluster.membership === undefined &&
    cluster.shape.members > 0 &&
    (await managed.supervisor.status()).members.every(({ healthy }) => healthy)
  )
    await managed.update((current) =>
      replan(current, { membership: current.membership ?? foundedMembership(current) }),
    )
  startMaintenance(managed)
}

/** Writes the certificates and the files that refer to them. Returns a summary. */
async function prepareCredentials({ platform, dir }: BringUpOptions, cluster: ClusterFile): Promise<string> {
  const paths = clusterPaths(dir)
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
  return issued.length > 0 ? `${issued.length} issued` : `${planCertificates(cluster).length} kept`
}

function reasonsOf(managed: ManagedCluster, missing: readonly string[]): Readonly<Record<string, string>> {
  const { logs } = managed.paths
  const reasons = missing
    .map((name) => {
      const reason = lastFailure(managed.platform.files, `${logs}/${name}.log`).lastError
      return reason === undefined ? undefined : ([name, reason] as const)
    })
    .filter(isDefined)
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

/** `SKEDIA_SUPERVISED` makes a process exit with its supervisor. */
function childEnvironment(shell: Shell): Readonly<Record<string, string>> {
  const inherited = Object.entries(shell.env)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => [name, value] as const)
  return {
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

  constructor(options: BringUpOptions, total: number, startMs: number) {
    this.#options = options
    this.#total = total
    this.#lastMs = startMs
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
