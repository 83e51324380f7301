/** Lists a pod's init, regular and ephemeral containers. */
import type { Container, PodSpec } from '../types.ts'

/** Pairs each container with its path in the spec, such as `initContainers[0]`. */
export function containersByField(
  spec: PodSpec,
): readonly (readonly [field: string, container: Container])[] {
  const lists = ['initContainers', 'containers', 'ephemeralContainers'] as const
  return lists.flatMap((list) =>
    (spec[list] ?? []).map((container, index) => [`${list}[${index}]`, container] as const),
  )
}
