/**
 * Enforces ReadWriteOncePod: only one pod in the cluster may use such a claim. Preempting that pod can
 * resolve the conflict.
 *
 * Source: pkg/scheduler/framework/plugins/volumerestrictions; KEP-2485.
 */
import type { PodInfo } from '../cache/pod-info.ts'
import { StateSlot } from '../framework/cycle-state.ts'
import type { Plugin } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { unschedulable } from '../framework/rejection.ts'

const name = 'VolumeRestrictions'
const reason = 'node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode'

interface Conflicts {
  /** The pod's ReadWriteOncePod claims. */
  readonly claimNames: readonly string[]
  /** The number of references to them from other pods. */
  readonly count: number
}

function usesOf(other: PodInfo, pod: PodInfo, claimNames: readonly string[]): number {
  if (other.namespace !== pod.namespace || other.uid === pod.uid) return 0
  return claimNames.filter((claimName) => other.claimNames.includes(claimName)).length
}

export function volumeRestrictions(handle: Handle): Plugin {
  const view = handle.listers.storage
  const slot = new StateSlot<Conflicts>()
  return {
    name,
    hints: [
      {
        resource: 'assignedPod',
        actions: ['delete'],
        shouldRequeue: (pod, change) =>
          change.resource !== 'assignedPod' || change.previous?.metadata.namespace === pod.namespace,
      },
      { resource: 'persistentVolumeClaim', actions: ['add', 'update'] },
    ],
    preFilter(state, pod, nodes) {
      const claimNames = pod.claimNames.filter((claimName) =>
        view.claim(pod.namespace, claimName)?.spec.accessModes.includes('ReadWriteOncePod'),
      )
      if (claimNames.length === 0) return { kind: 'skip' }
      let count = 0
      for (const node of nodes) for (const other of node.pods) count += usesOf(other, pod, claimNames)
      slot.write(state, { claimNames, count })
      return undefined
    },
    adjust(state, pod, { kind, other }) {
      const found = slot.read(state)
      if (found === undefined) return
      const uses = usesOf(other, pod, found.claimNames)
      slot.write(state, { ...found, count: found.count + (kind === 'added' ? uses : -uses) })
    },
    filter: (state) => ((slot.read(state)?.count ?? 0) > 0 ? unschedulable(name, reason) : undefined),
  }
}
