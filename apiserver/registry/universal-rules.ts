/** The rules that the registry applies to objects of every kind, besides the kind's own. */
import type { Features } from '../../lib/api/features.ts'
import { withGatesApplied, withoutGatedDefaults } from '../../lib/api/gated-fields.ts'
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import type { FieldErrors } from '../../lib/api/meta/field-checks.ts'
import { metadataProblems } from '../../lib/api/meta/metadata-validation.ts'
import { strictAddressProblems } from '../../lib/api/strict-addresses.ts'
import { hookKey, type ResourceHooks } from './hooks.ts'
import type { WriteScope } from './scope.ts'

/** With `features`, the fields whose gate is off get no defaults. */
export function defaulted(
  hooks: ResourceHooks,
  kind: Kind,
  object: KubeObject,
  features?: Features,
): KubeObject {
  const all = kind.setDefaults(object, features)
  const filled = features && !isCustom(kind) ? withoutGatedDefaults(features, object, all) : all
  return hooks.get(hookKey(kind))?.setDefaults?.(filled) ?? filled
}

/** Drops the fields whose feature gate is off. */
export function gated(
  features: Features,
  { kind, warnings }: WriteScope,
  object: KubeObject,
  previous?: KubeObject,
): KubeObject {
  return isCustom(kind) ? object : withGatesApplied(features, object, { previous, warnings })
}

export function commonProblems(kind: Kind, object: KubeObject, features: Features): FieldErrors {
  const problems = metadataProblems(kind, object, features)
  return isCustom(kind) ? problems : [...problems, ...strictAddressProblems(object, features)]
}

/** A custom kind may have the name of a built-in one. */
function isCustom(kind: Kind): boolean {
  return kind.storedForm !== undefined
}
