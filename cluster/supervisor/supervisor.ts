/**
 * Keeps a cluster's processes running and injects faults into them. It runs inside `skedia up`; other
 * commands reach it through `control-server.ts`.
 */
import type { Action } from '../../faults/actions.ts'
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
import { isRole, resolveTarget } from './roles.ts'
import { FaultPort } from '../../faults/impairments/fault-port.ts'
import { type Impairment, touches } from '../../faults/impairments/impairment.ts'
import { ImpairmentBoard } from '../../faults/impairments/impairment-board.ts'
import { actOn, fetchHealth, healthTimeoutMs, healthUrl } from '../health/health-client.ts'
import { clusterFlag } from '../messages/hints.ts'
import { hostProcessesOf } from './host-processes.ts'
import { machineOf, removedError } from '../definition/machine-list.ts'
import type { Problem } from '../../component/problem.ts'
import { commandLineOf, environmentOf, serversOf } from './process-arguments.ts'
import { killContainers } from '../network/node-cleanup.ts'
import { isChange } from '../directory/intent.ts'
import { type Entry, holdsMembers, Journal } from '../directory/journal.ts'
import { hasMemberData } from '../store/member-data.ts'
import { membersOf } from '../store/store-members.ts'
import { clusterStatus, type ClusterStatus } from './cluster-status.ts'
import { lastError } from './log-files.ts'
import { metricsTokenOf } from './metrics-relay.ts'
import { memberStatusOf, type Observation } from './observation.ts'
import { recordChildren, type RecordedChild } from '../host/orphans.ts'
import type { RemoteMachines } from './remote-machines.ts'
import { cpuProblem } from './status-problems.ts'
import { type CommandLine, type ProcessView, SupervisedProcess } from '../host/supervised-process.ts'

/** The result of an action. */
export interface Acted {
  readonly action: Action
  readonly name: string
  readonly kind: ProcessKind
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
export interface SupervisorState {
  readonly views: readonly ProcessView[]
  /** The wall time at which the views' monotonic clock was zero. */
  readonly epochMs: number
  readonly cut: readonly string[]
  readonly poweredOff: readonly string[]
  readonly impairments: readonly Impairment[]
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
  /** Injected link, disk and clock faults. */
  readonly impairments: ImpairmentBoard
  /** The load balancer's links to the apiservers. */
  readonly links: FaultPort
  /** The token of the metrics relay. */
  readonly metricsToken: string
  /** True while another supervisor owns the files in `run/`, during an upgrade. */
  isStandby = false
  /** Set if the cluster spans several machines. */
  remote: RemoteMachines | undefined
  /** Set if the cluster is detached. */
  watchdog: { view(): ProcessView; inform(): void } | undefined
  readonly #options: SupervisorOptions
  readonly #processes = new Map<string, SupervisedProcess>()
  readonly #problemSources: (() => readonly Problem[])[] = []
  readonly #cut = new Set<string>()
  /** The nodes whose proxy starts again with their kubelet. */
  readonly #poweredOff = new Set<string>()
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
    this.metricsToken = metricsTokenOf(options.platform.crypto, options.faultToken)
    this.#health = options.platform.network.httpClient({
      connectTimeoutMs: stretchMs(healthTimeoutMs, slowdownMax),
    })
    const { etcd } = options.cluster
    this.#etcd = etcd && openEtcdEngine(options.platform, etcd)
    for (const spec of options.cluster.processes) this.#processes.set(spec.name, this.#supervise(spec))
    this.links = new FaultPort(options.platform)
    // Impairments apply only to the processes on this machine.
    const members = () => membersOf(this.#cluster).filter(({ name }) => this.#processes.has(name))
    this.impairments = new ImpairmentBoard({
      clock: options.platform.clock,
      get peers() {
        return Object.fromEntries(members().map(({ name, peerUrl }) => [name, new URL(peerUrl).host]))
      },
      others: () => ['supervisor', ...this.#processes.keys()],
      send: async (actor, given) => {
        const spec = this.#cluster.processes.find(({ name }) => name === actor)
        const request = spec?.kind === 'store' ? given : { ...given, peers: serversOf(this.#cluster, spec) }
        if (actor === 'supervisor') this.links.actions.get('impair')?.(request)
        return spec ? this.#callFaultPort(spec, 'impair', request) : '{}'
      },
    })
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
  }

  state(): SupervisorState {
    const { platform, kubeletEnv } = this.#options
    return {
      views: this.views(),
      epochMs: platform.clock.wallMs() - platform.clock.monotonicMs(),
      cut: [...this.#cut],
      poweredOff: [...this.#poweredOff],
      impairments: this.impairments.list(),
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
    for (const name of state.cut) if (children.has(name)) this.#cut.add(name)
    for (const name of state.poweredOff) this.#poweredOff.add(name)
    // One that names a removed member is refused.
    await Promise.allSettled(state.impairments.map((one) => this.impairments.impair(one)))
  }

  /** Stops one process gracefully. A leader transfers leadership first. */
  async stopProcess(name: string): Promise<void> {
    this.#cut.delete(name)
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
    await Promise.all(selected.map((spec) => this.#process(spec.name).start()))
  }

  /** The problems of this machine that do not follow from the state of a process. */
  localProblems(): readonly Problem[] {
    return [...(this.#isStarved() ? [cpuProblem] : []), ...this.#problemSources.flatMap((source) => source())]
  }

  /** The processes of all machines. */
  async observeAll(): Promise<readonly Observation[]> {
    const local = await this.observe()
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
    const seen = observations ?? (await this.observeAll())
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
      impairments: this.impairments.list(),
      nowMs: platform.clock.monotonicMs(),
    })
  }

  /** Applies `action` to `target`, a process name or a role. @throws CliError */
  async act(action: Action, target: string): Promise<Acted> {
    const status = isRole(target) || /^m\d/.test(target) ? await this.status() : undefined
    const name = status ? resolveTarget(status, action, target) : target
    const owner = this.remoteOwnerOf(name)
    if (owner && this.remote) return this.remote.forward<Acted>(owner, '/act', { action, target: name })
    const spec = processNamed(this.#cluster, name)
    const member = status?.members.find((row) => row.name === name)
    const process = this.#process(name)
    const acted: Acted = {
      action,
      name,
      kind: spec.kind,
      atMs: this.#options.platform.clock.wallMs(),
      pid: process.view().pid ?? null,
      role: member?.role ?? null,
      term: member?.term ?? null,
    }
    if (spec.kind === 'store' && ['kill', 'pause', 'cut'].includes(action))
      this.#lastStoreFaultMs = this.#options.platform.clock.monotonicMs()
    await this.#apply(action, spec, process)
    this.#record()
    this.#options.platform.log.info(`${action} ${name}, as requested`, { pid: acted.pid })
    return acted
  }

  /** SIGTERM group by group. */
  async stop(): Promise<void> {
    this.impairments.close()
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
    this.impairments.close()
    await Promise.all([...this.#processes.values()].map((process) => process.kill()))
    this.#health.close()
    await this.#etcd?.close()
  }

  async #observe(spec: ProcessSpec): Promise<Observation> {
    const { platform, dir } = this.#options
    const process = this.#process(spec.name)
    const view = process.view()
    const health =
      view.phase === 'running' && !view.isPaused ? await fetchHealth(platform, this.#health, spec) : undefined
    const observation = {
      view: process.view(),
      health,
      isCut: this.#cut.has(spec.name),
      hasData: this.#hasData(spec),
      isJoining: spec.name === this.#cluster.membership?.joining,
    }
    const isWorking = spec.kind === 'store' ? memberStatusOf(observation)?.leaderId : health?.ready
    if (isWorking) return observation
    const logFile = `${clusterPaths(dir).logs}/${spec.name}.log`
    return { ...observation, lastError: lastError(platform.files, logFile, process.troubleSinceMs) }
  }

  async #apply(action: Action, spec: ProcessSpec, process: SupervisedProcess): Promise<void> {
    switch (action) {
      case 'kill':
        this.#cut.delete(spec.name)
        return process.kill()
      case 'power-off':
        return this.#powerOff(spec)
      case 'start':
        this.#requireStartable(spec)
        if (this.#poweredOff.delete(spec.name)) await this.start(({ node }) => node === spec.name)
        if (process.view().isPaused) process.resume()
        return process.start()
      case 'pause':
        return this.#requireDone(process.pause(), action, spec)
      case 'resume':
        return this.#requireDone(process.resume(), action, spec)
      case 'cut':
      case 'heal':
        return this.#switchLinks(action, spec)
    }
  }

  /** @throws CliError */
  async #powerOff({ name, node }: ProcessSpec): Promise<void> {
    if (node !== name)
      throw new CliError({
        code: 'E_USAGE',
        message: `cannot power off ${name}`,
        found: 'only a node (n1, n2, …) has containers',
        fixes: [{ command: `skedia kill ${name}` }],
      })
    this.#poweredOff.add(node)
    const own = this.#cluster.processes.filter((spec) => spec.node === node)
    await Promise.all(own.map((spec) => this.#apply('kill', spec, this.#process(spec.name))))
    await killContainers(this.#options.platform, { cluster: this.#cluster, dir: this.#options.dir, node })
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

  async #switchLinks(action: 'cut' | 'heal', spec: ProcessSpec): Promise<void> {
    // A kubelet that is cut off still reaches its own pods.
    const only = spec.kind === 'kubelet' ? Object.values(serversOf(this.#cluster, spec)) : undefined
    this.#requireDone((await this.#callFaultPort(spec, action, { only })) !== undefined, action, spec)
    if (action === 'cut') {
      this.#cut.add(spec.name)
      return
    }
    this.#cut.delete(spec.name)
    const own = this.impairments.list().filter((impairment) => touches(impairment, spec.name))
    await this.impairments.clear(own.map(({ id }) => id))
  }

  async #callFaultPort(spec: ProcessSpec, action: string, request?: unknown): Promise<string | undefined> {
    const { platform, faultToken: token } = this.#options
    if (this.#process(spec.name).view().isPaused) return undefined
    return actOn(platform, this.#health, { url: healthUrl(spec), action, token, request })
  }

  #requireDone(isDone: boolean, action: Action, spec: ProcessSpec): void {
    if (isDone) return
    throw new CliError({
      code: 'E_NOT_RUNNING',
      message: `cannot ${action} ${spec.name}`,
      found: `${spec.name} is not running or not responding`,
      fixes: [
        { command: `skedia start ${spec.name}`, why: 'then try again' },
        { command: 'skedia status', why: 'show the state of each process' },
      ],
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
        ...(spec.kind === 'kubelet' ? this.#options.kubeletEnv : {}),
      },
      logFile: `${paths.logs}/${spec.name}.log`,
      clock: platform.clock,
      processes: platform.processes,
      onChange: () => this.#record(),
      onUnexpectedExit: (reason, restartMs) => this.#reportExit(spec.name, reason, restartMs),
    })
  }

  /** Reports only the first few exits of a crash loop. */
  #reportExit(name: string, reason: string, restartMs: number): void {
    this.#cut.delete(name)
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
      platform.log.warn('cannot record the running processes', { error })
    }
  }
}
