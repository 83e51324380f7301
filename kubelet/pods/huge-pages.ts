/**
 * The `hugepages-<size>` resources, and emptyDirs with the medium `HugePages[-<size>]`. Pure.
 * Source: kubelet `kuberuntime_container_linux.go` (GetHugepageLimitsFromResources), `volume/emptydir`.
 */
import { podLimits } from '../../lib/api/core/pod-resources.ts'
import { formatQuantity, parseQuantity, quantityOf, toWhole } from '../../lib/api/meta/quantity.ts'
import type { Container } from '../../lib/api/types.ts'
import type { KubeletPod } from './pod.ts'
import type { HugePageLimit } from '../runtime/oci-runtime.ts'
import { VolumeSetupError } from '../volumes/volume-content.ts'

/** The preallocated pages of one size. */
export interface HugePagePool {
  readonly pageBytes: number
  readonly count: number
}

const prefix = 'hugepages-'
const binary = (bytes: number): string => formatQuantity(quantityOf(bytes, 'BinarySI'))

export function isHugePageResource(name: string): boolean {
  return name.startsWith(prefix)
}

/** The pools as a node's capacity. */
export function hugePageCapacity(pools: readonly HugePagePool[]): Readonly<Record<string, string>> {
  return Object.fromEntries(
    pools.map(({ pageBytes, count }) => [`${prefix}${binary(pageBytes)}`, binary(pageBytes * count)]),
  )
}

/** Returns a limit for each of the machine's page sizes; 0 if the container did not request that size. */
export function hugePageLimitsOf(
  container: Container,
  pools: readonly HugePagePool[],
): readonly HugePageLimit[] {
  return pools
    .filter(({ count }) => count > 0)
    .map(({ pageBytes }) => ({
      pageSize: binary(pageBytes).replace(/i$/, 'B'),
      limit: toWhole(parseQuantity(container.resources?.limits?.[`${prefix}${binary(pageBytes)}`] ?? 0)),
    }))
}

/** An emptyDir's page size, and the pod's limit for that size. @throws VolumeError */
export function hugePageVolumeOf(
  pod: KubeletPod,
  medium: string,
): { readonly pageBytes: number; readonly limitBytes: number } {
  const [, size] = medium.split('-')
  const matching = [...podLimits(pod)].filter(([name]) =>
    size === undefined ? isHugePageResource(name) : name === `${prefix}${size}`,
  )
  const [only] = matching
  if (only === undefined)
    throw new VolumeSetupError(
      `medium ${medium} needs a container with a limit of ${prefix}${size ?? '<size>'}`,
    )
  if (matching.length > 1)
    throw new VolumeSetupError(
      `the pod has huge pages of several sizes: specify one, as in medium HugePages-2Mi`,
    )
  const [name, limit] = only
  return { pageBytes: toWhole(parseQuantity(name.slice(prefix.length))), limitBytes: toWhole(limit) }
}
