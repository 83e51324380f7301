/** Implements each kind of fault for a simulated process, its machine or its links. */
import { unreachable } from '../../../platform/assert.ts'
import type { FaultEffect, Injector } from '../../../faults/fault.ts'
import { type Link, linksOf } from '../../../faults/links.ts'
import type { Simulation } from '../simulation.ts'
import type { Slot } from '../slot.ts'
import type { FrameFaults } from '../store/peer-tap.ts'
import type { Overrides } from './overrides.ts'

/** The members of a Raft cluster. Only those with real storage have the optional parts. */
interface Members {
  readonly names: readonly string[]
  readonly members: ReadonlyMap<
    string,
    {
      frameFaultsTo(host: string): FrameFaults
      damageWal?(): Undo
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

/** What faults can act on. In a layer that lacks a part, the faults of that part have no target. */
export interface FaultTargets {
  readonly simulation: Simulation
  readonly store?: Members
  readonly operator?: Administration
  /** By apiserver: the switch that stalls its watches of the store. */
  readonly watchGates?: ReadonlyMap<string, { isClosed: boolean }> | undefined
}

interface Aim extends FaultTargets {
  readonly overrides: Overrides
  readonly slot: Slot
  /** The far end of a fault on one link. */
  readonly to: string | undefined
}

type Undo = ReturnType<Injector['begin']>

export function injectorOf(fault: FaultEffect, aim: Aim): Injector {
  return { begin: () => begin(fault, aim) }
}

function begin(fault: FaultEffect, aim: Aim): Undo {
  const { slot, store, operator, overrides } = aim
  const { name, machine } = slot
  switch (fault.kind) {
    case 'kill':
    case 'stop':
    case 'power-cut':
      return slot.takeDown(fault.kind)
    case 'pause':
      return slot.pause()
    case 'isolate':
    case 'partition':
    case 'bridge':
    case 'ring':
    case 'cut':
    case 'clog':
    case 'drop':
    case 'duplicate':
    case 'reorder':
    case 'delay': {
      const scope = {
        target: name,
        to: aim.to,
        members: store?.names ?? [],
        hosts: [...aim.simulation.slots.keys()],
      }
      return together(linksOf(fault, scope).map((link) => impairLink(fault, link, aim)))
    }
    case 'reset':
      return resetConnections(aim)
    case 'slow-disk':
      return overrides.set(machine.disk.faults, 'syncUs', [fault.delayMs * 500, fault.delayMs * 1500])
    case 'hung-disk':
      return machine.disk.hang()
    case 'full-disk':
      return fillDisk(aim)
    case 'disk-error':
      return overrides.set(machine.disk.faults, 'failsSyncs', true)
    case 'bit-flip':
      return store?.members.get(name)?.damageWal?.()
    case 'late-timers': {
      const random = aim.simulation.world.random.fork(`late timers ${name} ${aim.simulation.world.nowMs}`)
      return overrides.set(machine.clock, 'drawLatenessUs', () =>
        random.int(3) === 0 ? random.int(fault.delayMs * 1000 + 1) : 0,
      )
    }
    case 'clock-jump':
      return overrides.set(machine.clock, 'wallOffsetMs', fault.offsetMs)
    case 'clock-drift':
      return overrides.set(machine.clock, 'rate', fault.ratePercent / 100)
    case 'transfer-leadership':
      return lasting(operator?.transferLeadership(name))
    case 'defragment':
      return lasting(operator?.defragment?.(name))
    case 'add-member':
      return lasting(operator?.addMember(name))
    case 'remove-member':
      return lasting(operator?.removeMember(name))
    case 'replace-member':
      return lasting(operator?.replaceMember(name))
    case 'move-member':
      return lasting(operator?.moveMember?.(name))
    case 'stale-apiserver': {
      const gate = aim.watchGates?.get(name)
      return gate && overrides.set(gate, 'isClosed', true)
    }
    default:
      return unreachable(fault)
  }
}

/**
 * Between members, faults affect Raft frames. On other links TCP turns loss into delay, and a cut into a
 * stall.
 */
function impairLink(fault: FaultEffect, [from, to]: Link, { simulation, store, overrides }: Aim): Undo {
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

function resetConnections({ simulation, slot }: Aim): Undo {
  for (const other of ['outside', ...simulation.slots.keys()])
    simulation.world.network.resetBetween(slot.name, other)
  return lasting(slot.isAlive)
}

function fillDisk({ slot, store, overrides }: Aim): Undo {
  const { faults } = slot.machine.disk
  const notifyBackend = (): void => store?.members.get(slot.name)?.backend?.setFull(faults.freeBytes === 0)
  const undo = overrides.set(faults, 'freeBytes', 0)
  notifyBackend()
  return together([undo, notifyBackend])
}

/** For one-time operations that are not undone. */
function lasting(isDone: boolean | undefined): Undo {
  return isDone ? () => {} : undefined
}

function together(undos: readonly Undo[]): Undo {
  if (undos.every((undo) => undo === undefined)) return undefined
  return () => {
    for (const undo of undos) undo?.()
  }
}
