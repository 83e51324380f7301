/** Lists a pod's init, regular and ephemeral containers. */
import type { Container, PodSpec } from '../types.ts'

/** Pairs each container with its path in the spec, such as `initContainers[0]`. */
export function containersByField(
  spec: PodSpec,
): readonly (readonly [field: string, container: Container])[] {
  const all: [string, Container][] = []
  for (const list of ['initContainers', 'containers', 'ephemeralContainers'] as const)
    spec[list]?.forEach((container, index) => all.push([`${list}[${index}]`, container]))
  return all
}
