/**
 * Checks ephemeral storage limits. Pure.
 * Source: kubelet `eviction/eviction_manager.go` (localStorageEviction), including its messages.
 */
import { podLimits } from '../../lib/api/core/pod-resources.ts'
import {
  compareQuantities,
  formatQuantity,
  parseQuantity,
  type Quantity,
  toWhole,
} from '../../lib/api/meta/quantity.ts'
import { mainContainersOf } from '../pods/pod-model.ts'
import type { KubeletPod } from '../pods/pod.ts'

/** Bytes on the disk. */
export interface StorageUse {
  /** By volume name: emptyDirs only. */
  readonly volumes: ReadonlyMap<string, number>
  /** By container name: the writable layer plus logs. */
  readonly containers: ReadonlyMap<string, number>
}

/** Only pods with a limit are measured, because measuring walks all of their files. */
export function hasStorageLimit({ spec }: Pick<KubeletPod, 'spec'>): boolean {
  const isLimited = ({
    emptyDir,
  }: {
    readonly emptyDir?: { readonly sizeLimit?: string | number | undefined } | undefined
  }) => emptyDir?.sizeLimit !== undefined && toWhole(parseQuantity(emptyDir.sizeLimit)) > 0
  return (spec.volumes ?? []).some(isLimited) || podLimits({ spec }).has('ephemeral-storage')
}

/** Returns the eviction message if a limit is exceeded. */
export function storageExcess(pod: KubeletPod, use: StorageUse): string | undefined {
  const exceeds = (used: number, limit: Quantity) => compareQuantities(parseQuantity(used), limit) > 0
  for (const { name, emptyDir } of pod.spec.volumes ?? []) {
    const limit = parseQuantity(emptyDir?.sizeLimit ?? 0)
    if (toWhole(limit) > 0 && exceeds(use.volumes.get(name) ?? 0, limit))
      return `Usage of EmptyDir volume "${name}" exceeds the limit "${formatQuantity(limit)}". `
  }
  const ofPod = podLimits(pod).get('ephemeral-storage')
  const areAllLimited = mainContainersOf(pod).every(
    ({ resources }) => resources?.limits?.['ephemeral-storage'] !== undefined,
  )
  const total = [...use.volumes.values(), ...use.containers.values()].reduce((sum, bytes) => sum + bytes, 0)
  if (ofPod !== undefined && areAllLimited && exceeds(total, ofPod))
    return `Pod ephemeral local storage usage exceeds the total limit of containers ${formatQuantity(ofPod)}. `
  for (const { name, resources } of mainContainersOf(pod)) {
    const limit = resources?.limits?.['ephemeral-storage']
    if (limit !== undefined && exceeds(use.containers.get(name) ?? 0, parseQuantity(limit)))
      return `Container ${name} exceeded its local ephemeral storage limit "${limit}". `
  }
  return undefined
}
