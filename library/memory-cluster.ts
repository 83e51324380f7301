/**
 * The production components on simulated powers, for `inproc` and `sim`. Whoever makes it lets its time pass.
 */
import type { Apiserver } from '../apiserver/index.ts'
import type { ApiClient } from '../client/index.ts'
import * as components from '../harness/sim/components.ts'
import { guardService } from '../harness/sim/zombie-guard.ts'
import { defined } from '../platform/assert.ts'
import { sleep } from '../platform/clock.ts'
import type { Network } from '../platform/network.ts'
import type { Platform } from '../platform/platform.ts'
import type { SimProcess, SimWorld } from '../platform/sim/index.ts'
import { createStoreClient } from '../store/client/index.ts'
import { MemoryBackendHost, type StoreMember, startStoreMember } from '../store/index.ts'
import type { ProcessAction } from './backend.ts'
import type { Settings } from './settings.ts'
import type { ProcessState } from './types.ts'

const clientPort = 2379
const peerPort = 2380
const kubeletPort = 10_250

interface Program {
  readonly start: (process: SimProcess) => Promise<unknown>
  readonly onKilled?: () => void
}

export class MemoryCluster {
  /** Of the test, on a host that no fault touches. */
  readonly platform: Platform
  readonly client: ApiClient
  readonly #world: SimWorld
  readonly #memberNames: readonly string[]
  readonly #apiservers: readonly string[]
  readonly #programs = new Map<string, Program>()
  readonly #processes = new Map<string, SimProcess>()
  readonly #members = new WeakMap<SimProcess, StoreMember>()
  #lastApiserver: Apiserver | undefined

  /** `apiserverNetwork` may give apiservers a way out of the world. */
  constructor(world: SimWorld, settings: Settings, apiserverNetwork = (inner: Network): Network => inner) {
    const apiservers = numbered('a', settings.apiservers)
    this.#world = world
    this.#memberNames = numbered('m', settings.members)
    this.#apiservers = apiservers
    this.platform = this.#newProcess('test').platform
    this.client = components.simApiClient(
      { platform: this.platform, apiservers },
      components.adminIdentity,
      'skedia',
    )
    const add = (name: string, start: Program['start']): void => void this.#programs.set(name, { start })
    const endpoints = this.#memberNames.map((host) => ({ host, port: clientPort }))
    const keyName = world.random.fork('token key').bytes(16).join()
    for (const name of this.#memberNames) this.#programs.set(name, this.#memberProgram(name))
    for (const name of apiservers) {
      add(name, async ({ platform }) => {
        const store = createStoreClient(platform, { endpoints, tls: undefined })
        const network = apiserverNetwork(platform.network)
        this.#lastApiserver = await components.startSimApiserver(
          { ...platform, network },
          { name, store },
          keyName,
        )
      })
    }
    for (const name of ['c1', 'c2'])
      add(name, ({ platform }) => components.startSimControllers({ platform, name, apiservers }))
    for (const name of ['s1', 's2'])
      add(name, ({ platform }) => components.startSimScheduler({ platform, name, apiservers }))
    for (const name of numbered('n', settings.nodes)) {
      const host = components.createSimNodeHost(this.#newProcess(`${name}-hardware`).platform, name)
      add(name, (process) =>
        components.startSimKubelet(
          { platform: process.platform, name, apiservers },
          guardService(process, host),
          kubeletPort,
        ),
      )
    }
  }

  /** The API's clients come last: refused before its roles exist, they would back off for a second. */
  start(): void {
    for (const name of [...this.#memberNames, ...this.#apiservers]) this.act('start', name)
    this.#startClients().catch(this.platform.fatal)
  }

  async #startClients(): Promise<void> {
    while (!this.#lastApiserver?.isReady()) await sleep(this.platform.clock, 5)
    for (const name of this.#programs.keys()) this.act('start', name)
  }

  /** @throws once a component has met a bug; the world stands still from then on */
  demandIntact(): void {
    const [violation] = this.#world.violations
    if (violation) throw new Error(`the cluster has failed, which is a bug in Skedia: ${violation.message}`)
  }

  /** The first apiserver that is neither down nor paused. */
  runningApiserver(): string | undefined {
    return this.#apiservers.find((name) => this.#processes.get(name)?.isPaused === false)
  }

  status(): readonly ProcessState[] {
    this.demandIntact()
    return [...this.#programs.keys()].map((name) => {
      const process = this.#processes.get(name)
      if (!process || process.isPaused) return { name, state: process ? 'paused' : 'down' }
      if (!this.#memberNames.includes(name)) return { name, state: 'running' }
      const raft = this.#members.get(process)?.status()
      return { name, state: raft?.role ?? 'starting', term: raft?.term, commitIndex: raft?.commitIndex }
    })
  }

  act(action: ProcessAction, name: string): void {
    const program = defined(this.#programs.get(name), name)
    const process = this.#processes.get(name)
    if (process === undefined) {
      if (action === 'start') this.#spawn(name, program)
      else if (action !== 'kill') throw new Error(`cannot ${action} ${name}: it is down; start it first`)
    } else if (action === 'kill') {
      this.#processes.delete(name)
      this.#world.kill(process)
      program.onKilled?.()
    } else if (action === 'pause') this.#world.pause(process)
    else this.#world.resume(process)
  }

  partition(groups: readonly (readonly string[])[]): void {
    for (const group of groups) {
      const others = groups.filter((other) => other !== group).flat()
      for (const from of group) for (const to of others) this.#world.network.links.cut(from, to)
    }
  }

  healLinks(): void {
    this.#world.network.links.healAll()
  }

  #spawn(name: string, program: Program): void {
    const process = this.#newProcess(name)
    this.#processes.set(name, process)
    program.start(process).catch(process.platform.fatal)
  }

  #newProcess(name: string): SimProcess {
    return this.#world.startProcess({ name, machine: this.#world.machine(name) })
  }

  #memberProgram(name: string): Program {
    const backend = new MemoryBackendHost({ clock: this.#newProcess(`${name}-hardware`).platform.clock })
    const start = async (process: SimProcess): Promise<void> => {
      const member = await startStoreMember(process.platform, {
        name,
        dataDir: '/data',
        initialCluster: this.#memberNames.map((host) => ({ name: host, address: { host, port: peerPort } })),
        initialClusterToken: 'memory',
        listenPeer: { host: name, port: peerPort },
        listenClient: { host: name, port: clientPort },
        tls: undefined,
        peerTls: undefined,
        backend,
        // Segments are allocated whole, here in memory.
        raftTuning: { walSegmentBytes: 256 * 1024 },
      })
      this.#members.set(process, member)
    }
    return { start, onKilled: () => backend.kill() }
  }
}

function numbered(prefix: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index + 1}`)
}
