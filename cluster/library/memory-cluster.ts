/**
 * Runs the production components on the simulated platform, for `inproc` and `sim`. The caller advances time.
 */
import type { Apiserver } from '../../apiserver/index.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { restoredOf } from '../state/backup/rewind-plan.ts'
import { writeAll } from '../state/backup/rewind.ts'
import { ChangeObserver } from './simulated/changes.ts'
import * as components from './simulated/components.ts'
import { SimulatedImpairments } from './simulated/impairments.ts'
import { guardService } from '../../lib/platform/sim/zombie-guard.ts'
import { createFakeNodeHost, type NodeHost } from '../../kubelet/index.ts'
import { ActiveFaults, type FaultDriver } from '../../lib/faults/active/active-faults.ts'
import {
  admitWithSimulatedPods,
  applyOnceToSimulatedPods,
  lookUpUid,
  type ProcessObserver,
  watchProcesses,
} from '../../lib/faults/active/pods.ts'
import { assertAllHandled, type WantedState } from '../../lib/faults/active/wanted-state.ts'
import { FaultRefused } from '../../lib/faults/refusal.ts'
import { localMachinesOf } from '../definition/machines.ts'
import { defined, messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Address, HttpClient, HttpClientResponse, Network } from '../../lib/platform/network.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import type { SimulatedPodFaults } from '../../lib/platform/simulated-pod-faults.ts'
import type { SimProcess, SimWorld } from '../../lib/platform/sim/index.ts'
import { createStoreClient, type StoreClient } from '../../store/client/index.ts'
import { MemoryBackendHost, type StoreMember, startStoreMember } from '../../store/index.ts'
import { type ApiCall, sendOver } from './backend.ts'
import { featuresOfSettings, type LibrarySettings } from './settings.ts'
import type { ProcessState } from './types.ts'

const clientPort = 2379
const peerPort = 2380
const connectTimeoutMs = 3000
const kubeletPort = 10_250
const restartDelayMs = 300
const shortLog = { snapshotEntries: 500, catchUpEntries: 500 }

/** A component, with what only some kinds can say about themselves. */
type Started = Component & { isReady?(): boolean; isLeading?(): boolean }

interface Program {
  readonly start: (process: SimProcess) => Promise<Started>
  /** Only a member has a backend. */
  readonly backend?: MemoryBackendHost
  /** Only a kubelet has a node. */
  readonly node?: {
    powerOff(): void
    hardware(): SimProcess
    host(): NodeHost
    podFaults(): SimulatedPodFaults
  }
}

export interface MemoryHooks {
  /**
   * Compacts the log and the store's history early, so that a long run needs little memory. An apiserver
   * compacts only after two intervals, so the interval must be much shorter than the time between its
   * restarts.
   */
  readonly hasShortHistory?: boolean
  /** Can give apiservers access to the real network. */
  readonly apiserverNetwork?: (inner: Network) => Network
  readonly memberNetwork?: (process: SimProcess) => Network
  /** Can intercept the store client of an apiserver. */
  readonly onStoreOpened?: (store: StoreClient, process: SimProcess) => void
  /** Whether an injected fault explains the fatal error. The process then restarts, and the run goes on. */
  readonly isExpected?: (error: unknown, name: string) => boolean
}

/** The insides of one process. `process` is undefined while it is down, and `component` also as it starts. */
export interface MemoryProcess {
  readonly process: SimProcess | undefined
  readonly starts: number
  readonly component: Started | undefined
  readonly member: StoreMember | undefined
  readonly backend: MemoryBackendHost | undefined
  readonly nodeHost: NodeHost | undefined
}

export class MemoryCluster {
  /** The test's own platform, on a host that faults do not affect. */
  readonly platform: Platform
  readonly client: ComponentClient
  readonly faults: ActiveFaults
  readonly #world: SimWorld
  readonly #memberNames: readonly string[]
  readonly #apiservers: readonly string[]
  readonly #programs = new Map<string, Program>()
  readonly #processes = new Map<string, SimProcess>()
  readonly #members = new WeakMap<SimProcess, StoreMember>()
  readonly #components = new WeakMap<SimProcess, Started>()
  readonly #starts = new Map<string, number>()
  readonly #impairments: SimulatedImpairments
  readonly #hooks: MemoryHooks
  readonly #hasMachines: boolean
  readonly #http: { readonly admin: HttpClient; readonly anonymous: HttpClient }
  readonly #from: LibrarySettings['from']
  #lastApiserver: Apiserver | undefined

  constructor(world: SimWorld, settings: LibrarySettings, hooks: MemoryHooks = {}) {
    const apiservers = numbered('a', settings.apiservers)
    const features = featuresOfSettings(settings)
    this.#world = world
    this.#hooks = hooks
    this.#impairments = new SimulatedImpairments(world)
    this.#from = settings.from
    this.#hasMachines = settings.machines !== undefined
    this.#memberNames = numbered('m', settings.members)
    this.#apiservers = apiservers
    this.platform = this.#newProcess('test').platform
    this.client = components.simApiClient(
      { platform: this.platform, apiservers },
      components.adminIdentity,
      'skedia',
    )
    this.faults = new ActiveFaults(this.platform.clock, this.#driver())
    const { network } = this.platform
    const { certificateAuthority } = components.adminIdentity
    this.#http = {
      admin: network.httpClient({ tls: components.adminIdentity, connectTimeoutMs }),
      anonymous: network.httpClient({ tls: { certificateAuthority }, connectTimeoutMs }),
    }
    const add = (name: string, start: Program['start']): void => {
      this.#programs.set(name, { start })
    }
    const changes = new ChangeObserver(world.loop, numbered('n', settings.nodes))
    const keyName = world.random.fork('token key').bytes(16).join()
    for (const name of this.#memberNames) this.#programs.set(name, this.#memberProgram(name))
    for (const name of apiservers) {
      add(name, async (process) => {
        const { platform } = process
        const store = changes.observe(this.openStore(platform))
        hooks.onStoreOpened?.(store, process)
        const network = hooks.apiserverNetwork?.(platform.network) ?? platform.network
        this.#lastApiserver = await components.startSimApiserver(
          { ...platform, network },
          { name, store, features, ...(hooks.hasShortHistory && { compactionIntervalMs: 10_000 }) },
          keyName,
        )
        return this.#lastApiserver
      })
    }
    for (const name of numbered('c', settings.machines ?? 2))
      add(name, ({ platform }) =>
        components.startSimControllers(
          { platform, name, apiservers, features },
          { controllers: settings.controllers },
        ),
      )
    for (const name of numbered('s', settings.machines ?? 2))
      add(name, ({ platform }) => components.startSimScheduler({ platform, name, apiservers, features }))
    for (const name of numbered('n', settings.nodes))
      this.#programs.set(name, this.#nodeProgram(name, settings))
  }

  /**
   * API clients start last. Before the RBAC roles exist, they would be rejected and back off for a second.
   * @param onStarted is called when all processes have been started
   */
  start(onStarted?: () => void): void {
    for (const name of this.#memberNames) this.#spawn(name)
    this.#startAboveStore().then(onStarted).catch(this.platform.fatal)
  }

  async #startAboveStore(): Promise<void> {
    if (this.#from) {
      const store = this.openStore(this.platform)
      await writeAll(
        store,
        Array.from(restoredOf(this.#from.objects), ([key, value]) => ({ key, value })),
      )
      await store.close()
    }
    for (const name of this.#apiservers) this.#spawn(name)
    while (!this.#lastApiserver?.isReady()) await sleep(this.platform.clock, 5)
    for (const name of this.#programs.keys()) this.#spawn(name)
  }

  /** @throws if a component has failed, which stops the simulation */
  throwIfFailed(): void {
    const [violation] = this.#world.violations
    if (violation) throw new Error(`the cluster has failed, which is a bug in Skedia: ${violation.message}`)
  }

  /** Uses the first apiserver that is not down, paused or cut off. */
  async send({ isAdmin, url, ...call }: ApiCall): Promise<HttpClientResponse> {
    const apiserver = this.#apiservers.find(
      (name) =>
        this.#processes.get(name)?.isPaused === false && this.#world.network.links.canExchange('test', name),
    )
    if (apiserver === undefined) throw new Error('no apiserver is running')
    const http = isAdmin ? this.#http.admin : this.#http.anonymous
    return sendOver(http, { ...call, url: `${components.apiserverUrl(apiserver)}${url}` })
  }

  clientAddressOf(member: string): Address {
    return { host: member, port: clientPort }
  }

  openStore(platform: Platform): StoreClient {
    const endpoints = this.#memberNames.map((name) => this.clientAddressOf(name))
    return createStoreClient(platform, { endpoints, tls: undefined })
  }

  status(): readonly ProcessState[] {
    this.throwIfFailed()
    const { isolated } = this.faults.wanted()
    return [...this.#programs.keys()].map((name) => {
      const process = this.#processes.get(name)
      if (!process || process.isPaused) return { name, state: process ? 'paused' : 'down' }
      const isCut = isolated.has(name)
      if (this.#components.get(process)?.isLeading?.() && !isCut)
        return { name, state: 'running', isLeading: true }
      if (!this.#memberNames.includes(name)) return { name, state: 'running', ...(isCut && { isCut }) }
      const raft = this.#members.get(process)?.status()
      return {
        name,
        state: raft?.role ?? 'starting',
        term: raft?.term,
        commitIndex: raft?.commitIndex,
        ...(isCut && { isCut }),
      }
    })
  }

  inspect(name: string): MemoryProcess {
    const { backend, node } = defined(this.#programs.get(name), name)
    const process = this.#processes.get(name)
    return {
      process,
      starts: this.#starts.get(name) ?? 0,
      component: process && this.#components.get(process),
      member: process && this.#members.get(process),
      backend,
      nodeHost: node?.host(),
    }
  }

  /** Kills the process. It starts again after a moment, unless a fault keeps it down by then. */
  crash(name: string): void {
    this.#kill(name)
    this.platform.clock.setTimer(restartDelayMs, () => {
      if (!this.faults.wanted().processes.has(name)) this.#spawn(name)
    })
  }

  stepClock(offsetMs: number): void {
    const names = [...this.#programs.keys()].flatMap((name) => [name, `${name}-hardware`])
    for (const name of ['test', ...names]) this.#world.machine(name).clock.wallOffsetMs += offsetMs
    this.#world.loop.noteDisturbance()
  }

  #driver(): FaultDriver {
    return {
      layout: () => {
        const names = [...this.#programs.keys()]
        return {
          processes: [...names, 'supervisor'],
          machines: this.#hasMachines ? localMachinesOf(names) : [],
        }
      },
      identify: (target) =>
        lookUpUid(this.platform.clock, target, (path, options) => this.client.read(path, options)),
      admit: async (fault) => {
        admitWithSimulatedPods(fault)
        if (fault.isScheduled || !('target' in fault) || fault.target.kind !== 'process') return fault
        if (this.#processes.has(fault.target.name)) return fault
        throw new FaultRefused(
          'E_NOT_RUNNING',
          `cannot ${fault.kind} ${fault.target.name}`,
          'it is down; start it first',
        )
      },
      // No virtual time passes here, so everything happens at one instant.
      apply: async ({ processes, frozen, heldPods, nodesOff, cutLinks, isolated, impairments, ...rest }) => {
        // There are no packets or volumes here, and the faults that need them are refused.
        const { network: _network, fullDisks: _fullDisks, ...unknown } = rest
        assertAllHandled(unknown)
        const impairedLinks = impairments.flatMap((one) => (one.kind === 'cut' ? one.links : []))
        this.#setLinks({ cutLinks: [...cutLinks, ...impairedLinks], isolated, processes })
        this.#impairments.set(impairments)
        for (const [name, program] of this.#programs) {
          this.#setProcess(name, program, { processes, frozen, nodesOff })
          program.node?.podFaults().hold([...heldPods])
        }
      },
      applyOnce: (begun) =>
        applyOnceToSimulatedPods(begun, (uid) =>
          Array.from(this.#programs.values(), async ({ node }) => node?.podFaults().kill(uid)),
        ),
      watch: (fault) => watchProcesses(this.#observer(), this.faults.layout, fault),
    }
  }

  #observer(): ProcessObserver {
    return {
      isPodRunning: async (uid) => {
        const answers = Array.from(this.#programs.values(), async ({ node }) =>
          node?.podFaults().isRunning(uid),
        )
        return (await Promise.all(answers)).includes(true)
      },
      stateOf: (name) => {
        const process = this.#processes.get(name)
        if (process === undefined) return 'down'
        return process.isPaused ? 'paused' : 'running'
      },
      hasCutLinks: async (name) =>
        this.faults
          .wanted()
          .cutLinks.filter(([from, to]) => from === name && to !== 'supervisor')
          .every(([from, to]) => !this.#world.network.links.canExchange(from, to)),
    }
  }

  /** The test's host has the supervisor's links. Unlike the supervisor, that host also dials the members. */
  #setLinks({
    cutLinks,
    isolated,
    processes,
  }: Pick<WantedState, 'cutLinks' | 'isolated' | 'processes'>): void {
    const names = this.faults.layout.processes
    const listed = new Set(cutLinks.map((link) => link.join()))
    const shuns = (one: string, other: string) =>
      isolated.get(one) === 'alone' ||
      (other === 'supervisor' && (isolated.has(one) || processes.get(one) === 'off'))
    const hostOf = (name: string) => (name === 'supervisor' ? 'test' : name)
    for (const from of names)
      for (const to of names.filter((name) => name !== from)) {
        const isCut = listed.has(`${from},${to}`) || shuns(from, to) || shuns(to, from)
        this.#world.network.links[isCut ? 'cut' : 'heal'](hostOf(from), hostOf(to))
      }
  }

  #setProcess(
    name: string,
    { node }: Program,
    wanted: Pick<WantedState, 'processes' | 'frozen' | 'nodesOff'>,
  ): void {
    const state = wanted.processes.get(name)
    const setPaused = (process: SimProcess, isPaused: boolean): void => {
      if (process.isPaused !== isPaused) this.#world[isPaused ? 'pause' : 'resume'](process)
    }
    if (state === undefined || state === 'paused') setPaused(this.#spawn(name), state === 'paused')
    else this.#kill(name)
    if (wanted.nodesOff.has(name)) node?.powerOff()
    else if (node)
      setPaused(
        node.hardware(),
        wanted.frozen.some((one) => 'node' in one && one.node === name),
      )
  }

  /** Starts the process unless it is running. */
  #spawn(name: string): SimProcess {
    const running = this.#processes.get(name)
    if (running) return running
    const { isExpected } = this.#hooks
    const onCrash = (error: unknown): void => {
      const what = `${name} has exited: ${messageOf(error)}`
      if (isExpected?.(error, name)) {
        this.#world.log(name, 'error', what)
        this.crash(name)
      } else {
        this.#world.violate(what)
      }
    }
    const process = this.#world.startProcess({ name, onCrash: isExpected && onCrash })
    this.#processes.set(name, process)
    this.#starts.set(name, (this.#starts.get(name) ?? 0) + 1)
    defined(this.#programs.get(name), name)
      .start(process)
      .then((component) => this.#components.set(process, component), process.platform.fatal)
    return process
  }

  #kill(name: string): void {
    const running = this.#processes.get(name)
    if (running === undefined) return
    this.#processes.delete(name)
    this.#components.delete(running)
    this.#members.delete(running)
    this.#world.kill(running)
    this.#programs.get(name)?.backend?.kill()
  }

  #newProcess(name: string): SimProcess {
    return this.#world.startProcess({ name, machine: this.#world.machine(name) })
  }

  #nodeProgram(name: string, settings: LibrarySettings): Program {
    const boot = () => {
      const hardware = this.#newProcess(`${name}-hardware`)
      const options = {
        podCidr: components.simulatedPodCidrOf(name),
        defaultAnnotations: settings.defaultAnnotations,
      }
      return { hardware, host: createFakeNodeHost(hardware.platform, options) }
    }
    let node = boot()
    return {
      start: (process) =>
        components.startSimKubelet(
          {
            platform: process.platform,
            name,
            apiservers: this.#apiservers,
            features: featuresOfSettings(settings),
          },
          guardService(process, node.host),
          kubeletPort,
        ),
      node: {
        hardware: () => node.hardware,
        podFaults: () => node.host.podFaults,
        host: () => node.host,
        powerOff: () => {
          this.#world.kill(node.hardware)
          node = boot()
        },
      },
    }
  }

  #memberProgram(name: string): Program {
    const backend = new MemoryBackendHost({ clock: this.#newProcess(`${name}-hardware`).platform.clock })
    const start = async (process: SimProcess): Promise<StoreMember> => {
      const network = this.#hooks.memberNetwork?.(process) ?? process.platform.network
      const platform = { ...process.platform, network }
      const member = await startStoreMember(platform, {
        name,
        dataDir: '/data',
        initialCluster: this.#memberNames.map((host) => ({ name: host, address: { host, port: peerPort } })),
        initialClusterToken: 'memory',
        listenPeer: { host: name, port: peerPort },
        listenClient: { host: name, port: clientPort },
        tls: undefined,
        peerTls: undefined,
        backend,
        // WAL segments are preallocated, and here they use memory.
        raftTuning: { walSegmentBytes: 256 * 1024, ...(this.#hooks.hasShortHistory && shortLog) },
      })
      this.#members.set(process, member)
      return member
    }
    return { start, backend }
  }
}

function numbered(prefix: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index + 1}`)
}
