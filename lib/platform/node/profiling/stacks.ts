/** Turns V8's CPU and heap profiles into weighted call stacks. */
import type { HeapProfiler, Profiler, Runtime } from 'node:inspector'
import { isDefined } from '../../narrowing.ts'

export interface Stack {
  /** The outermost comes first. */
  readonly frames: readonly Runtime.CallFrame[]
  /** Samples or bytes. */
  readonly weight: number
}

/**
 * Returns the stacks without idle time and without the profiler's own start and stop. Samples are counted
 * instead of timed, because the sample that follows a wait for a CPU would otherwise be charged with that
 * wait.
 */
export function cpuStacks({ nodes, samples = [] }: Profiler.Profile): readonly Stack[] {
  const counts = new Map<number, number>()
  for (const id of samples) counts.set(id, (counts.get(id) ?? 0) + 1)
  const callers = new Map<number, Stack['frames']>()
  // V8 lists each node before its children.
  return nodes
    .map(({ id, callFrame, children = [] }) => {
      if (callFrame.functionName === '(root)' || callFrame.functionName === '(idle)') return undefined
      const frames = [...(callers.get(id) ?? []), callFrame]
      const weight = counts.get(id)
      for (const child of children) callers.set(child, frames)
      return weight && !frames.some(({ url }) => url === 'node:inspector') ? { frames, weight } : undefined
    })
    .filter(isDefined)
}

export function heapStacks({ head }: HeapProfiler.SamplingHeapProfile): readonly Stack[] {
  const below = (node: typeof head, callers: Stack['frames']): readonly Stack[] =>
    node.children.flatMap((child) => {
      const frames = [...callers, child.callFrame]
      return [{ frames, weight: child.selfSize }, ...below(child, frames)]
    })
  return below(head, []).filter(({ weight }) => weight > 0)
}

export function totalStackWeight(stacks: readonly Stack[]): number {
  return stacks.reduce((sum, { weight }) => sum + weight, 0)
}
