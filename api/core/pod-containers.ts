/** The containers of a pod, of all three sorts. */
import type { Container, PodSpec } from '../types.ts'

/** Each with its field below the spec: `initContainers[0]`. */
export function containersByField(
  spec: PodSpec,
): readonly (readonly [field: string, container: Container])[] {
  const lists = ['initContainers', 'containers', 'ephemeralContainers'] as const
  return lists.flatMap((list) =>
    (spec[list] ?? []).map((container, index) => [`${list}[${index}]`, container] as const),
  )
}
