/**
 * All V8 and glibc malloc settings, each with its reason. A process started by hand gets the `alone` values
 * from the top of `bin/skedia.js`, which a test compares with this table. A cluster's processes get the
 * `supervised` values, which trade speed for memory, except where `componentV8Flags` overrides them.
 */
export type StartedAs = 'alone' | 'supervised'

type Settings = readonly Readonly<Record<StartedAs, string>>[]

const always = (setting: string): Settings[number] => ({ alone: setting, supervised: setting })

const mallocSettings: Settings = [
  // Per-thread arenas retain freed memory, and are no faster here.
  always('MALLOC_ARENA_MAX=1'),
  // An mmapped buffer faults on each page, and frames reach 1 MiB.
  always('MALLOC_MMAP_THRESHOLD_=2097152'),
  // The amount of free memory kept for reuse.
  { alone: 'MALLOC_TRIM_THRESHOLD_=16777216', supervised: 'MALLOC_TRIM_THRESHOLD_=2097152' },
]

const v8Settings: Settings = [
  // A semi-space stays resident once written, and a small one fits in the CPU cache.
  always('--max-semi-space-size=4'),
  // Heaps that begin small would be collected many times while the process loads its code.
  always('--min-semi-space-size=4'),
  always('--initial-old-space-size=32'),
  // A low percentage saves memory, at the cost of more frequent full collections.
  { alone: '--heap-growing-percent=150', supervised: '--heap-growing-percent=25' },
  // On a busy machine, V8's helper threads starve and block the event loop.
  always('--single-threaded-gc'),
  // Under load, V8 pretenures in-flight requests, and then needs a full GC to free them.
  always('--no-allocation-site-pretenuring'),
]

export function v8Flags(startedAs: StartedAs): readonly string[] {
  return v8Settings.map((setting) => setting[startedAs])
}

/** Above this many nodes, a cluster's speed matters more than its memory when idle. */
const smallClusterNodesMax = 10

/** Above this many nodes, heaps reach gigabytes, and the machine's memory becomes the limit. */
const largeClusterNodesMax = 1000

/** The flags for one process of a cluster. If a flag is repeated, the last value applies. */
export function componentV8Flags(component: string, nodeCount: number): readonly string[] {
  const isLarge = nodeCount > smallClusterNodesMax
  const flags = [...v8Flags('supervised')]
  // Every full collection marks all cached objects, so frequent ones make a request's cost grow with the
  // cluster.
  if (isLarge || component === 'apiserver') flags.push('--heap-growing-percent=100')
  // Requests that wait for the store outlive a small young generation, and are then copied twice.
  const needsLargeYoungGeneration = isLarge ? component !== 'store' : component === 'apiserver'
  if (needsLargeYoungGeneration) flags.push('--max-semi-space-size=16')
  return nodeCount > largeClusterNodesMax ? withHugeHeap(component, flags) : flags
}

function withHugeHeap(component: string, flags: readonly string[]): readonly string[] {
  if (component === 'store' || component === 'front') return flags
  return [
    // Marking gigabytes on the main thread stops a process for many seconds, so a helper thread does that.
    // The short collections stay on the main thread, which thus never waits for a starved helper.
    ...flags.filter((flag) => flag !== '--single-threaded-gc'),
    '--no-parallel-scavenge',
    '--heap-growing-percent=50',
    // Node's default limit is as low as 2 GB on a small machine.
    '--max-old-space-size=8192',
    // The fake nodes have thousands of requests in flight, which should end before they are promoted.
    ...(component === 'kubelet' ? ['--max-semi-space-size=128'] : []),
  ]
}

export function mallocEnvironment(startedAs: StartedAs): Readonly<Record<string, string>> {
  return Object.fromEntries(mallocSettings.map((setting) => setting[startedAs].split('=')))
}
