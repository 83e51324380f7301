/** Observes whether a fault of real nodes, pods or volumes had its effect. See `lib/faults/witness.ts`. */
import type { WatchedFault } from '../../lib/faults/active/active-faults.ts'
import { type ProcessLayout, targetUidOf } from '../../lib/faults/active/fault-target.ts'
import { sidesOf } from '../../lib/faults/active/partition.ts'
import { downReport, type FaultWatch, frozenReport, reportOf } from '../../lib/faults/witness.ts'
import { unreachable } from '../../lib/platform/assert.ts'
import { linkCounter, partitionCounter } from './fault-rules.ts'
import type { PacketFaults } from './packet-faults.ts'
import type { VolumeFaults } from './volume-faults.ts'

/** What the kernel shows of the target of one fault. */
interface KernelObserver {
  readonly layout: ProcessLayout
  readonly packets: PacketFaults
  readonly volumes: VolumeFaults
  /** By pid, for all processes of the target's pods. */
  cpuTicks(): ReadonlyMap<number, number>
  /** All containers of a target that is a pod, including those that have ended. */
  containerIds(): readonly string[]
  hasRunningContainer(): boolean
}

/** The kernel can charge a tick to a process just after it has stopped. */
const lateTicksMax = 2

export function watchKernel(fault: WatchedFault, kernel: KernelObserver): FaultWatch {
  if (fault.kind === 'partition')
    return watchPackets(kernel, partitionCounter(sidesOf(kernel.layout, fault.groups)), 'dropped')
  const { kind, target } = fault
  const link = 'node' in target ? target.node : `${targetUidOf(target)}`
  switch (kind) {
    case 'kill':
    case 'power-off':
    case 'power-cut':
      return watchContainers(kernel)
    case 'pause':
      return watchCpu(kernel)
    case 'isolate':
    case 'drop':
      return watchPackets(kernel, linkCounter('dropped', link), 'dropped')
    case 'delay':
      return watchPackets(kernel, linkCounter('delayed', link), 'delayed')
    case 'full-disk':
      // This shows only that the disk is full. The application's test run adds whether a write failed because
      // of it.
      return async () =>
        reportOf(
          await kernel.volumes.isFull(target),
          'the disk had no free block',
          'the disk had free blocks',
        )
    case 'bit-flip':
      // A bit flip that finds no byte to change counts as a miss and is never watched, so here the file has
      // changed.
      return async () => ({ isSeen: true, text: 'the file has changed' })
    default:
      return unreachable(kind)
  }
}

function watchContainers(kernel: KernelObserver): FaultWatch {
  const before = kernel.containerIds()
  return async () =>
    downReport(!kernel.hasRunningContainer() && kernel.containerIds().every((id) => before.includes(id)))
}

function watchCpu(kernel: KernelObserver): FaultWatch {
  const before = kernel.cpuTicks()
  return async () => {
    const hasRun = [...kernel.cpuTicks()].some(
      ([pid, ticks]) => ticks > (before.get(pid) ?? -Infinity) + lateTicksMax,
    )
    return frozenReport(!hasRun)
  }
}

function watchPackets({ packets }: KernelObserver, counter: string, verb: string): FaultWatch {
  const before = packets.countAtLastWrite(counter)
  return async () => {
    const count = (await packets.count(counter)) - before
    return reportOf(
      count > 0,
      `${count} ${count === 1 ? 'packet was' : 'packets were'} ${verb}`,
      `no packet was ${verb}`,
    )
  }
}
