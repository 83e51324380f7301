/**
 * Keeps a cluster's processes running and injects faults into them. It runs inside `skedia up`; other
 * commands reach it through `control-server.ts`.
 */
import { deepEqual } from '../../lib/api/meta/json.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { Action } from '../../lib/faults/actions.ts'
import { type ActiveFault, processesUnder } from '../../lib/faults/active/active-fault.ts'
import { ActiveFaults } from '../../lib/faults/active/active-faults.ts'
import {
  act,
  describeActive,
  fromPredecessor,
  isOfProcess,
  nameOf,
  partition,
  remedyFor,
} from '../../lib/faults/active/commands.ts'
import { type FaultTarget, isMember, parseTarget, processesOf } from '../../lib/faults/active/fault-target.ts'
import type { GroupNames } from '../../lib/faults/active/partition.ts'
import { partitionedLinks } from '../../lib/faults/active/wanted-state.ts'
import type { Timer } from '../../lib/platform/clock.ts'
import type { HttpClient } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ChildProcess } from '../../lib/platform/processes.ts'
import { slowdownMax, stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import {
  type ClusterFile,
  clusterPaths,
  type MachineRecord,
  numberOf,
  type ProcessKind,
  processNamed,
  type ProcessSpec,
} from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import { type EtcdEndpointView, openEtcdEngine } from '../state/store/etcd-engine.ts'
import { rethrowRefusal, targetsOf } from './roles.ts'
import { isRole } from '../../lib/faults/targets.ts'
import { SupervisorDriver } from './fault-driver.ts'
import { fetchHealth, healthTimeoutMs } from '../host/health/health-client.ts'
import { clusterFlag } from '../host/messages/hints.ts'
import { hostProcessesOf } from './host-processes.ts'
import { machineOf, removedError } from '../definition/machine-list.ts'
import type { Problem } from '../../lib/component/problem.ts'
import { commandLineOf, environmentOf } from './process-arguments.ts'
import { isChange } from '../state/directory/intent.ts'
import { type Entry, holdsMembers, Journal } from '../state/directory/journal.ts'
import { hasMemberData } from '../state/store/member-data.ts'
import { clusterStatus, type ClusterStatus } from './cluster-status.ts'
import { notingLog } from '../host/messages/noting-log.ts'
import { lastFailure } from './log-files.ts'
import { metricsTokenOf } from './metrics-relay.ts'
import { memberStatusOf, type Observation } from './observation.ts'
import { awaitProbes } from './peer-links.ts'
import { recordChildren, type RecordedChild } from '../host/orphans.ts'
import type { RemoteMachines } from './remote-machines.ts'
import { cpuProblem, faultProblem } from './status-problems.ts'
import { type CommandLine, type ProcessView, SupervisedProcess } from '../host/supervised-process.ts'

/** The result of an action. */
export interface Acted {
  readonly action: Action
  readonly name: string
  readonly kind: ProcessKind | FaultTarget['kind'] | 'cluster'
  /** False if it was in that state already. Absent before release 0.7.0. */
  readonly changed?: boolean
  /** Wall time just before the action. */
  readonly atMs: number
  /** Before the action. */
  readonly pid: number | null
  readonly role: string | null
  readonly term: number | null
  /** What a new fault was seen to do. */
  readonly evidence?: string | undefined
  /** Describes each fault that the action has ended. */
  readonly ended?: readonly string[] | undefined
}

export interface SupervisorOptions {
  readonly platform: Platform
  readonly cluster: ClusterFile
  readonly dir: string
  readonly nodePath: string
  readonly entry: string
  readonly faultToken: string
  /** The environment of the processes. */
  readonly env: Readonly<Record<string, string>>
  /** Overrides of `env` for kubelets. */
  readonly kubeletEnv?: Readonly<Record<string, string>>
  /** Receives messages for the user, such as unexpected exits. */
  readonly onNote: (note: string) => void
}

/** What a successor needs in order to continue. */
export interface SupervisorState {
  /** Absent up to release 0.7.0. */
  readonly faults?: readonly ActiveFault[]
  readonly views: readonly ProcessView[]
  /** The wall time at which the views' monotonic clock was zero. */
  readonly epochMs: number
  readonly kubeletEnv: SupervisorOptions['kubeletEnv']
}

/** Each group stops before the groups that it depends on. */
const stopOrder: readonly (readonly ProcessKind[])[] = [
  ['kubelet', 'proxy'],
  ['controller-manager', 'scheduler'],
  ['front', 'apiserver'],
  ['store'],
]
const stopGraceMs = 5_000
/** From this slowdown on, a process that is silent is probably just waiting for a CPU. */
const starvedSlowdown = 5
const etcdTimeoutMs = 1_000
/** Further consecutive exits of a process are not reported. */
const notesInRowMax = 3
/** While a fault is active, pods, nodes and addresses come and go. */
const faultSyncMs = 1_000

export class Supervisor {
  /** For warnings that the user must see. */
  readonly log: Platform['log']
  readonly faults: ActiveFaults
  readonly faultDriver: SupervisorDriver
  /** The token of the metrics relay. */
  readonly metricsToken: string
  /** True while another supervisor owns the files in `run/`, during an upgrade. */
  isStandby = false
  /** Set if the cluster spans several machines. */
  remote: RemoteMachines | undefined
  /** Set if the cluster is detached. */
  watchdog: { view(): ProcessView; inform(): void } | undefined
  /** Tells the load balancer of the current apiservers and faults. Set while it listens. */
  reroute: (() => Promise<unknown>) | undefined
  readonly #options: SupervisorOptions
  readonly #processes = new Map<string, SupervisedProcess>()
  readonly #problemSources: (() => readonly Problem[])[] = []
  readonly #health: HttpClient
  /** Set if the store is an external etcd. */
  readonly #etcd: StoreClient | undefined
  #cluster: ClusterFile
  #isRecording = false
  #recorded: readonly RecordedChild[] = []
  #lastStoreFaultMs: number | undefined
  #faultSync: Timer | undefined
  #recordedFaults: readonly ActiveFault[] = []

  constructor(options: SupervisorOptions) {
    this.#options = options
    this.#cluster = options.cluster
    this.log = notingLog(options.platform.log, options.onNote)
    this.metricsToken = metricsTokenOf(options.platform.crypto, options.faultToken)
    this.#health = options.platform.network.httpClient({
      connectTimeoutMs: stretchMs(healthTimeoutMs, slowdownMax),
    })
    const { etcd } = options.cluster
    this.#etcd = etcd && openEtcdEngine(options.platform, etcd)
    for (const spec of options.cluster.processes) this.#processes.set(spec.name, this.#supervise(spec))
    const currentCluster = () => this.#cluster
    this.faultDriver = new SupervisorDriver({
      ...options,
      platform: { ...options.platform, log: this.log },
      get cluster() {
        return currentCluster()
      },
      health: this.#health,
      process: (name) => this.#process(name),
      mayStart: (name) => !this.#cluster.isRemoved && !this.#isHeldByRecovery(name),
      onChange: () => this.#recordFaults(),
      reroute: async () => this.reroute?.(),
    })
    this.faults = new ActiveFaults(options.platform.clock, this.faultDriver)
    this.addProblemSource(() =>
      this.faults.list().flatMap((one) => (isOfProcess(one) ? [] : faultProblem(one))),
    )
  }

  /** The current definition of the cluster. */
  get cluster(): ClusterFile {
    return this.#cluster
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
    this.#record()
    await this.#syncFaults()
    await this.reroute?.()
  }

  state(): SupervisorState {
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
    const shiftMs = state.epochMs - this.state().epochMs
    for (const view of state.views)
      await this.#processes
        .get(view.name)
        ?.adopt({ ...view, startedMs: view.startedMs && view.startedMs + shiftMs }, children.get(view.name))
    await this.#syncFaults(state.faults?.map(fromPredecessor) ?? [])
  }

  /** Stops one process gracefully. A leader transfers leadership first. Its machine's faults stay. */
  async stopProcess(name: string): Promise<void> {
    const state = this.faults.wanted().processes.get(name)
    for (const fault of this.faults.list())
      if ((fault.pid || fault.kind === 'kill') && nameOf(fault) === name)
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
  addProblemSource(source: () => readonly Problem[]): void {
    this.#problemSources.push(source)
  }

  /**
   * Spawns the selected processes concurrently. Each retries until its dependencies are up. One that a fault
   * holds down starts when that fault ends.
   */
  async start(isSelected: (spec: ProcessSpec) => boolean): Promise<void> {
    const { processes } = this.faults.wanted()
    const isHeld = (name: string) => processes.has(name) && processes.get(name) !== 'paused'
    const selected = this.#cluster.processes.filter(isSelected).map(({ name }) => this.#process(name))
    await Promise.all(selected.flatMap((one) => (isHeld(one.name) ? [] : one.start())))
  }

  /** Leaves no fault in the kernel, and starts no process. */
  async closeFaults(): Promise<void> {
    this.faultDriver.close()
    await this.faults
      .end(() => true)
      .catch((error: unknown) => this.log.warn('cannot undo the faults', { error }))
    this.#faultSync?.cancel()
  }

  /** The problems of this machine that do not follow from the state of a process. */
  localProblems(): readonly Problem[] {
    return [...(this.#isStarved() ? [cpuProblem] : []), ...this.#problemSources.flatMap((source) => source())]
  }

  /** The processes of all machines. */
  async observeAll(): Promise<readonly Observation[]> {
    return this.#withRemote(await this.observe())
  }

  #withRemote(local: readonly Observation[]): readonly Observation[] {
    if (this.remote === undefined) return local
    return [...local, ...this.remote.state().observations].sort(
      (one, other) => numberOf(one.view.name) - numberOf(other.view.name),
    )
  }

  /** The other machine that runs this process, if any. */
  remoteOwnerOf(name: string): MachineRecord | undefined {
    return numberOf(name) === this.#cluster.machine?.number ? undefined : machineOf(this.#cluster, name)
  }

  views(): readonly ProcessView[] {
    return [...this.#processes.values()].map((process) => process.view())
  }

  /** Polls all processes, or those of the given kinds. Takes longer if the machine is short of CPU. */
  async observe(kinds?: readonly ProcessKind[]): Promise<readonly Observation[]> {
    const selected = this.#cluster.processes.filter(
      (spec) => kinds === undefined || kinds.includes(spec.kind),
    )
    const observations = await Promise.all(selected.map((spec) => this.#observe(spec)))
    return this.#isStarved() ? observations.map((one) => ({ ...one, isStarved: true })) : observations
  }

  /** The status of an external etcd's members. Undefined with the built-in store. */
  async observeEtcd(): Promise<readonly EtcdEndpointView[] | undefined> {
    return this.#etcd?.status({ timeoutMs: etcdTimeoutMs })
  }

  /** When a member was last killed, paused or cut off, on the monotonic clock. */
  get lastStoreFaultMs(): number | undefined {
    return this.#lastStoreFaultMs
  }

  /** Pass `observations` to reuse a recent poll of all processes. */
  async status(observations?: readonly Observation[]): Promise<ClusterStatus> {
    const { dir, platform } = this.#options
    const seen = observations ?? this.#withRemote(await this.#observeWithProbes())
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

  /** `target` is as for `targetsOf`. `heal` also takes `all`. @throws CliError */
  async act(action: Action, target: string): Promise<Acted> {
    return defined((await this.actOnAll(action, [target]))[0], target)
  }

  /** The targets on this host are hit at one instant. @throws CliError */
  async actOnAll(action: Action, targets: readonly string[]): Promise<readonly Acted[]> {
    const needsStatus = targets.some((target) => isRole(target) || isMember(target))
    const status = needsStatus ? await this.status(await this.observeAll()) : undefined
    const names = targetsOf(this.#cluster, status, action, targets)
    const forwarded = names.map((name) => {
      const target = parseTarget(name)
      const owner = this.remoteOwnerOf('node' in target ? target.node : name)
      return owner && this.remote?.forward<Acted>(owner, '/act', { action, target: name })
    })
    const own = this.#actHere(
      action,
      names.filter((_, at) => !forwarded[at]),
      status,
    ).catch(rethrowRefusal)
    return (await Promise.all([own, ...forwarded.filter((one) => one !== undefined)])).flat()
  }

  /** The groups name no roles. @throws CliError */
  async partition(groups: GroupNames): Promise<Acted> {
    const { clock, log } = this.#options.platform
    const atMs = clock.wallMs()
    const name = await partition(this.faults, groups).catch(rethrowRefusal)
    log.info(`${name} begins, as requested`, { groups: JSON.stringify(groups) })
    return { action: 'cut', name, kind: 'partition', changed: true, atMs, pid: null, role: null, term: null }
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
    await this.#etcd?.close()
  }

  /** SIGKILL to all at once. */
  async stopNow(): Promise<void> {
    await this.closeFaults()
    await Promise.all([...this.#processes.values()].map((process) => process.kill()))
    this.#health.close()
    await this.#etcd?.close()
  }

  /** The probes between joined machines are not awaited. Their results come with the heartbeats. */
  async #observeWithProbes(): Promise<readonly Observation[]> {
    const cluster = this.#cluster
    const observations = await this.observe()
    const impairments = [
      ...this.faults.impairments(),
      { kind: 'cut', links: partitionedLinks(this.faults.layout, this.faults.list()) } as const,
    ]
    return awaitProbes(this.#options.platform.clock, { observations, impairments }, async (one) => ({
      ...one,
      ...(this.#processes.has(one.view.name) && (await this.#observe(processNamed(cluster, one.view.name)))),
    }))
  }

  async #observe(spec: ProcessSpec): Promise<Observation> {
    const { platform, dir } = this.#options
    const process = this.#process(spec.name)
    const health = this.faultDriver.canReach(spec)
      ? await fetchHealth(platform, this.#health, spec)
      : undefined
    const observation = {
      view: process.view(),
      health,
      isCut: this.faultDriver.isIsolated(spec.name),
      ...(this.faultDriver.isSilenced(spec.name) && { hasHostFault: true }),
      hasData: this.#hasData(spec),
      isJoining: spec.name === this.#cluster.membership?.joining,
    }
    const isWorking = spec.kind === 'store' ? memberStatusOf(observation)?.leaderId : health?.ready
    if (isWorking) return observation
    const logFile = `${clusterPaths(dir).logs}/${spec.name}.log`
    return { ...observation, ...lastFailure(platform.files, logFile, process.troubleSinceMs) }
  }

  async #actHere(
    action: Action,
    names: readonly string[],
    status?: ClusterStatus,
  ): Promise<readonly Acted[]> {
    const { clock, log } = this.#options.platform
    const { layout } = this.faults
    const views = this.views()
    const base = { action, atMs: clock.wallMs(), pid: null, role: null, term: null }
    if (action === 'heal' && names.includes('all')) {
      for (const name of this.faults.wanted().processes.keys()) this.#requireStartable(name)
      const ended = (await this.faults.end(() => true)).map(describeActive)
      return [{ ...base, name: 'all', kind: 'cluster', changed: ended.length > 0, ended }]
    }
    const targets = names.map((name) => parseTarget(name, layout))
    for (const { kind, name } of targets) if (kind === 'process') processNamed(this.#cluster, name)
    if (action === 'start')
      for (const name of targets.flatMap((one) => processesOf(layout, one))) this.#requireStartable(name)
    const results = await act(this.faults, action, names)
    // A process without a fault may be waiting for its next restart.
    if (action === 'start') await this.start(({ name }) => names.includes(name))
    return results.map(({ name, kind, atMs = base.atMs, evidence, ...result }): Acted => {
      const { pid = null, phase = 'running' } = views.find((view) => view.name === name) ?? {}
      log.info(`${action} ${name}, as requested`, { pid })
      const changed = result.changed || (action === 'start' && phase !== 'running')
      const acted = { ...base, name, kind, changed, atMs, evidence, ended: result.ended?.map(describeActive) }
      if (kind === 'machine' || !this.#processes.has(name)) return acted
      const { role = null, term = null } = status?.members.find((row) => row.name === name) ?? {}
      return { ...acted, kind: processNamed(this.#cluster, name).kind, pid, role, term }
    })
  }

  async #syncFaults(adopted?: readonly ActiveFault[]): Promise<void> {
    if (this.faults.list().length === 0 && adopted === undefined) return
    await this.faults.sync(adopted).catch((error: unknown) => {
      this.log.warn('cannot maintain the injected faults', { error })
      this.#recordFaults() // sets the timer for the next attempt
    })
  }

  /** Tells the watchdog and the record of elections. A process records its own kills and pauses. */
  #recordFaults(): void {
    const { clock, recorder } = this.#options.platform
    const { layout } = this.faults
    const faults = this.faults.list()
    this.#faultSync?.cancel()
    if (!faults.every(isOfProcess))
      this.#faultSync = clock.setTimer(faultSyncMs, () => void this.#syncFaults())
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

  /** Founders have no data before their first start. */
  #hasData({ name, kind }: ProcessSpec): boolean | undefined {
    const { platform, dir } = this.#options
    const { membership } = this.#cluster
    if (kind !== 'store' || membership === undefined) return undefined
    return hasMemberData(platform, dir, name)
  }

  #isStarved(): boolean {
    return this.#options.platform.clock.slowdown() >= starvedSlowdown
  }

  #journal(): readonly Entry[] {
    return new Journal(this.#options.platform, this.#options.dir).entries()
  }

  /** @throws CliError */
  #requireStartable(name: string): void {
    if (this.#cluster.isRemoved) throw removedError(this.#cluster)
    if (this.#isHeldByRecovery(name))
      throw new CliError({
        code: 'E_OPERATION',
        message: `cannot start ${name}`,
        found: 'a recovery is replacing the store',
        fixes: [{ command: 'skedia status' }],
      })
  }

  #isHeldByRecovery(name: string): boolean {
    const { kind } = processNamed(this.#cluster, name)
    if (kind !== 'store' && kind !== 'apiserver') return false
    return this.#journal().some((entry) => entry.intent.kind === 'rebuild' && holdsMembers(entry))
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
      clock: platform.clock,
      processes: platform.processes,
      onChange: () => {
        this.#record()
        void this.#syncFaults()
        if (spec.kind === 'apiserver') void this.reroute?.()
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
      `${name} exited (${reason}); restarting in ${restartMs} ms · skedia logs ${name}${flag}`,
    )
  }

  /** Changes in one event loop turn are coalesced. */
  #record(): void {
    if (this.#isRecording || this.isStandby) return
    this.#isRecording = true
    this.#options.platform.clock.setTimer(0, () => {
      this.#isRecording = false
      this.record()
    })
  }

  /** Records the processes in `run/`. The watchdog comes first, so that it is also killed first. */
  record(): void {
    const { platform, dir } = this.#options
    const { views, epochMs } = this.state()
    const running = [this.watchdog?.view() ?? [], views]
      .flat()
      .flatMap(({ name, pid }) => (pid === undefined ? [] : [{ name, pid }]))
    this.watchdog?.inform()
    try {
      this.#recorded = recordChildren(platform, clusterPaths(dir).children, running, this.#recorded)
      const shown = hostProcessesOf(
        { dir, cluster: this.#cluster, metricsToken: this.metricsToken },
        views,
        epochMs,
      )
      platform.files.write(clusterPaths(dir).hostProcesses, JSON.stringify(shown), { mode: 0o600 })
    } catch (error) {
      // A full disk must not stop the cluster. The next change retries.
      this.log.warn('cannot record the running processes', { error })
    }
  }
}
