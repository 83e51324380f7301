/** Estimates how long a full garbage collection can stop this process. */

/** The collection of a heap up to this size ends well within the margins of ordinary timeouts. */
const smallHeapMiB = 128
/** Marking takes about 5 ms for each MiB. A process of a busy cluster gets a third or a quarter of a core. */
const pauseMsPerMiB = 20

/** The part of the pause that ordinary timeouts do not allow for. It is 0 for a small heap. */
export function gcPauseMs(): number {
  return Math.max(0, process.memoryUsage().heapUsed / 2 ** 20 - smallHeapMiB) * pauseMsPerMiB
}
