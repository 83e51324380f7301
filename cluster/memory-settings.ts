/**
 * All V8 and glibc malloc settings, each with its reason. A process started by hand gets the `alone` values
 * from the top of `bin/skedia.js`, which a test compares with this table. A cluster's processes get the
 * `supervised` values, which trade speed for memory, except where `componentV8Flags` overrides them. Node 20
 * to 26 support all the flags.
 */
export type StartedAs = 'alone' | 'supervised'

type Settings = readonly Readonly<Record<StartedAs, string>>[]

const always = (setting: string): Settings[number] => ({ alone: setting, supervised: setting })

const mallocSettings: Settings = [
  // No thread gives back what its own arena keeps. One arena also makes 1.09 times the puts of two.
  always('MALLOC_ARENA_MAX=1'),
  // A mapped buffer costs a fault for each page, and frames have up to 1 MiB: 1.24 times the puts of 128 KiB.
  always('MALLOC_MMAP_THRESHOLD_=2097152'),
  // So much free memory is kept for the next frames.
  { alone: 'MALLOC_TRIM_THRESHOLD_=16777216', supervised: 'MALLOC_TRIM_THRESHOLD_=2097152' },
]

const v8Settings: Settings = [
  // A semi-space is resident once it was written, and a small one stays in the processor's cache.
  always('--max-semi-space-size=4'),
  // A quarter saves a fifth of a process's memory, and costs a member under full load a fifth more time.
  { alone: '--heap-growing-percent=150', supervised: '--heap-growing-percent=25' },
  // On a busy machine V8's helper threads get no processor, and the event loop waits up to 110 ms for them.
  always('--single-threaded-gc'),
  // Under load V8 takes requests in flight for long-lived, and frees them only by marking the whole heap.
  always('--no-allocation-site-pretenuring'),
]

export function v8Flags(startedAs: StartedAs): readonly string[] {
  return v8Settings.map((setting) => setting[startedAs])
}

/** Above this many nodes, a cluster's speed matters more than its memory when idle. */
const smallClusterNodesMax = 10

/** The flags for one process of a cluster. If a flag is repeated, the last value applies. */
export function componentV8Flags(component: string, nodeCount: number): readonly string[] {
  const isLarge = nodeCount > smallClusterNodesMax
  const flags = [...v8Flags('supervised')]
  // Every full collection marks all cached objects, so frequent ones make a request's cost grow with the
  // cluster.
  if (isLarge || component === 'apiserver') flags.push('--heap-growing-percent=100')
  // Requests that wait for the store outlive a small young generation, and are then copied twice.
  if (isLarge ? component !== 'store' : component === 'apiserver') flags.push('--max-semi-space-size=16')
  return flags
}

export function mallocEnvironment(startedAs: StartedAs): Readonly<Record<string, string>> {
  return Object.fromEntries(mallocSettings.map((setting) => setting[startedAs].split('=')))
}
