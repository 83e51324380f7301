/** Detects spec changes that require a container restart. Pure. */
import type { Container } from '../../lib/api/types.ts'

/** Covers only the image. The other mutable field, `resources`, is handled by `resize.ts`. */
export function containerSpecHash(container: Container): string {
  return `image=${container.image ?? ''}`
}
