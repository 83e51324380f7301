/** The life of a component: opens the health endpoint, starts it, and shuts it down on request. */
import type { SimulatedPodFaults } from '../platform/simulated-pod-faults.ts'
import { CliError, type ErrorCode } from './cli-error.ts'
import { fullDiskFixes, readOnlyDiskFix } from './disk-fixes.ts'
import { listenHealth, listenMetrics, type HealthSource } from './health-server.ts'
import type { ReportedProblem } from './problem.ts'
import { codeOf, messageOf } from '../platform/assert.ts'
import { FilesError } from '../platform/files.ts'
import { type Listener, NetworkError, type Network } from '../platform/network.ts'
import type { Component, Platform } from '../platform/platform.ts'
import type { ComponentFlags } from './component-flags.ts'
import { readFlagFile } from './flag-file.ts'
import { FaultPort } from '../faults/impairments/fault-port.ts'
import { descriptorProblems } from './descriptors.ts'
import type { ComponentPlatform } from './entry-point.ts'

/** The state that a running component reports to the health endpoint. */
export interface RunningComponent extends Component, Pick<HealthSource, 'probe'> {
  isReady?(): boolean
  /** Why the component makes no progress although it runs. It is unready while there is a reason. */
  stall?(): string | undefined
  isLeading?(): boolean
  /** Resolves with the reason if the component shuts down by itself. */
  readonly ended?: Promise<Error>
  /** Extra fields for `/status`. */
  detail?(): unknown
  /** Shown by `skedia status` and the dashboard. */
  problems?(): readonly ReportedProblem[]
  /** Set for a kubelet whose pods are simulated. */
  readonly podFaults?: SimulatedPodFaults | undefined
}

export interface ComponentRun {
  /** The process's name: `m1`, `a1`, … */
  readonly name: string
  readonly flags: ComponentFlags
  readonly start: (platform: ComponentPlatform) => Promise<RunningComponent>
  /** Faults can impair a store member's network, disk and clock, but only the network of other processes. */
  readonly isMember?: boolean
  /** Fixed texts, by path, that the metrics address also serves. */
  readonly pages?: Parameters<typeof listenMetrics>[2]
}

/** After this time the process exits without finishing its shutdown. */
const closeTimeoutMs = 8_000

/** Resolves after a requested shutdown. @throws CliError if the component cannot start, or ends by itself */
export async function runComponent(given: ComponentPlatform, run: ComponentRun): Promise<void> {
  given.openLog(run.name, run.flags.logLevel)
  const base = { ...given, network: await networkOf(given, run.flags) }
  const faults = run.flags.faultTokenFile
    ? new FaultPort(base, run.isMember ? run.name : undefined)
    : undefined
  const { network, disk, clock } = faults?.platform ?? base
  const platform = run.isMember ? { ...base, network, disk, clock } : { ...base, network }
  const stopped = given.untilStopRequested()
  let component: RunningComponent | undefined
  const health = await openHealth(run, base, faults, () => component)
  exposeHealth(platform, run.name, () => component)
  const { metricsBindAddress } = run.flags
  let metrics: Listener | undefined
  try {
    metrics = metricsBindAddress && (await listenMetrics(platform, metricsBindAddress, run.pages))
    if (run.flags.profiling) platform.log.warn('--profiling has no effect; see docs/tutorials/profiling.md')
    const starting = run.start(platform)
    starting.catch(() => {}) // awaited below, unless a signal arrives first
    component = await Promise.race([starting, stopped])
    if (component === undefined) return // stopped during startup
    platform.log.info(`${run.name} serves`)
    const ended = await Promise.race([stopped, component.ended ?? stopped])
    await closeInTime(platform, component)
    if (ended) throw ended
  } catch (error) {
    const shown = componentStartError(run.name, error)
    // The supervisor reads `causeCode` to tell whether a member has lost its data.
    platform.log.error(shown.message, {
      found: shown.found,
      code: shown.code,
      causeCode: codeOf(shown.cause),
    })
    throw shown
  } finally {
    await metrics?.close()
    await health?.close()
  }
}

async function networkOf(platform: Platform, flags: ComponentFlags): Promise<Network> {
  const { tunnelSocket: socketPath, tunnelCidrs: cidrs = [], sourcePorts } = flags
  let { network } = platform
  if (socketPath !== undefined) {
    const { withTunnel } = await import('../platform/node/network/tunnel.ts')
    network = withTunnel(network, { socketPath, cidrs })
  }
  if (sourcePorts === undefined) return network
  return { ...network, httpClient: (options) => network.httpClient({ ...options, sourcePorts }) }
}

function isReady(component: RunningComponent | undefined): boolean {
  return component !== undefined && (component.isReady?.() ?? true) && component.stall?.() === undefined
}

function exposeHealth(
  platform: Platform,
  process: string,
  component: () => RunningComponent | undefined,
): void {
  const { metrics } = platform
  const ready = metrics.gauge({
    name: 'skedia_process_ready',
    help: '1 if the process can do its job.',
    labels: ['process'],
  })
  const problems = metrics.gauge({
    name: 'skedia_process_problem',
    help: '1 for each problem that the process reports.',
    labels: ['process', 'code', 'severity'],
  })
  metrics.collect(() => {
    ready.set(Number(isReady(component())), { process })
    problems.clear()
    for (const { code, severity } of problemsOf(platform, process, component()))
      problems.set(1, { process, code, severity })
  })
}

async function openHealth(
  run: ComponentRun,
  platform: Platform,
  faults: FaultPort | undefined,
  component: () => RunningComponent | undefined,
): Promise<Listener | undefined> {
  const { healthzBindAddress: address, profilingTokenFile, faultTokenFile } = run.flags
  if (address === undefined) return undefined
  try {
    return await listenHealth(platform, address, {
      name: run.name,
      detailClients: run.flags.metricsClients,
      isReady: () => isReady(component()),
      probe: (path) => component()?.probe?.(path),
      isLeading: () => component()?.isLeading?.(),
      detail: () => component()?.detail?.(),
      problems: () => problemsOf(platform, run.name, component()),
      actions: new Map(faults?.actions)
        .set('kill-pod', (pod) => component()?.podFaults?.kill(String(pod)))
        .set('hold-pods', (pods) => component()?.podFaults?.hold([pods].flat().map(String)))
        .set('is-pod-running', (pod) => component()?.podFaults?.isRunning(String(pod)))
        .set('bequeath-sockets', (port) =>
          platform.processes.bequeathSockets?.({ host: '127.0.0.1', port: Number(port) }),
        ),
      actionToken: faultTokenFile && readFlagFile(platform.files, '--fault-token-file', faultTokenFile),
      profilingToken:
        profilingTokenFile &&
        readFlagFile(platform.files, '--profiling-token-file', profilingTokenFile).trim(),
    })
  } catch (error) {
    throw componentStartError(run.name, error)
  }
}

function problemsOf(
  platform: Platform,
  name: string,
  component: RunningComponent | undefined,
): readonly ReportedProblem[] {
  const stall = component?.stall?.()
  const others = [...(component?.problems?.() ?? []), ...descriptorProblems(platform, name)]
  if (stall === undefined) return others
  const message = `${name} runs but cannot do its job: ${stall}`
  const fixes = [{ command: `skedia logs ${name}`, why: 'see what it has tried' }]
  return [{ code: 'process-stalled', severity: 'warning', message, fixes }, ...others]
}

async function closeInTime(platform: Platform, component: Component): Promise<void> {
  let timer: { cancel(): void } | undefined
  const late = new Promise<'late'>((resolve) => {
    timer = platform.clock.setTimer(closeTimeoutMs, () => resolve('late'))
  })
  const outcome = await Promise.race([component.close().then(() => 'closed' as const), late])
  timer?.cancel()
  if (outcome === 'late') platform.log.warn('shutdown timed out; exiting', { closeTimeoutMs })
}

/** Converts a startup failure into a CliError with suggested fixes. */
export function componentStartError(name: string, error: unknown): CliError {
  if (error instanceof CliError) return error
  const found = messageOf(error)
  const { code, fixes } = diagnose(error)
  return new CliError({ code, message: `${name} cannot start`, found, fixes, cause: error })
}

function diagnose(error: unknown): { code: ErrorCode; fixes: readonly { command: string; why?: string }[] } {
  const isKnown = error instanceof NetworkError || error instanceof FilesError || isDataError(error)
  switch (isKnown ? (codeOf(error) ?? '') : '') {
    case 'EADDRINUSE':
      return {
        code: 'E_PORT_IN_USE',
        fixes: [{ command: 'ss -ltnp', why: 'find the process that uses the port' }],
      }
    case 'EROFS':
      return { code: 'E_DIR_UNWRITABLE', fixes: [readOnlyDiskFix] }
    case 'EACCES':
    case 'EPERM':
    case 'unwritable':
      return {
        code: 'E_DIR_UNWRITABLE',
        fixes: [{ command: 'ls -ld <the path above>', why: 'check owner and permissions' }],
      }
    case 'ENOSPC':
    case 'EDQUOT':
    case 'no-space':
      return { code: 'E_DISK_FULL', fixes: fullDiskFixes() }
    case 'ELOCKED':
    case 'locked':
      return {
        code: 'E_ALREADY_RUNNING',
        fixes: [{ command: 'skedia ls', why: 'list the clusters on this machine' }],
      }
    default:
      return isDataError(error)
        ? {
            code: 'E_DATA',
            fixes: [{ command: 'skedia status', why: 'check whether the other members have a quorum' }],
          }
        : { code: 'E_COMPONENT', fixes: [] }
  }
}

/** Recognizes Raft and store errors about on-disk data by name, which avoids importing those modules. */
function isDataError(error: unknown): boolean {
  return error instanceof Error && ['WalError', 'DataDirectoryError', 'BackendError'].includes(error.name)
}
