/** One line of the table in `gaps.ts`. */
import type { KubeObject } from './kind.ts'

export interface Gap {
  /** The field or the feature, as a reader looks it up. */
  readonly what: string
  /** What does not happen, and what to do instead. */
  readonly instead: string
  /** The field in the object, `spec.template.spec.resourceClaims`; undefined: the object does not use it. */
  readonly fieldIn: (object: KubeObject) => string | undefined
}
