/**
 * Keeps a cluster's processes running, unless a fault holds them down. It runs inside `skedia up`. Other
 * commands reach it through `lifecycle/control-server.ts`, and `fault-commands.ts` carries out the commands
 * that inject or end faults.
 */
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import { type ActiveFault, processesUnder } from '../../lib/faults/active/active-fault.ts'
import { ActiveFaults } from '../../lib/faults/active/active-faults.ts'
import { describeActive, isOfProcess, remedyTargetOf, remedyFor } from '../../lib/faults/active/commands.ts'
import { isMember } from '../../lib/faults/active/fault-target.ts'
import { assert, messageOf } from '../../lib/platform/assert.ts'
import type { Timer } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { HttpClient } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ChildProcess } from '../../lib/platform/processes.ts'
import { slowdownMax, stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import {
  type ClusterFile,
  clusterPaths,
  type MachineRecord,
  processNumberOf,
  type ProcessKind,
  processNamed,
  type ProcessSpec,
} from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import { machineOf } from '../definition/machine-list.ts'
import { healthTimeoutMs } from '../host/health/health-client.ts'
import { clusterFlag } from '../host/messages/hints.ts'
import { childLabel } from '../host/ownership.ts'
import { type CommandLine, type ProcessView, SupervisedProcess } from '../host/supervised-process.ts'
import { isChange } from '../state/directory/intent.ts'
import { type JournalEntry, holdsMembers, Journal } from '../state/directory/journal.ts'
import type { EtcdEndpointView } from '../state/store/etcd-engine.ts'
import { clusterStatus, type ClusterStatus } from './cluster-status.ts'
import { SupervisorDriver } from './fault-driver.ts'
import { ProcessFiles } from './host-processes.ts'
import { metricsTokenOf } from './metrics-relay.ts'
import type { ProcessObservation } from './observation.ts'
import { Poller } from './poller.ts'
import { commandLineOf, environmentOf } from './process-arguments.ts'
import type { RemoteMachines } from './remote-machines.ts'
import { cpuProblem, faultProblem } from './status-problems.ts'
import { type SupervisorState, Watchdog, type WatchdogOptions } from './watchdog.ts'

export interface SupervisorOptions {
  readonly platform: Platform
  readonly cluster: ClusterFile
  readonly dir: string
  readonly nodePath: string
  readonly entry: string
  /** What the user types to run Skedia, for the commands that the supervisor's notes suggest. */
  readonly program: string
  readonly faultToken: string
  /** The environment of the processes. */
  readonly env: Readonly<Record<string, string>>
  /** Overrides of `env` for kubelets. */
  readonly kubeletEnv?: Readonly<Record<string, string>>
  /** Set for a detached cluster. */
  readonly watchdog?: WatchdogOptions | undefined
  /** Set if this supervisor starts while `run/` still belongs to another one, as in an upgrade. */
  readonly isStandby?: boolean | undefined
  /** Receives messages for the user, such as unexpected exits. */
  readonly onNote: (note: string) => void
}

/** Each group stops before the groups that it depends on. */
const stopOrder: readonly (readonly ProcessKind[])[] = [
  ['kubelet', 'proxy'],
  ['controller-manager', 'scheduler'],
  ['front', 'apiserver'],
  ['store'],
]
const stopGraceMs = 5_000
/** Further consecutive exits of a process are not reported. */
const notesInRowMax = 3
/**
 * How often active faults are applied again, because pods, nodes and addresses come and go while a fault
 * lasts.
 */
const faultSyncMs = 1_000

export class Supervisor {
  readonly platform: Platform
  /** For warnings that the user must see. */
  readonly log: Log
  readonly faults: ActiveFaults
  readonly faultDriver: SupervisorDriver
  /** The token of the metrics relay. */
  readonly metricsToken: string
  readonly processFiles: ProcessFiles
  /** Undefined unless the cluster is detached. */
  readonly watchdog: Watchdog | undefined
  readonly #options: SupervisorOptions
  readonly #processes = new Map<string, SupervisedProcess>()
  readonly #problemSources: (() => readonly ReportedProblem[])[] = []
  readonly #routingListeners = new Set<() => Promise<unknown>>()
  readonly #health: HttpClient
  readonly #poller: Poller
  #cluster: ClusterFile
  #remote: RemoteMachines | undefined
  #lastStoreFaultMs: number | undefined
  #faultSync: Timer | undefined
  #recordedFaults: readonly ActiveFault[] = []

  constructor(options: SupervisorOptions) {
    this.#options = options
    this.platform = options.platform
    this.#cluster = options.cluster
    this.log = notingLog(options.platform.log, options.onNote)
    this.metricsToken = metricsTokenOf(options.platform.crypto, options.faultToken)
    this.#health = options.platform.network.httpClient({
      connectTimeoutMs: stretchMs(healthTimeoutMs, slowdownMax),
    })
    for (const spec of options.cluster.processes) this.#processes.set(spec.name, this.#supervise(spec))
    const currentCluster = () => this.#cluster
    const parts = {
      ...options,
      log: this.log,
      get cluster() {
        return currentCluster()
      },
      health: this.#health,
      process: (name: string) => this.#process(name),
      mayStart: (name: string) => !this.#cluster.isRemoved && !this.isHeldByRecovery(name),
      onChange: () => this.#recordFaults(),
      reroute: () => this.#reroute(),
    }
    this.faultDriver = new SupervisorDriver(parts)
    this.#poller = new Poller(parts, this.faultDriver)
    this.processFiles = new ProcessFiles({ ...options, log: this.log }, () => ({
      ...this.#state(),
      cluster: this.#cluster,
      metricsToken: this.metricsToken,
      watchdog: this.watchdog,
    }))
    this.watchdog =
      options.watchdog &&
      new Watchdog(options.watchdog, {
        clusterId: this.#cluster.id,
        state: () => this.#state(),
        onChange: () => this.processFiles.write(),
      })
    this.faults = new ActiveFaults(options.platform.clock, this.faultDriver)
    this.addProblemSource(() =>
      this.faults
        .list()
        .filter((one) => !isOfProcess(one))
        .map((one) => faultProblem(one)),
    )
  }

  /** The current definition of the cluster. */
  get cluster(): ClusterFile {
    return this.#cluster
  }

  /**
   * The other machines. Undefined on a single host, and until this machine has exchanged its first reports.
   */
  get remote(): RemoteMachines | undefined {
    return this.#remote
  }

  /** From now on, `status` and the commands include the other machines. */
  connect(remote: RemoteMachines): void {
    assert(this.#remote === undefined, 'a supervisor connects to the other machines once')
    this.#remote = remote
  }

  /** Awaits `listener` whenever the apiservers or their faults change. @returns a function that removes it */
  onRoutingChange(listener: () => Promise<unknown>): () => void {
    this.#routingListeners.add(listener)
    return () => {
      this.#routingListeners.delete(listener)
    }
  }

  /**
   * Stops the processes that `cluster` no longer has, and registers new ones without starting them. Running
   * processes get their new flags at their next start.
   */
  async reconfigure(cluster: ClusterFile): Promise<void> {
    const removed = [...this.#processes.keys()].filter(
      (name) => !cluster.processes.some((spec) => spec.name === name),
    )
    await Promise.all(removed.map((name) => this.stopProcess(name)))
    this.#cluster = cluster
    for (const name of removed) this.#processes.delete(name)
    for (const spec of cluster.processes)
      if (!this.#processes.has(spec.name)) this.#processes.set(spec.name, this.#supervise(spec))
    this.processFiles.writeSoon()
    await this.#syncFaults()
    await this.#reroute()
  }

  #state(): SupervisorState {
    const { platform, kubeletEnv } = this.#options
    return {
      views: this.views(),
      epochMs: platform.clock.wallMs() - platform.clock.monotonicMs(),
      faults: this.faults.list(),
      kubeletEnv,
    }
  }

  /** Continues the work of a supervisor that has died, with those of its `children` that still run. */
  async adopt(state: SupervisorState, children: ReadonlyMap<string, ChildProcess>): Promise<void> {
    const shiftMs = state.epochMs - this.#state().epochMs
    for (const view of state.views)
      await this.#processes
        .get(view.name)
        ?.adopt({ ...view, startedMs: view.startedMs && view.startedMs + shiftMs }, children.get(view.name))
    await this.#syncFaults(state.faults)
  }

  /** Stops one process gracefully. A leader transfers leadership first. Faults of the machine stay. */
  async stopProcess(name: string): Promise<void> {
    const state = this.faults.wanted().processes.get(name)
    for (const fault of this.faults.list())
      if ((fault.pid || fault.kind === 'kill') && remedyTargetOf(fault) === name)
        this.#options.onNote(`an operation stops ${name}, which ends this fault: ${describeActive(fault)}`)
    await this.#process(name).stop(state && this.faultDriver.isSilenced(name) ? 0 : stopGraceMs)
    await this.#syncFaults()
  }

  commandLineOf(name: string): CommandLine {
    const { dir, nodePath, entry } = this.#options
    const cluster = this.#cluster
    return commandLineOf({ cluster, paths: clusterPaths(dir), nodePath, entry }, processNamed(cluster, name))
  }

  /** `source` is called for every status, so it must be cheap. */
  addProblemSource(source: () => readonly ReportedProblem[]): void {
    this.#problemSources.push(source)
  }

  /**
   * Spawns the selected processes concurrently. Each retries until its dependencies are up. A process that a
   * fault holds down starts when that fault ends.
   */
  async start(isSelected: (spec: ProcessSpec) => boolean): Promise<void> {
    const { processes } = this.faults.wanted()
    const isHeld = (name: string) => processes.has(name) && processes.get(name) !== 'paused'
    const selected = this.#cluster.processes.filter(isSelected).map(({ name }) => this.#process(name))
    await Promise.all(selected.filter((one) => !isHeld(one.name)).map((one) => one.start()))
  }

  /** Starts the processes whose faults ended at a time when an operation kept them from starting. */
  async startReleased(): Promise<void> {
    const { processes } = this.faults.wanted()
    if (this.views().some(({ name, phase }) => phase === 'down' && !processes.has(name)))
      await this.#syncFaults([])
  }

  /** Removes all faults from the kernel, without starting the processes that were held down. */
  async closeFaults(): Promise<void> {
    this.faultDriver.close()
    await this.faults
      .end(() => true)
      .catch((error: unknown) => this.log.warn('cannot undo the faults', { error }))
    this.#faultSync?.cancel()
  }

  /** The problems of this machine that do not follow from the state of a process. */
  localProblems(): readonly ReportedProblem[] {
    return [
      ...(this.#poller.isStarved ? [cpuProblem] : []),
      ...this.#problemSources.flatMap((source) => source()),
    ]
  }

  /** The processes of all machines. */
  async observeAll(): Promise<readonly ProcessObservation[]> {
    return this.#withRemote(await this.observe())
  }

  #withRemote(local: readonly ProcessObservation[]): readonly ProcessObservation[] {
    if (this.remote === undefined) return local
    return [...local, ...this.remote.state().observations].sort(
      (one, other) => processNumberOf(one.view.name) - processNumberOf(other.view.name),
    )
  }

  /** The other machine that runs this process, if any. */
  remoteOwnerOf(name: string): MachineRecord | undefined {
    return processNumberOf(name) === this.#cluster.machine?.number
      ? undefined
      : machineOf(this.#cluster, name)
  }

  views(): readonly ProcessView[] {
    return [...this.#processes.values()].map((process) => process.view())
  }

  /** Polls all processes, or those of the given kinds. Takes longer if the machine is short of CPU. */
  observe(kinds?: readonly ProcessKind[]): Promise<readonly ProcessObservation[]> {
    return this.#poller.observe(kinds)
  }

  /** The status of an external etcd's members. Undefined with the built-in store. */
  observeEtcd(): Promise<readonly EtcdEndpointView[] | undefined> {
    return this.#poller.observeEtcd()
  }

  /** When a member was last killed, paused or cut off, on the monotonic clock. */
  get lastStoreFaultMs(): number | undefined {
    return this.#lastStoreFaultMs
  }

  /** Pass `observations` to reuse a recent poll of all processes. */
  async status(observations?: readonly ProcessObservation[]): Promise<ClusterStatus> {
    const { dir, platform } = this.#options
    const seen = observations ?? this.#withRemote(await this.#poller.observeWithProbes(this.faults))
    const cluster = this.#cluster
    const remote = this.remote?.state()
    const isInterrupted =
      cluster.isRemoved === true || this.#journal().some(({ intent }) => !isChange(intent))
    return clusterStatus({
      cluster,
      isInterrupted,
      isRebuiltElsewhere: (remote?.rebuilding.length ?? 0) > 0,
      problems: [...this.localProblems(), ...(isInterrupted ? [] : (remote?.problems ?? []))],
      machines: remote?.machines,
      dir,
      endpoint: endpointOf(cluster),
      kubeconfig: clusterPaths(dir).kubeconfig,
      observations: seen,
      etcd: (await this.observeEtcd()) ?? remote?.etcd,
      impairments: this.faults.impairments(),
      faults: this.faults.list(),
      nowMs: platform.clock.monotonicMs(),
    })
  }

  /** SIGTERM group by group. */
  async stop(): Promise<void> {
    await this.closeFaults()
    for (const kinds of stopOrder) {
      const group = [...this.#processes.values()].filter((process) =>
        kinds.some((kind) => kind === process.view().kind),
      )
      await Promise.all(group.map((process) => process.stop(stopGraceMs)))
    }
    this.#health.close()
    await this.#poller.close()
  }

  /** SIGKILL to all at once. */
  async stopNow(): Promise<void> {
    await this.closeFaults()
    await Promise.all([...this.#processes.values()].map((process) => process.kill()))
    this.#health.close()
    await this.#poller.close()
  }

  async #syncFaults(adopted?: readonly ActiveFault[]): Promise<void> {
    if (this.faults.list().length === 0 && adopted === undefined) return
    await this.faults.sync(adopted).catch((error: unknown) => {
      this.log.warn('cannot maintain the injected faults', { error })
      this.#recordFaults() // sets the timer for the next attempt
    })
  }

  /** Reports the faults to the watchdog and the record of elections. `onStatus` records kills and pauses. */
  #recordFaults(): void {
    const { clock, recorder } = this.#options.platform
    const { layout } = this.faults
    const faults = this.faults.list()
    this.#faultSync?.cancel()
    if (!faults.every(isOfProcess))
      this.#faultSync = clock.setTimer(faultSyncMs, () => {
        void this.#syncFaults()
      })
    if (deepEqual(faults, this.#recordedFaults)) return
    const begun = faults.filter((one) => 'target' in one && !this.#recordedFaults.includes(one))
    if (begun.some((one) => processesUnder(layout, one).some(isMember)))
      this.#lastStoreFaultMs = clock.monotonicMs()
    this.#recordedFaults = faults
    const active = faults
      .filter((one) => !isOfProcess(one) || remedyFor(one) === 'heal')
      .map((one) => ({ label: describeActive(one), targets: processesUnder(layout, one) }))
    recorder?.record({ type: 'faults', atMs: recorder.nowMs(), active })
    this.watchdog?.inform()
  }

  #journal(): readonly JournalEntry[] {
    return new Journal(this.#options.platform, this.#options.dir).entries()
  }

  isHeldByRecovery(name: string): boolean {
    const { kind } = processNamed(this.#cluster, name)
    if (kind !== 'store' && kind !== 'apiserver') return false
    return this.#journal().some((entry) => entry.intent.kind === 'rebuild' && holdsMembers(entry))
  }

  async #reroute(): Promise<void> {
    for (const listener of this.#routingListeners) await listener()
  }

  #process(name: string): SupervisedProcess {
    const process = this.#processes.get(name)
    if (process === undefined) throw new Error(`no process ${name} under this supervisor`)
    return process
  }

  #supervise(spec: ProcessSpec): SupervisedProcess {
    const { platform, dir } = this.#options
    const paths = clusterPaths(dir)
    return new SupervisedProcess({
      name: spec.name,
      kind: spec.kind,
      commandLine: () => this.commandLineOf(spec.name),
      env: {
        ...this.#options.env,
        ...environmentOf(this.#cluster, spec),
        SKEDIA_ELECTIONS_FILE: `${paths.elections}/${spec.name}.jsonl`,
        ...(spec.kind === 'kubelet' ? this.#options.kubeletEnv : {}),
      },
      logFile: `${paths.logs}/${spec.name}.log`,
      label: childLabel(this.#cluster.id, dir, spec.name),
      clock: platform.clock,
      processes: platform.processes,
      onChange: () => {
        this.processFiles.writeSoon()
        void this.#syncFaults()
        if (spec.kind === 'apiserver') void this.#reroute()
      },
      onStatus: (status) =>
        platform.recorder?.record({
          type: 'status',
          atMs: platform.recorder.nowMs(),
          process: spec.name,
          status,
        }),
      onUnexpectedExit: (reason, restartMs) => this.#reportExit(spec.name, reason, restartMs),
    })
  }

  /** Reports only the first few exits of a crash loop. */
  #reportExit(name: string, reason: string, restartMs: number): void {
    if (this.#process(name).view().failuresInRow > notesInRowMax) return
    const flag = clusterFlag({ name: this.#cluster.name, dir: this.#options.dir })
    this.#options.onNote(
      `${name} exited (${reason}); restarting in ${restartMs} ms · ${this.#options.program} logs ${name}${flag}`,
    )
  }
}

/**
 * Returns a log that also passes each warning to `onNote`, unless it repeats the previous warning. Users see
 * only a supervisor's notes. The supervisor's own log is silenced, because its clients warn of every
 * failover.
 */
function notingLog(log: Log, onNote: (note: string) => void): Log {
  let previous = ''
  const warn: Log['warn'] = (message, fields) => {
    log.warn(message, fields)
    const note = fields?.['error'] ? `${message}: ${messageOf(fields['error'])}` : message
    if (note !== previous) onNote(note)
    previous = note
  }
  return { ...log, warn }
}
