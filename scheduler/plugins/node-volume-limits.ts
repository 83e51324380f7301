/**
 * Enforces each CSI driver's per-node volume limit (CSINode `allocatable.count`). A volume shared by several
 * pods on the node counts once.
 *
 * Source: pkg/scheduler/framework/plugins/nodevolumelimits/csi.go.
 */
import { claimClassOf } from '../../lib/api/core/volume-binding.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { Plugin } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { unschedulable } from '../framework/rejection.ts'
import type { StorageView } from '../storage-view.ts'

const name = 'NodeVolumeLimits'

/** The unique ids of the pod's CSI volumes, by driver. */
function csiVolumesOf(view: StorageView, pod: PodInfo): ReadonlyMap<string, ReadonlySet<string>> {
  const found = new Map<string, Set<string>>()
  const add = (driver: string, handle: string) =>
    found.set(driver, (found.get(driver) ?? new Set()).add(handle))
  for (const volume of pod.pod.spec.volumes ?? [])
    if (volume.csi !== undefined) add(volume.csi.driver, `${pod.uid}/${volume.name}`)
  for (const claimName of pod.claimNames) {
    const claim = view.claim(pod.namespace, claimName)
    if (claim === undefined) continue
    const volumeName = claim.spec.volumeName ?? ''
    const csi = view.volume(volumeName)?.spec.csi
    if (csi !== undefined) {
      add(csi.driver, csi.volumeHandle)
    } else if (volumeName === '') {
      const provisioner = view.storageClass(claimClassOf(claim))?.provisioner
      if (provisioner !== undefined) add(provisioner, `${pod.namespace}/${claimName}`)
    }
  }
  return found
}

export function nodeVolumeLimits(handle: Handle): Plugin {
  const view = handle.listers.storage
  return {
    name,
    hints: [
      { resource: 'csiNode', actions: ['add', 'update'] },
      { resource: 'assignedPod', actions: ['delete'] },
      { resource: 'persistentVolumeClaim', actions: ['add', 'update'] },
    ],
    preFilter: (_state, pod) => (csiVolumesOf(view, pod).size === 0 ? { kind: 'skip' } : undefined),
    filter(_state, pod, node) {
      const drivers = view.informers.csiNodes.get(undefined, node.name)?.spec?.drivers ?? []
      const wanted = csiVolumesOf(view, pod)
      for (const { name: driver, allocatable } of drivers) {
        const handles = wanted.get(driver)
        if (handles === undefined || allocatable?.count === undefined) continue
        const used = new Set(node.pods.flatMap((other) => [...(csiVolumesOf(view, other).get(driver) ?? [])]))
        const added = [...handles].filter((one) => !used.has(one)).length
        if (added > 0 && used.size + added > allocatable.count)
          return unschedulable(name, 'node(s) exceed max volume count')
      }
      return undefined
    },
  }
}
