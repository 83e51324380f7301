/**
 * Estimates a cluster's memory, so that `up` can warn before the kernel kills a process. The sizes are
 * rounded from the measurements in docs/reference/performance.md.
 */
import type { ClusterFile } from '../definition/cluster-file.ts'

const megabytes = { process: 40, fakeNode: 0.45, thousandPods: 50 }

/** Returns a warning if the cluster, even without pods, needs more than `availableBytes`. */
export function memoryNotes(
  { processes, shape }: Pick<ClusterFile, 'processes' | 'shape'>,
  availableBytes: number,
): readonly string[] {
  const neededMb = processes.length * megabytes.process + shape.fakeNodes * megabytes.fakeNode
  const availableMb = availableBytes / 1e6
  if (neededMb <= availableMb) return []
  const shortage = `this cluster needs about ${gigabytes(neededMb)} of memory, but only ${gigabytes(availableMb)} is available`
  const advice =
    shape.fakeNodes > 0
      ? `each 1,000 pods add ${megabytes.thousandPods} MB · use fewer --fake-nodes`
      : 'a cluster with --minimal needs the least'
  return [`${shortage}; ${advice}`]
}

function gigabytes(sizeMb: number): string {
  return `${(sizeMb / 1000).toFixed(1)} GB`
}
