/**
 * Parses and evaluates `--eviction-hard`, such as `memory.available<100Mi,nodefs.available<10%`. Pure.
 * Source: kubelet `eviction/helpers.go`, `eviction/types.go`; the defaults are KubeletConfiguration's.
 */
import { parseQuantity, toWhole } from '../../lib/api/meta/quantity.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { MachineUsage } from '../host/node-host.ts'
import { lookupTable } from '../../lib/platform/encoding/lookup-table.ts'

export type NodePressure = 'Memory' | 'Disk' | 'PID'

/** Bytes and inodes are separate resources behind one condition, DiskPressure. */
export type StarvedResource = 'memory' | 'ephemeral-storage' | 'inodes' | 'pids'

const pressures = { memory: 'Memory', 'ephemeral-storage': 'Disk', inodes: 'Disk', pids: 'PID' } as const

export interface Threshold {
  readonly signal: string
  /** The minimum that must be available: bytes, inodes or PIDs, or a fraction of the capacity. */
  readonly minimum: { readonly amount: number } | { readonly share: number }
  /** The original text of the value. */
  readonly text: string
}

export const thresholdsDefault =
  'memory.available<100Mi,nodefs.available<10%,nodefs.inodesFree<5%,imagefs.available<15%,imagefs.inodesFree<5%'

interface Signal {
  readonly resource: StarvedResource
  readonly of: (usage: MachineUsage, memoryBytes: number) => { readonly left: number; readonly total: number }
}

const files: Signal['of'] = (usage) => ({ left: usage.filesAvailable, total: usage.filesCapacity })
const bytes: Signal['of'] = (usage) => ({ left: usage.diskAvailableBytes, total: usage.diskCapacityBytes })

/** Images and pods share a filesystem, so `imagefs` equals `nodefs`. */
const signals = lookupTable<Signal>({
  'memory.available': {
    resource: 'memory',
    of: (usage, memoryBytes) => ({ left: usage.memoryAvailableBytes, total: memoryBytes }),
  },
  'nodefs.available': { resource: 'ephemeral-storage', of: bytes },
  'nodefs.inodesFree': { resource: 'inodes', of: files },
  'imagefs.available': { resource: 'ephemeral-storage', of: bytes },
  'imagefs.inodesFree': { resource: 'inodes', of: files },
  'pid.available': {
    resource: 'pids',
    of: (usage) => ({ left: usage.processesAvailable, total: usage.processesCapacity }),
  },
})

/** @throws Error on an invalid threshold */
export function parseThresholds(text: string): readonly Threshold[] {
  return text
    .split(',')
    .filter((part) => part !== '')
    .map((part) => {
      const [signal = '', value = ''] = part.split('<')
      if (!Object.hasOwn(signals, signal) || value === '') {
        const known = Object.keys(signals).join(', ')
        throw new Error(
          `invalid eviction threshold "${part}": expected <signal><<amount>, where the signal is one of ${known}`,
        )
      }
      const isShare = value.endsWith('%')
      const minimum = isShare
        ? { share: Number(value.slice(0, -1)) / 100 }
        : { amount: toWhole(parseQuantity(value)) }
      return { signal, minimum, text: value }
    })
}

export interface Shortage {
  readonly resource: StarvedResource
  readonly pressure: NodePressure
  readonly signal: string
  /** For the pod's message. */
  readonly threshold: string
  readonly left: number
}

/** The thresholds that are currently crossed. */
export function shortagesOf(
  thresholds: readonly Threshold[],
  usage: MachineUsage,
  memoryBytes: number,
): readonly Shortage[] {
  return thresholds
    .map(({ signal, minimum, text }) => {
      const known = signals[signal]
      if (known === undefined) return undefined
      const { left, total } = known.of(usage, memoryBytes)
      const amount = 'share' in minimum ? total * minimum.share : minimum.amount
      const { resource } = known
      return left < amount
        ? { resource, pressure: pressures[resource], signal, threshold: text, left }
        : undefined
    })
    .filter(isDefined)
}
