/**
 * Keeps a cluster's processes running and injects faults into them. It runs inside `skedia up`; other
 * commands reach it through `control-server.ts`.
 */
import { type Action, undoActions } from '../../faults/actions.ts'
import type { HttpClient } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import type { ChildProcess } from '../../platform/processes.ts'
import { slowdownMax, stretchMs } from '../../platform/slowdown.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { CliError } from '../../component/cli-error.ts'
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
import { type EtcdEndpointView, openEtcdEngine } from '../store/etcd-engine.ts'
import { layoutOf, rethrowRefusal, targetsOf } from './roles.ts'
import { type Groups, isPod, nodeOf, partitionedLinks, processesOf } from '../../faults/hosts/host-fault.ts'
import { hostTargetOf } from '../../faults/hosts/host-faults.ts'
import type { Link } from '../../faults/links.ts'
import { isRole } from '../../faults/targets.ts'
import { type FaultsState, InjectedFaults } from './injected-faults.ts'
import { fetchHealth, healthTimeoutMs } from '../health/health-client.ts'
import { clusterFlag } from '../messages/hints.ts'
import { hostProcessesOf } from './host-processes.ts'
import { machineOf, removedError } from '../definition/machine-list.ts'
import type { Problem } from '../../component/problem.ts'
import { commandLineOf, environmentOf } from './process-arguments.ts'
import { isChange } from '../directory/intent.ts'
import { type Entry, holdsMembers, Journal } from '../directory/journal.ts'
import { hasMemberData } from '../store/member-data.ts'
import { clusterStatus, type ClusterStatus } from './cluster-status.ts'
import { notingLog } from '../messages/noting-log.ts'
import { lastFailure } from './log-files.ts'
import { metricsTokenOf } from './metrics-relay.ts'
import { memberStatusOf, type Observation } from './observation.ts'
import { awaitProbes } from './peer-links.ts'
import { recordChildren, type RecordedChild } from '../host/orphans.ts'
import type { RemoteMachines } from './remote-machines.ts'
import { cpuProblem } from './status-problems.ts'
import { type CommandLine, type ProcessView, SupervisedProcess } from '../host/supervised-process.ts'

/** The result of an action. */
export interface Acted {
  readonly action: Action
  readonly name: string
  readonly kind: ProcessKind | 'machine' | 'node' | 'pod' | 'partition' | 'cluster'
  /** False if it was in that state already. Absent before release 0.7.0. */
  readonly changed?: boolean
  /** Wall time just before the action. */
  readonly atMs: number
  /** Before the action. */
  readonly pid: number | null
  readonly role: string | null
  readonly term: number | null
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
export interface SupervisorState extends FaultsState {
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

export class Supervisor {
  /** For warnings that the user must see. */
  readonly log: Platform['log']
  readonly faults: InjectedFaults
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
    this.faults = new InjectedFaults({
      ...options,
      platform: { ...options.platform, log: this.log },
      get cluster() {
        return currentCluster()
      },
      health: this.#health,
      process: (name) => this.#process(name),
      onChange: () => this.watchdog?.inform(),
      reroute: async () => this.reroute?.(),
    })
    this.addProblemSource(() => this.faults.problems())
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
    await this.reroute?.()
  }

  state(): SupervisorState {
    const { platform, kubeletEnv } = this.#options
    return {
      views: this.views(),
      epochMs: platform.clock.wallMs() - platform.clock.monotonicMs(),
      ...this.faults.state(),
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
    await this.faults.adopt({ ...state, cut: state.cut.filter((name) => children.has(name)) })
  }

  /** Stops one process gracefully. A leader transfers leadership first. */
  async stopProcess(name: string): Promise<void> {
    this.faults.noteExit(name)
    await this.#process(name).stop(stopGraceMs)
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

  /** Spawns the selected processes concurrently. Each retries until its dependencies are up. */
  async start(isSelected: (spec: ProcessSpec) => boolean): Promise<void> {
    const selected = this.#cluster.processes.filter(isSelected)
    // A process cannot run while its machine is frozen or has no power.
    const obstacles = selected.flatMap(({ name }) => this.faults.hosts.over(name))
    if (obstacles.length > 0)
      await this.faults.hosts.end((one) => one.kind !== 'cut' && obstacles.includes(one))
    await Promise.all(selected.map((spec) => this.#process(spec.name).start()))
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
      impairments: this.faults.impairments.list(),
      faults: this.faults.hosts.list(),
      partitioned: this.#partitioned(),
      nowMs: platform.clock.monotonicMs(),
    })
  }

  /** `target` is as for `targetsOf`. `heal` also takes `all`. @throws CliError */
  async act(action: Action, target: string): Promise<Acted> {
    const status =
      isRole(target) || /^m\d/.test(target) ? await this.status(await this.observeAll()) : undefined
    const [first = target, ...others] = targetsOf(this.#cluster, status, action, [target])
    const actOn = (name: string) => this.#actOn(action, name, status).catch(rethrowRefusal)
    const [acted] = await Promise.all([actOn(first), ...others.map(actOn)])
    return acted
  }

  /** The groups name no roles. @throws CliError */
  async partition(groups: Groups): Promise<Acted> {
    const { clock, log } = this.#options.platform
    const atMs = clock.wallMs()
    const name = await this.faults.hosts.partition(groups).catch(rethrowRefusal)
    log.info(`${name} begins, as requested`, { groups: JSON.stringify(groups) })
    return { action: 'cut', name, kind: 'partition', changed: true, atMs, pid: null, role: null, term: null }
  }

  /** SIGTERM group by group. */
  async stop(): Promise<void> {
    await this.faults.close()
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
    await this.faults.close()
    await Promise.all([...this.#processes.values()].map((process) => process.kill()))
    this.#health.close()
    await this.#etcd?.close()
  }

  /** The probes between joined machines are not awaited. Their results come with the heartbeats. */
  async #observeWithProbes(): Promise<readonly Observation[]> {
    const cluster = this.#cluster
    const observations = await this.observe()
    const impairments = [
      ...this.faults.impairments.list(),
      { kind: 'cut', links: this.#partitioned() } as const,
    ]
    return awaitProbes(this.#options.platform.clock, { observations, impairments }, async (one) => ({
      ...one,
      ...(this.#processes.has(one.view.name) && (await this.#observe(processNamed(cluster, one.view.name)))),
    }))
  }

  #partitioned(): readonly Link[] {
    return partitionedLinks(layoutOf(this.#cluster), this.faults.hosts.list())
  }

  async #observe(spec: ProcessSpec): Promise<Observation> {
    const { platform, dir } = this.#options
    const process = this.#process(spec.name)
    const health = this.faults.canReach(spec) ? await fetchHealth(platform, this.#health, spec) : undefined
    const observation = {
      view: process.view(),
      health,
      isCut: this.faults.isCut(spec.name),
      ...(this.faults.hosts.over(spec.name).length > 0 && { hasHostFault: true }),
      hasData: this.#hasData(spec),
      isJoining: spec.name === this.#cluster.membership?.joining,
    }
    const isWorking = spec.kind === 'store' ? memberStatusOf(observation)?.leaderId : health?.ready
    if (isWorking) return observation
    const logFile = `${clusterPaths(dir).logs}/${spec.name}.log`
    return { ...observation, ...lastFailure(platform.files, logFile, process.troubleSinceMs) }
  }

  async #actOn(action: Action, target: string, status: ClusterStatus | undefined): Promise<Acted> {
    const { clock, log } = this.#options.platform
    const owner = this.remoteOwnerOf(nodeOf(target) ?? target)
    if (owner && this.remote) return this.remote.forward<Acted>(owner, '/act', { action, target })
    const base = { action, atMs: clock.wallMs(), pid: null, role: null, term: null }
    if (action === 'heal' && target === 'all')
      return { ...base, name: target, kind: 'cluster', changed: await this.#healAll() }
    const spec = target.includes('/') ? undefined : processNamed(this.#cluster, target)
    const layout = layoutOf(this.#cluster)
    const host = hostTargetOf(layout, action, target)
    const hit = processesOf(layout, host ?? '')
      .concat(spec?.name ?? [])
      .map((name) => processNamed(this.#cluster, name))
    if (action === 'start') for (const one of hit) this.#requireStartable(one)
    if (action in undoActions && hit.some(({ kind }) => kind === 'store'))
      this.#lastStoreFaultMs = clock.monotonicMs()
    const pid = this.#processes.get(target)?.view().pid ?? null
    const change = await this.faults.act(action, target)
    this.#record()
    log.info(`${action} ${change.name}, as requested`, { pid })
    if (action !== 'kill' && layout.machines.some(({ name }) => name === change.name))
      return { ...base, ...change, kind: 'machine' }
    const { role = null, term = null } = status?.members.find((row) => row.name === target) ?? {}
    const kind = spec?.kind ?? (isPod(target) ? 'pod' : nodeOf(target) ? 'node' : 'partition')
    return { ...base, ...change, kind, pid, role, term }
  }

  /** Undoes every fault on this host. Returns whether there was any. */
  async #healAll(): Promise<boolean> {
    const { hosts, impairments } = this.faults
    const before = this.faults.state()
    const stopped = this.views().filter(({ phase, isPaused }) => phase === 'down' || isPaused)
    await impairments.clear()
    await Promise.all(stopped.map(({ name }) => this.#actOn('start', name, undefined)))
    await hosts.end(() => true)
    await Promise.all(before.cut.map((name) => this.#actOn('heal', name, undefined)))
    return [stopped, ...Object.values(before)].some((list) => list.length > 0)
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
  #requireStartable({ name, kind }: ProcessSpec): void {
    if (this.#cluster.isRemoved) throw removedError(this.#cluster)
    const isHeld = this.#journal().some((entry) => entry.intent.kind === 'rebuild' && holdsMembers(entry))
    if (isHeld && (kind === 'store' || kind === 'apiserver'))
      throw new CliError({
        code: 'E_OPERATION',
        message: `cannot start ${name}`,
        found: 'a recovery is replacing the store',
        fixes: [{ command: 'skedia status' }],
      })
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
    this.faults.noteExit(name)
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
