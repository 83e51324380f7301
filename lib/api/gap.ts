/** An entry in the table of unimplemented features in `gaps.ts`. */
import type { KubeObject } from './kind.ts'

export interface FeatureGap {
  /** The field or feature, as listed in the documentation. */
  readonly what: string
  /** The consequence and a workaround. */
  readonly instead: string
  /** Returns the field's path, such as `spec.template.spec.resourceClaims`, if the object uses it. */
  readonly fieldIn: (object: KubeObject) => string | undefined
}
