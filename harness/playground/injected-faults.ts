/**
 * Injects the playground's faults into a cluster in memory. The kinds that a supervisor has go into the
 * cluster's list of active faults. The others are applied by the simulation's own injectors.
 */
import type { MemoryCluster, MemoryHooks } from '../../cluster/library/memory-cluster.ts'
import { parseFault } from '../../lib/faults/active/active-fault.ts'
import { isMember } from '../../lib/faults/active/fault-target.ts'
import { describeUntimed, isAppliedBy } from '../../lib/faults/fault.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { SimWorld } from '../../lib/platform/sim/index.ts'
import { WalError } from '../../raft/index.ts'
import { Overrides } from '../sim/faults/overrides.ts'
import { applyFault, type FaultSite } from '../sim/faults/sim-target.ts'
import { gateWatches } from '../sim/layers/plane/watch-gate.ts'
import { type FrameFaults, tapPeers } from '../sim/layers/store/peer-tap.ts'
import { DurableLog } from '../sim/oracles/durable-log.ts'
import type { OfferedFault } from './script.ts'

interface Begun {
  readonly label: string
  isActive(): boolean
  end(): Promise<unknown> | void
}

/** An operation that is carried out once, and cannot be ended. */
const finished: Omit<Begun, 'label'> = { isActive: () => false, end: () => {} }

export class InjectedFaults {
  readonly #world: SimWorld
  readonly #cluster: () => MemoryCluster
  readonly #overrides = new Overrides()
  /** By the index of the action that began each. */
  readonly #begun = new Map<number, Begun>()
  readonly #frameFaults = new Map<string, FrameFaults>()
  readonly #watchGates = new Map<string, { isClosed: boolean }>()
  /** The members whose write-ahead log has a flipped bit. */
  readonly #damaged = new Set<string>()

  /** The cluster is created later, because it needs the `hooks`. */
  constructor(world: SimWorld, cluster: () => MemoryCluster) {
    this.#world = world
    this.#cluster = cluster
  }

  hooks(): MemoryHooks {
    return {
      memberNetwork: ({ name, platform }) =>
        tapPeers(platform, {
          faultsTo: (host) => this.#framesBetween(name, host),
          onMessages: () => {},
          holdsBack: () => false,
          onSnapshotFrame: () => {},
        }),
      onStoreOpened: (store, { name, platform }) => {
        const gate = this.#watchGates.get(name) ?? { isClosed: false }
        this.#watchGates.set(name, gate)
        gateWatches(store, gate, platform)
      },
      isExpected: (error, name) =>
        /ENOSPC|EIO|no space left/.test(messageOf(error)) ||
        (this.#damaged.has(name) && error instanceof WalError),
    }
  }

  list(): readonly { readonly id: number; readonly label: string }[] {
    return [...this.#begun].filter(([, fault]) => fault.isActive()).map(([id, { label }]) => ({ id, label }))
  }

  /** @throws Error if the fault is refused or hits nothing */
  async begin(id: number, fault: OfferedFault): Promise<void> {
    const label = describeUntimed(fault)
    const begun = await this.#inject(fault)
    if (begun === undefined) throw new Error(`${label} has hit nothing`)
    this.#begun.set(id, { ...begun, label })
  }

  /** @returns the label of the fault @throws Error if it is not active */
  async end(id: number): Promise<string> {
    const fault = this.#begun.get(id)
    if (!fault?.isActive()) throw new Error('this fault has already ended')
    this.#begun.delete(id)
    await fault.end()
    return fault.label
  }

  async endAll(): Promise<void> {
    await this.#cluster().faults.end(() => true)
    for (const { id } of this.list()) await this.end(id)
  }

  async #inject(fault: OfferedFault): Promise<Omit<Begun, 'label'> | undefined> {
    const { target } = fault
    switch (fault.kind) {
      case 'stop':
        await this.#cluster().inspect(target).component?.close()
        return this.#addToList({ kind: 'kill', target })
      case 'power-cut':
        this.#loseUnsyncedWrites(`m${target.slice(1)}`)
        return this.#addToList({ kind: 'power-off', target })
      case 'transfer-leadership':
        await this.#transferLeadership(target)
        return finished
      case 'defragment': {
        const { member } = this.#cluster().inspect(target)
        // The member logs the result.
        member?.inspect.service.compaction.defragment(() => {})
        return member && finished
      }
      default: {
        if (isAppliedBy('simulated-pods', fault) || isAppliedBy('fault-port', fault))
          return this.#addToList(fault)
        const end = applyFault(fault.kind, fault, this.#siteOf(target))
        return end && { isActive: () => fault.kind !== 'reset', end }
      }
    }
  }

  async #addToList(fault: OfferedFault): Promise<Omit<Begun, 'label'> | undefined> {
    const { faults } = this.#cluster()
    const [begun] = await faults.begin([parseFault(faults.layout, fault)])
    if (begun === undefined) return undefined
    const isOwn = ({ id }: { readonly id: number }): boolean => id === begun.fault.id
    return { isActive: () => faults.list().some(isOwn), end: () => faults.end(isOwn) }
  }

  /** The caller stops the member at the same instant. */
  #loseUnsyncedWrites(member: string): void {
    const random = this.#world.random.fork(`power cut ${member} ${this.#world.nowMs}`)
    this.#cluster().inspect(member).backend?.crash(random)
    this.#world.machine(member).disk.crash()
  }

  async #transferLeadership(target: string): Promise<void> {
    const cluster = this.#cluster()
    const leader = cluster.status().find(({ state }) => state === 'leader')?.name
    if (leader === undefined) throw new Error('there is no leader')
    await cluster.inspect(leader).member?.transferLeadership(target === leader ? undefined : target)
  }

  #siteOf(name: string): FaultSite {
    const cluster = this.#cluster()
    const processes = cluster.faults.layout.processes.map((one) => (one === 'supervisor' ? 'test' : one))
    const names = processes.filter(isMember)
    const memberOf = (member: string) => ({
      frameFaultsTo: (host: string) => this.#framesBetween(member, host),
      damageWal: () => this.#damageWal(member),
      backend: cluster.inspect(member).backend,
    })
    const isListed = (): never => {
      throw new Error('the list of active faults stops and pauses processes')
    }
    return {
      simulation: { world: this.#world, slots: new Map(processes.map((one) => [one, one])) },
      store: { names, members: new Map(names.map((member) => [member, memberOf(member)])) },
      watchGates: this.#watchGates,
      overrides: this.#overrides,
      slot: {
        name,
        machine: this.#world.machine(name),
        isAlive: cluster.inspect(name).process !== undefined,
        takeDown: isListed,
        pause: isListed,
      },
    }
  }

  /** @returns a function that repairs the bit, or undefined if the log has no bit that must be detected */
  #damageWal(member: string): (() => void) | undefined {
    const { disk } = this.#world.machine(member)
    const log = new DurableLog(disk, '/data/wal')
    log.read()
    const location = log.confirmedByte
    if (location === undefined || this.#damaged.has(member)) return undefined
    this.#cluster().crash(member)
    const repair = disk.flipBit(location.path, location.position)
    this.#damaged.add(member)
    return () => {
      this.#cluster().crash(member)
      repair()
      this.#damaged.delete(member)
    }
  }

  #framesBetween(from: string, to: string): FrameFaults {
    const key = `${from}>${to}`
    const faults = this.#frameFaults.get(key) ?? { drop: 0, duplicate: 0, reorder: 0 }
    this.#frameFaults.set(key, faults)
    return faults
  }
}
