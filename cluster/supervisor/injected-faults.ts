/** The faults that a supervisor has injected: into single processes, and into machines, nodes and pods. */
import { CliError } from '../../component/cli-error.ts'
import type { Problem } from '../../component/problem.ts'
import type { Action } from '../../faults/actions.ts'
import {
  describeHostFault,
  type HostFault,
  isPod,
  namesIn,
  nodeOf,
  processesOf,
  severedLinks,
} from '../../faults/hosts/host-fault.ts'
import {
  type HostChange,
  type HostDriver,
  HostFaults,
  refuseSimulatedPods,
  undoActionOf,
} from '../../faults/hosts/host-faults.ts'
import type { FaultPortRequest } from '../../faults/impairments/fault-port.ts'
import { ImpairmentBoard } from '../../faults/impairments/impairment-board.ts'
import { type Impairment, touches } from '../../faults/impairments/impairment.ts'
import { FaultRefused } from '../../faults/targets.ts'
import type { Timer } from '../../platform/clock.ts'
import type { HttpClient } from '../../platform/network.ts'
import type { Component, Platform } from '../../platform/platform.ts'
import {
  type ClusterFile,
  processesOfKind,
  processNamed,
  type ProcessSpec,
} from '../definition/cluster-file.ts'
import { actOn, healthUrl } from '../health/health-client.ts'
import type { SupervisedProcess } from '../host/supervised-process.ts'
import { KernelFaults } from '../network/kernel-faults.ts'
import { membersOf } from '../store/store-members.ts'
import { faultLabels } from './fault-labels.ts'
import { serversOf } from './process-arguments.ts'
import { layoutOf } from './roles.ts'
import { holdPorts, holdSockets } from './silent-ports.ts'

interface FaultsOptions {
  readonly platform: Platform
  /** Read at each use. */
  readonly cluster: ClusterFile
  readonly dir: string
  readonly faultToken: string
  readonly health: HttpClient
  readonly process: (name: string) => SupervisedProcess
  readonly onChange: () => void
  /** Resolves when the load balancer applies `balancerLinks`. */
  readonly reroute: () => Promise<unknown>
}

/** What a successor needs in order to keep the faults, and to end them later. */
export interface FaultsState {
  readonly cut: readonly string[]
  readonly impairments: readonly Impairment[]
  readonly hostFaults: readonly HostFault[]
}

/** While a fault is active, pods, nodes and addresses come and go. */
const resyncMs = 1_000

export class InjectedFaults {
  readonly hosts: HostFaults
  /** Faults of links, disks and clocks. */
  readonly impairments: ImpairmentBoard
  /** The load balancer's links to the apiservers. */
  balancerLinks: FaultPortRequest = { peers: {}, impairments: [] }
  readonly #options: FaultsOptions
  /** Undefined with simulated pods. */
  readonly #kernel: KernelFaults | undefined
  readonly #cut = new Set<string>()
  /** These were reconnected while they were paused, and have not heard of it. */
  readonly #healOnResume = new Set<string>()
  /** The processes of machines that are cut off. */
  #isolated: readonly string[] = []
  /** By process, for those without power. */
  readonly #heldPorts = new Map<string, Component>()
  /** The wall time of the latest power-off, which does not include its preparation. */
  #poweredOffMs = 0
  #resync: Timer | undefined
  #recorded = '[]'

  constructor(options: FaultsOptions) {
    this.#options = options
    this.#kernel = options.cluster.network && new KernelFaults(options.platform, options)
    this.hosts = new HostFaults(this.#driver())
    const names = () => layoutOf(options.cluster).processes
    this.impairments = new ImpairmentBoard({
      clock: options.platform.clock,
      // Impairments apply only to the processes on this host.
      get peers() {
        const members = membersOf(options.cluster).filter(({ name }) => names().includes(name))
        return Object.fromEntries(members.map(({ name, peerUrl }) => [name, new URL(peerUrl).host]))
      },
      others: names,
      onChange: () => this.#record(),
      send: (actor, request) => this.#sendImpairments(actor, request),
    })
  }

  state(): FaultsState {
    return {
      cut: [...this.#cut, ...this.#healOnResume],
      impairments: this.impairments.list(),
      hostFaults: this.hosts.list(),
    }
  }

  async adopt({ cut, impairments, hostFaults }: FaultsState): Promise<void> {
    for (const name of cut) this.#cut.add(name)
    await this.#kernel?.thaw(undefined, hostFaults)
    await this.hosts.revise(() => hostFaults)
    for (const fault of hostFaults) if (fault.kind === 'power-off') await this.#holdPorts(fault)
    // One that names a removed member is refused.
    await Promise.allSettled(impairments.map((one) => this.impairments.impair(one)))
  }

  /** Undoes the faults of an earlier supervisor, unless this one has adopted them. */
  async clearLeftovers(): Promise<void> {
    if (this.hosts.list().length === 0) await this.#kernel?.clear()
  }

  /** Leaves nothing in the kernel, and starts no process. */
  async close(): Promise<void> {
    this.impairments.close()
    if (this.hosts.list().length === 0) return
    await this.#kernel?.thaw(undefined, [])
    await this.hosts
      .revise(() => [])
      .catch((error: unknown) => this.#options.platform.log.warn('cannot undo the faults', { error }))
  }

  isCut(name: string): boolean {
    return this.#cut.has(name) || this.#isolated.includes(name)
  }

  /** Whether a request to its health endpoint can arrive. */
  canReach({ name, node }: ProcessSpec): boolean {
    const { phase, isPaused } = this.#options.process(name).view()
    return phase === 'running' && !isPaused && !(this.#kernel && node && this.hosts.over(name).length > 0)
  }

  /** The cut of a single process ends with it. */
  noteExit(name: string): void {
    this.#cut.delete(name)
    this.#record()
    this.#healOnResume.delete(name)
  }

  problems(): readonly Problem[] {
    return this.hosts.list().map((fault) => ({
      code: 'fault-injected',
      severity: 'warning',
      message: describeHostFault(fault),
      fixes: [{ command: `skedia ${undoActionOf(fault)} ${fault.target}` }],
    }))
  }

  /** `name` is not a role. @throws CliError, FaultRefused */
  async act(action: Action, name: string): Promise<HostChange & { readonly atMs?: number }> {
    const { cluster } = this.#options
    const ofHost = await this.hosts.act(action, name)
    const isWhole = action === 'heal' && (name.includes('/') || cluster.shape.hasMachines)
    if (ofHost?.changed && action === 'power-off') return { ...ofHost, atMs: this.#poweredOffMs }
    if (ofHost && action !== 'heal') return ofHost
    const names = isWhole ? processesOf(layoutOf(cluster), name) : [name]
    const changes = await Promise.all(names.map((one) => this.#apply(action, processNamed(cluster, one))))
    this.#record()
    return { name: ofHost?.name ?? name, changed: ofHost?.changed === true || changes.includes(true) }
  }

  /** Returns whether anything has changed. */
  async #apply(action: Action, spec: ProcessSpec): Promise<boolean> {
    const process = this.#options.process(spec.name)
    const { phase, isPaused } = process.view()
    switch (action) {
      case 'kill':
      case 'power-off':
        this.noteExit(spec.name)
        await process.kill()
        return phase !== 'down'
      case 'start':
        if (isPaused) await this.#apply('resume', spec)
        await process.start()
        return isPaused || phase !== 'running'
      case 'pause':
        requireDone(process.pause(), action, spec)
        return !isPaused
      case 'resume':
        requireDone(process.resume(), action, spec)
        if (this.#healOnResume.delete(spec.name)) await this.#switchLinks('heal', spec)
        return isPaused
      case 'cut':
        if (this.#cut.has(spec.name)) return false
        await this.#switchLinks(action, spec)
        this.#cut.add(spec.name)
        this.#record()
        return true
      case 'reconnect': {
        if (!this.#cut.has(spec.name)) return false
        if (isPaused) this.#healOnResume.add(spec.name)
        else await this.#switchLinks('heal', spec)
        return this.#cut.delete(spec.name)
      }
      case 'heal': {
        const wasCut = await this.#apply('reconnect', spec)
        const own = this.impairments.list().filter((impairment) => touches(impairment, spec.name))
        await this.impairments.clear(own.map(({ id }) => id))
        return wasCut || own.length > 0
      }
    }
  }

  async #switchLinks(action: 'cut' | 'heal', spec: ProcessSpec): Promise<void> {
    // A kubelet that is cut off still reaches its own pods.
    const only = spec.kind === 'kubelet' ? Object.values(serversOf(this.#options.cluster, spec)) : undefined
    requireDone((await this.#callFaultPort(spec, action, { only })) !== undefined, action, spec)
  }

  async #sendImpairments(actor: string, given: FaultPortRequest): Promise<string | undefined> {
    const { cluster } = this.#options
    const spec = cluster.processes.find(({ name }) => name === actor)
    const peers = spec?.kind === 'store' ? given.peers : serversOf(cluster, spec)
    const request = { ...given, peers, isIsolated: this.#isolated.includes(actor) }
    if (actor === 'supervisor') {
      this.balancerLinks = request
      await this.#options.reroute()
    }
    return spec ? this.#callFaultPort(spec, 'impair', request) : '{}'
  }

  async #callFaultPort(spec: ProcessSpec, action: string, request: unknown): Promise<string | undefined> {
    const { platform, health, faultToken: token } = this.#options
    if (!this.canReach(spec)) return undefined
    return actOn(platform, health, { url: healthUrl(spec), action, token, request })
  }

  #driver(): HostDriver {
    const options = this.#options
    const kernel = this.#kernel
    return {
      layout: () => layoutOf(options.cluster),
      signal: async (action, name) => {
        const process = options.process(name)
        if (action === 'pause') process.pause()
        else if (action !== 'resume' || process.view().isPaused)
          await this.#apply(action, processNamed(options.cluster, name))
      },
      admit: async (fault) => {
        if (options.cluster.machine && fault.groups) {
          const found = 'this cluster spans several hosts, and a supervisor controls only its own'
          throw new FaultRefused('E_USAGE', 'cannot partition the cluster', found)
        }
        if (kernel === undefined) refuseSimulatedPods(fault)
        const isInKernel = namesIn(fault).some((name) => isPod(name) || nodeOf(name))
        const admitted = kernel && isInKernel ? kernel.admit(fault) : fault
        if (fault.kind === 'power-off') await this.#holdSockets(fault)
        return admitted
      },
      setNetwork: (faults) => this.#setNetwork(faults),
      freeze: async (fault) => kernel?.freeze(fault),
      thaw: async (fault, remaining) => kernel?.thaw(fault, remaining),
      erase: async (fault) => {
        await this.#holdPorts(fault)
        await kernel?.erase(fault)
      },
      killPod: (pod) => kernel?.killPod(pod) ?? this.#killSimulatedPod(pod),
    }
  }

  async #setNetwork(faults: readonly HostFault[]): Promise<void> {
    const { cluster, platform, onChange } = this.#options
    const layout = layoutOf(cluster)
    const under = (kind: HostFault['kind']) =>
      faults.flatMap((fault) => (fault.kind === kind ? processesOf(layout, fault.target) : []))
    this.#record(faults)
    // A process without power is frozen first, and killed once its links are cut. Its successor can be
    // elected before that, so the trace shows it as killed from now on.
    for (const process of under('power-off').filter((name) => this.#options.process(name).view().isPaused))
      platform.recorder?.record({
        type: 'status',
        atMs: platform.recorder.nowMs(),
        process,
        status: 'killed',
      })
    this.#resync?.cancel()
    if (faults.length > 0) this.#resync = platform.clock.setTimer(resyncMs, () => this.#dropEnded())
    this.#isolated = under('cut')
    for (const [name, ports] of this.#heldPorts) {
      if (under('power-off').includes(name)) continue
      this.#heldPorts.delete(name)
      await ports.close()
    }
    // The control plane shares the host's network, so its processes cut their links themselves.
    const links = severedLinks(layout, faults).filter(
      (link) => !this.#kernel || !link.some((name) => /^[np]\d/.test(name)),
    )
    await Promise.all([this.impairments.sever(links), this.#kernel?.setRules(layout, faults)])
    onChange()
  }

  #record(hostFaults: readonly HostFault[] = this.hosts.list()): void {
    const {
      cluster,
      platform: { recorder },
    } = this.#options
    const active = faultLabels(layoutOf(cluster), { ...this.state(), hostFaults })
    if (JSON.stringify(active) !== this.#recorded)
      recorder?.record({ type: 'faults', atMs: recorder.nowMs(), active })
    this.#recorded = JSON.stringify(active)
  }

  #dropEnded(): void {
    const { cluster, platform } = this.#options
    const isRemoved = ({ target }: HostFault) =>
      nodeOf(target) !== undefined && processesOf(layoutOf(cluster), target).length === 0
    this.hosts
      .revise((active) => active.filter((fault) => !isRemoved(fault) && !this.#kernel?.hasEnded(fault)))
      .catch((error: unknown) => platform.log.warn('cannot maintain the injected faults', { error }))
  }

  async #holdSockets(fault: HostFault): Promise<void> {
    const { platform } = this.#options
    const hold = async (spec: ProcessSpec): Promise<void> => {
      const bequeath = async (port: number) =>
        (await this.#callFaultPort(spec, 'bequeath-sockets', port)) !== undefined
      const held = await holdSockets(platform, bequeath)
      if (held) this.#heldPorts.set(spec.name, held)
    }
    await Promise.all(this.#audibleUnder(fault).map(hold))
    this.#poweredOffMs = platform.clock.wallMs()
  }

  async #holdPorts(fault: HostFault): Promise<void> {
    for (const spec of this.#audibleUnder(fault))
      this.#heldPorts.set(spec.name, await holdPorts(this.#options.platform, spec))
  }

  /** The processes whose end their peers would notice. A real node is behind the kernel's rules. */
  #audibleUnder({ target }: HostFault): readonly ProcessSpec[] {
    const { cluster } = this.#options
    return processesOf(layoutOf(cluster), target)
      .map((name) => processNamed(cluster, name))
      .filter(({ name, node }) => !this.#heldPorts.has(name) && !(this.#kernel && node))
  }

  async #killSimulatedPod(pod: string): Promise<boolean> {
    const kubelets = processesOfKind(this.#options.cluster, 'kubelet')
    const replies = await Promise.all(kubelets.map((spec) => this.#callFaultPort(spec, 'kill-pod', pod)))
    if (replies.some((reply) => reply?.trim() === 'true')) return true
    throw new FaultRefused(
      'E_NOT_RUNNING',
      `cannot kill ${pod}`,
      'none of the nodes n1, n2, … runs such a pod',
    )
  }
}

function requireDone(isDone: boolean, action: Action, { name }: ProcessSpec): void {
  if (isDone) return
  throw new CliError({
    code: 'E_NOT_RUNNING',
    message: `cannot ${action} ${name}`,
    found: `${name} is not running or not responding`,
    fixes: [
      { command: `skedia start ${name}`, why: 'then try again' },
      { command: 'skedia status', why: 'show the state of each process' },
    ],
  })
}
