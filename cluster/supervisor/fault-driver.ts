/** Brings a supervisor's processes to the state that its active faults call for. */
import type { ActiveFault, ParsedFault, TargetedFault } from '../../lib/faults/active/active-fault.ts'
import type { FaultDriver, Outcomes, WatchedFault } from '../../lib/faults/active/active-faults.ts'
import { type FaultTarget, isOnNode, type ProcessLayout } from '../../lib/faults/active/fault-target.ts'
import {
  admitWithSimulatedPods,
  applyOnceToSimulatedPods,
  lookUpUid,
  type ProcessObserver,
  watchProcesses,
} from '../../lib/faults/active/pods.ts'
import { type WantedState, wantedState } from '../../lib/faults/active/wanted-state.ts'
import type { FaultPortRequest } from '../../lib/faults/impairments/fault-port.ts'
import { PortSender, type Share } from '../../lib/faults/impairments/port-sender.ts'
import { FaultRefused } from '../../lib/faults/refusal.ts'
import type { FaultWatch } from '../../lib/faults/witness.ts'
import type { HttpClient } from '../../lib/platform/network.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import {
  type ClusterFile,
  processesOfKind,
  processNamed,
  type ProcessSpec,
} from '../definition/cluster-file.ts'
import { processLayoutOf } from '../definition/machines.ts'
import { actOn, healthUrl } from '../host/health/health-client.ts'
import type { SupervisedProcess } from '../host/supervised-process.ts'
import { KernelFaults } from '../network/kernel-faults.ts'
import { withApi } from '../state/store/admin-clients.ts'
import { memberAddressesOf } from '../state/store/store-members.ts'
import { serversOf } from './process-arguments.ts'
import { holdPorts, holdSockets } from './silent-ports.ts'

/** A supervisor's processes, and the means to reach their health endpoints. */
export interface SupervisedProcesses {
  readonly platform: Platform
  /** The definition changes, so this must be a getter. */
  readonly cluster: ClusterFile
  readonly dir: string
  readonly health: HttpClient
  readonly process: (name: string) => SupervisedProcess
}

interface DriverOptions extends SupervisedProcesses {
  readonly faultToken: string
  /** For warnings that the user must see. */
  readonly log: Platform['log']
  /** False if the process must stay down when its fault ends, as a member must during a recovery. */
  readonly mayStart: (name: string) => boolean
  /** Called at the first effect of each change, before the cluster can react to it. */
  readonly onChange: () => void
  /** Resolves when the load balancer applies `balancerLinks`. */
  readonly reroute: () => Promise<unknown>
}

export class SupervisorDriver implements FaultDriver {
  /** The load balancer's links to the apiservers. */
  balancerLinks: FaultPortRequest = { peers: {}, impairments: [] }
  /** Undefined with simulated pods. */
  readonly kernel: KernelFaults | undefined
  readonly #options: DriverOptions
  readonly #ports: PortSender
  /**
   * The ports that are held open for each process without power, so that its peers see silence and not a
   * reset.
   */
  readonly #heldPorts = new Map<string, Component>()
  #applied: WantedState
  #isClosed = false

  constructor(options: DriverOptions) {
    this.#options = options
    this.kernel =
      options.cluster.network && new KernelFaults({ ...options.platform, log: options.log }, options)
    this.#ports = new PortSender(options.platform.clock, (name, share) => this.#sendShare(name, share))
    this.#applied = wantedState(this.layout(), [])
  }

  layout(): ProcessLayout {
    return processLayoutOf(this.#options.cluster)
  }

  identify(target: FaultTarget): Promise<string | undefined> {
    const { platform } = this.#options
    return lookUpUid(
      platform.clock,
      target,
      (path, options) => withApi(platform, this.#options, (api) => api.read(path, options)),
      this.kernel && (() => this.kernel?.guessUidOf(target)),
    )
  }

  async admit(fault: ParsedFault): Promise<ParsedFault> {
    if (this.#isClosed)
      throw new FaultRefused('E_NOT_RUNNING', 'cannot inject a fault', 'the cluster is stopping')
    if (this.#options.cluster.machine && fault.kind === 'partition') {
      const found = 'this cluster spans several hosts, and a supervisor controls only its own'
      throw new FaultRefused('E_USAGE', 'cannot partition the cluster', found)
    }
    if (this.kernel) this.kernel.admit(fault)
    else admitWithSimulatedPods(fault)
    if (fault.isScheduled || fault.kind === 'kill' || !('target' in fault) || fault.target.kind !== 'process')
      return fault
    const { pid } = this.#options.process(fault.target.name).view()
    if (pid === undefined) throw notRunning(fault.kind, fault.target.name)
    return { ...fault, pid }
  }

  async prepare(wanted: WantedState): Promise<void> {
    const hold = async (spec: ProcessSpec): Promise<void> => {
      const bequeath = async (port: number) =>
        (await this.#call(spec, 'bequeath-sockets', port)) !== undefined
      const held = await holdSockets(this.#options.platform, bequeath)
      if (held) this.#heldPorts.set(spec.name, held)
    }
    await Promise.all(this.#needingSilence(wanted).map(hold))
  }

  async apply(wanted: WantedState): Promise<void> {
    const { recorder } = this.#options.platform
    const { processes, cutLinks, impairments, isolated, ...ofNodes } = wanted
    const hasHolds = wanted.heldPods.size + this.#applied.heldPods.size > 0
    this.#applied = wanted
    // Processes that lose power are frozen first, so that none of them notices the loss of the network or of
    // the others.
    const stopping = this.#options.cluster.processes.map(async ({ name }) => {
      const state = processes.get(name)
      const process = this.#options.process(name)
      const { phase, isPaused, pid } = process.view()
      if (state === 'killed') return phase === 'down' ? undefined : process.kill()
      if (state && !isPaused) process.pause()
      // Record the kill now, because a new leader can be elected before `settle` sends the signal.
      if (state === 'off' && pid)
        recorder?.record({ type: 'status', atMs: recorder.nowMs(), process: name, status: 'killed' })
    })
    this.#options.onChange()
    const results = await Promise.allSettled([
      ...stopping,
      this.kernel?.apply(ofNodes),
      !this.kernel && hasHolds && this.#askKubelets('hold-pods', [...wanted.heldPods]),
      this.#setShares({ cutLinks, impairments, isolated }),
    ])
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  async applyOnce(begun: readonly TargetedFault[]): Promise<Outcomes> {
    for (const fault of begun)
      if (fault.kind === 'isolate' && fault.pid && !(await this.#ports.confirm(fault.target.name)))
        throw notRunning(fault.kind, fault.target.name)
    if (this.kernel) return this.kernel.applyOnce(begun)
    const kubelets = processesOfKind(this.#options.cluster, 'kubelet')
    return applyOnceToSimulatedPods(begun, (uid) =>
      kubelets.map(async (spec) => (await this.#call(spec, 'kill-pod', uid))?.trim() === 'true'),
    )
  }

  async settle(wanted: WantedState): Promise<void> {
    const processes = this.#options.cluster.processes.map(({ name }) => this.#options.process(name))
    const isOff = (name: string) => wanted.processes.get(name) === 'off'
    const ending = this.#options.cluster.processes
      .filter(({ name, node }) => isOff(name) || (node && this.kernel?.shutDown.has(node)))
      .map(({ name }) => this.#options.process(name))
    await Promise.all(ending.filter((one) => one.view().phase !== 'down').map((one) => one.kill()))
    for (const spec of this.#needingSilence(wanted))
      this.#heldPorts.set(spec.name, await holdPorts(this.#options.platform, spec))
    for (const [name, ports] of this.#heldPorts)
      if (!isOff(name) && this.#heldPorts.delete(name)) await ports.close()
    try {
      await this.kernel?.settle(wanted)
    } finally {
      if (!this.#isClosed) await Promise.all(processes.map((one) => this.#release(one, wanted)))
    }
  }

  watch(fault: WatchedFault): FaultWatch {
    const observer: ProcessObserver = {
      isPodRunning: async (uid) => (await this.#askKubelets('is-pod-running', uid)).includes('true'),
      stateOf: (name) => {
        const { pid, isPaused } = this.#options.process(name).view()
        if (pid === undefined) return 'down'
        return isPaused ? 'paused' : 'running'
      },
      hasCutLinks: (name) => this.#ports.confirm(name),
    }
    return this.kernel?.watch(fault) ?? watchProcesses(observer, this.layout(), fault)
  }

  isGone(target: FaultTarget, fault: ActiveFault): boolean {
    if (target.kind !== 'process') return this.kernel?.isGone(target, fault) ?? false
    // A killed process is `down`. `stopped` means that an operation, such as a member's replacement, has
    // taken the process over.
    if (fault.kind === 'kill') return this.#options.process(target.name).view().phase === 'stopped'
    return fault.pid !== undefined && this.#options.process(target.name).view().pid !== fault.pid
  }

  takeHits(id: number): number {
    return this.#ports.takeHits(id)
  }

  /** From now on, the end of a fault starts no process. */
  close(): void {
    this.#isClosed = true
    this.#ports.close()
  }

  isIsolated(name: string): boolean {
    return this.#applied.isolated.has(name)
  }

  /** Whether the machine or node of a process is off, frozen or cut off. */
  isSilenced(name: string): boolean {
    return this.#applied.network.silentProcesses.includes(name)
  }

  /** Whether a request to a process's health endpoint can arrive. */
  canReach({ name, node }: ProcessSpec): boolean {
    const { phase, isPaused } = this.#options.process(name).view()
    return phase === 'running' && !isPaused && !(this.kernel && node && this.isSilenced(name))
  }

  /** Starts, pauses or resumes a process as wanted. Only faults pause a process or hold it down. */
  async #release(process: SupervisedProcess, wanted: WantedState): Promise<void> {
    const state = wanted.processes.get(process.name)
    if (state === 'killed' || state === 'off') return
    if (process.view().phase === 'down' && this.#options.mayStart(process.name)) await process.start()
    if (process.view().isPaused === (state === 'paused')) return
    if (state === 'paused') process.pause()
    else if (process.resume()) await this.#ports.confirm(process.name)
  }

  /**
   * Sends each process its share of the link, disk and clock faults. The control plane shares the host's
   * network, so its processes cut their links themselves.
   */
  async #setShares({
    cutLinks,
    impairments,
    isolated,
  }: Pick<WantedState, 'cutLinks' | 'impairments' | 'isolated'>): Promise<void> {
    const { cluster } = this.#options
    const links = cutLinks.filter((link) => !this.kernel || !link.some(isOnNode))
    const all = [...impairments, { kind: 'cut', links, id: 0 } as const]
    await this.#ports.set(this.layout().processes, all, (name) => {
      if (!isolated.has(name)) return {}
      const spec = processNamed(cluster, name)
      if (isolated.get(spec.name) === 'with-node') return this.kernel && spec.node ? {} : { isIsolated: true }
      // A kubelet that is cut off still reaches its own pods.
      return { isolation: spec.kind === 'kubelet' ? { only: Object.values(serversOf(cluster, spec)) } : {} }
    })
  }

  async #sendShare(name: string, share: Share): Promise<string | undefined> {
    const { cluster } = this.#options
    const spec = cluster.processes.find((one) => one.name === name)
    const peers =
      spec?.kind === 'store'
        ? Object.fromEntries(memberAddressesOf(cluster).map((one) => [one.name, new URL(one.peerUrl).host]))
        : serversOf(cluster, spec)
    if (name === 'supervisor') {
      this.balancerLinks = { ...share, peers }
      await this.#options.reroute()
    }
    return spec ? this.#call(spec, 'impair', { ...share, peers }) : '{}'
  }

  async #askKubelets(action: string, request: unknown): Promise<readonly (string | undefined)[]> {
    const kubelets = processesOfKind(this.#options.cluster, 'kubelet')
    return Promise.all(kubelets.map(async (spec) => (await this.#call(spec, action, request))?.trim()))
  }

  async #call(spec: ProcessSpec, action: string, request: unknown): Promise<string | undefined> {
    const { platform, health, faultToken: token } = this.#options
    if (!this.canReach(spec)) return undefined
    return actOn(platform, health, { url: healthUrl(spec), action, token, request })
  }

  /**
   * The processes without power whose ports must be held open. The processes of a real node are silenced by
   * kernel rules instead.
   */
  #needingSilence({ processes }: WantedState): readonly ProcessSpec[] {
    return this.#options.cluster.processes.filter(
      ({ name, node }) =>
        processes.get(name) === 'off' && !this.#heldPorts.has(name) && !(this.kernel && node),
    )
  }
}

function notRunning(verb: string, name: string): FaultRefused {
  const found = `${name} is not running or not responding`
  return new FaultRefused('E_NOT_RUNNING', `cannot ${verb} ${name}`, found, `skedia start ${name}`)
}
