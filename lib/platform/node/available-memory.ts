/** How much memory new processes can get on this machine. */
import { freemem, totalmem } from 'node:os'

/**
 * The result respects the limit of a container. On macOS it is all of the memory, because the figure for free
 * memory there leaves out the caches that the system would give up.
 */
export function availableMemoryBytes(): number {
  const machineBytes = process.platform === 'linux' ? freemem() : totalmem()
  return Math.min(machineBytes, process.constrainedMemory() || Number.POSITIVE_INFINITY)
}
