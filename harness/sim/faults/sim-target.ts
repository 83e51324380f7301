/**
 * The `InjectionTarget` of the simulation: applies each kind of fault to a process, its machine or its links.
 */
import { type FaultEffect, isAppliedBy, type KindOf } from '../../../lib/faults/fault.ts'
import { type NetworkLink, linksOf } from '../../../lib/faults/links.ts'
import { Nemesis } from '../../../lib/faults/nemesis.ts'
import { type InjectionTarget, UnsupportedFault } from '../../../lib/faults/target.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Simulation } from '../run/simulation.ts'
import type { Slot } from '../run/slot.ts'
import type { FrameFaults } from '../layers/store/peer-tap.ts'
import { Overrides } from './overrides.ts'

/** The members of a Raft cluster. Only those with real storage have the optional parts. */
interface Members {
  readonly names: readonly string[]
  readonly members: ReadonlyMap<
    string,
    {
      frameFaultsTo(host: string): FrameFaults
      damageWal?(): Removal
      readonly backend?: { setFull(isFull: boolean): void }
    }
  >
}

/** Each method starts its operation, or returns false if it does not apply now. */
export interface Administration {
  addMember(via: string): boolean
  removeMember(name: string): boolean
  replaceMember(name: string): boolean
  transferLeadership(name: string): boolean
  moveMember?(name: string): boolean
  defragment?(name: string): boolean
}

/**
 * The parts of a simulation that faults can act on. If a layer lacks a part, faults of that part have no
 * effect.
 */
export interface SimParts {
  readonly simulation: Simulation
  readonly store?: Members
  readonly operator?: Administration
  /** By apiserver: the switch that stalls its watches of the store. */
  readonly watchGates?: ReadonlyMap<string, { isClosed: boolean }> | undefined
}

/** The process that a fault hits, and its surroundings. */
export interface FaultSite extends Omit<SimParts, 'simulation'> {
  readonly simulation: Pick<Simulation, 'world'> & { readonly slots: ReadonlyMap<string, unknown> }
  readonly overrides: Overrides
  readonly slot: Pick<Slot, 'name' | 'machine' | 'isAlive' | 'takeDown' | 'pause'>
}

/** Undoes a fault. Undefined if the fault hit nothing. */
type Removal = (() => void) | undefined

/** A nemesis that logs its faults, and for which an error is a violation. */
export function createNemesis(parts: SimParts): Nemesis {
  const { simulation } = parts
  return new Nemesis({
    clock: simulation.outside.clock,
    target: simTarget(parts),
    onChange: (change, { fault, targets }) => {
      if (targets.length > 0)
        simulation.world.log('world', 'fault', `${fault.kind} ${change}`, {
          targets,
          ...('to' in fault && { to: fault.to }),
        })
    },
    onError: (error, { kind }) =>
      simulation.violate('crash', `the fault ${kind} failed: ${messageOf(error)}`),
  })
}

function simTarget(parts: SimParts): InjectionTarget {
  const { simulation } = parts
  const overrides = new Overrides()
  return {
    resolve: async (name) => simulation.roles.get(name)?.() ?? [name],
    untilTrigger: (trigger) => new Promise((resolve) => simulation.once(trigger, resolve)),
    inject: async (fault) => {
      if (!isAppliedBy('simulation', fault)) throw new UnsupportedFault('the simulation', fault)
      const slot = simulation.slots.get(fault.target)
      const remove = slot && applyFault(fault.kind, fault, { ...parts, overrides, slot })
      return remove && (async () => remove())
    },
  }
}

export function isSimulated(fault: FaultEffect): boolean {
  return isAppliedBy('simulation', fault)
}

export function applyFault<K extends KindOf<'simulation'>>(
  kind: K,
  fault: FaultEffect<K>,
  site: FaultSite,
): Removal {
  return injectors[kind](fault, site)
}

const injectors: {
  readonly [K in KindOf<'simulation'>]: (fault: FaultEffect<K>, site: FaultSite) => Removal
} = {
  kill: (_, { slot }) => slot.takeDown('kill'),
  stop: (_, { slot }) => slot.takeDown('stop'),
  'power-cut': (_, { slot }) => slot.takeDown('power-cut'),
  pause: (_, { slot }) => slot.pause(),
  isolate: impairLinks,
  partition: impairLinks,
  bridge: impairLinks,
  ring: impairLinks,
  cut: impairLinks,
  clog: impairLinks,
  drop: impairLinks,
  duplicate: impairLinks,
  reorder: impairLinks,
  delay: impairLinks,
  reset: (_, site) => resetConnections(site),
  'stale-apiserver': (_, { slot, watchGates, overrides }) => {
    const gate = watchGates?.get(slot.name)
    return gate && overrides.set(gate, 'isClosed', true)
  },
  'slow-disk': ({ delayMs }, { slot, overrides }) =>
    overrides.set(slot.machine.disk.faults, 'syncUs', [delayMs * 500, delayMs * 1500]),
  'hung-disk': (_, { slot }) => slot.machine.disk.hang(),
  'full-disk': (_, site) => fillDisk(site),
  'disk-error': (_, { slot, overrides }) => overrides.set(slot.machine.disk.faults, 'failsSyncs', true),
  'bit-flip': (_, { slot, store }) => store?.members.get(slot.name)?.damageWal?.(),
  'clock-jump': ({ offsetMs }, { slot, overrides }) =>
    overrides.set(slot.machine.clock, 'wallOffsetMs', offsetMs),
  'clock-drift': ({ ratePercent }, { slot, overrides }) =>
    overrides.set(slot.machine.clock, 'rate', ratePercent / 100),
  'late-timers': ({ delayMs }, { slot, overrides, simulation: { world } }) => {
    const random = world.random.fork(`late timers ${slot.name} ${world.nowMs}`)
    return overrides.set(slot.machine.clock, 'drawLatenessUs', () =>
      random.int(3) === 0 ? random.int(delayMs * 1000 + 1) : 0,
    )
  },
  'transfer-leadership': (_, { slot, operator }) => lasting(operator?.transferLeadership(slot.name)),
  defragment: (_, { slot, operator }) => lasting(operator?.defragment?.(slot.name)),
  'add-member': (_, { slot, operator }) => lasting(operator?.addMember(slot.name)),
  'remove-member': (_, { slot, operator }) => lasting(operator?.removeMember(slot.name)),
  'replace-member': (_, { slot, operator }) => lasting(operator?.replaceMember(slot.name)),
  'move-member': (_, { slot, operator }) => lasting(operator?.moveMember?.(slot.name)),
}

function impairLinks(fault: FaultEffect, site: FaultSite): Removal {
  const scope = { members: site.store?.names ?? [], hosts: [...site.simulation.slots.keys()] }
  return together(
    linksOf({ ...fault, target: site.slot.name }, scope).map((link) => impairLink(fault, link, site)),
  )
}

/**
 * Between members, faults affect Raft frames. On other links TCP turns loss into delay, and a cut into a
 * stall.
 */
function impairLink(
  fault: FaultEffect,
  [from, to]: NetworkLink,
  { simulation, store, overrides }: FaultSite,
): Removal {
  const { links } = simulation.world.network
  const stream = links.faults(from, to)
  const frames = store?.members.has(to) ? store.members.get(from)?.frameFaultsTo(to) : undefined
  if (fault.kind === 'delay')
    return overrides.set(stream, 'delayUs', [fault.delayMs * 500, fault.delayMs * 1500])
  if (fault.kind === 'drop' && !frames) return overrides.set(stream, 'lossProbability', fault.percent / 100)
  if ('percent' in fault) return frames && overrides.set(frames, fault.kind, fault.percent)
  return together([
    fault.kind === 'clog' ? undefined : frames && overrides.set(frames, 'drop', 100),
    overrides.set(stream, 'isCut', true),
    () => {
      if (!stream.isCut) links.heal(from, to)
    },
  ])
}

function resetConnections({ simulation, slot }: FaultSite): Removal {
  for (const other of ['outside', ...simulation.slots.keys()])
    simulation.world.network.resetBetween(slot.name, other)
  return lasting(slot.isAlive)
}

function fillDisk({ slot, store, overrides }: FaultSite): Removal {
  const { faults } = slot.machine.disk
  const notifyBackend = (): void => store?.members.get(slot.name)?.backend?.setFull(faults.freeBytes === 0)
  const undo = overrides.set(faults, 'freeBytes', 0)
  notifyBackend()
  return together([undo, notifyBackend])
}

/**
 * The `Removal` of a one-time operation: a function that does nothing, or undefined if the operation did not
 * apply.
 */
function lasting(isDone: boolean | undefined): Removal {
  return isDone ? () => {} : undefined
}

function together(undos: readonly Removal[]): Removal {
  if (undos.every((undo) => undo === undefined)) return undefined
  return () => {
    for (const undo of undos) undo?.()
  }
}
