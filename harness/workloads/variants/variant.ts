/**
 * A verb creates a plain object, and variants set its other fields. An action names its variants, so a saved
 * scenario keeps its meaning when a table grows. Never change a variant that has been released.
 */
import type { KubeObject } from '../../../lib/api/kind.ts'
import type { JsonObject } from '../../../lib/api/meta/json.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { pick, type Random } from '../../../lib/platform/random.ts'
import { withFieldsSet } from '../field-paths.ts'

/** Values by path, as in `field-paths.ts`. */
export type Variant = JsonObject | ((object: KubeObject) => JsonObject)

/** Alternatives, by name. */
export type VariantGroup = Readonly<Record<string, Variant>>

/**
 * The groups of variants, by verb. An action has at most one variant of each group. They apply in order, to
 * every object that the action creates.
 */
export type VariantTable = Readonly<Record<string, readonly VariantGroup[]>>

/**
 * Returns a function that draws the variants of each action. One scenario uses only two variants of a group,
 * because a constraint such as a topology spread matters only when several objects have it.
 */
export function variantSampler(random: Random): (groups: readonly VariantGroup[]) => readonly string[] {
  const chosen = new Map<VariantGroup, readonly string[]>()
  return (groups) =>
    groups
      .map((group) => {
        const names = chosen.get(group) ?? [0, 1].map(() => pick(random, Object.keys(group)))
        chosen.set(group, names)
        return names[random.int(names.length + 1)]
      })
      .filter(isDefined)
}

export function withVariants(object: KubeObject, variants: readonly Variant[]): KubeObject {
  return variants.reduce<KubeObject>(
    (result, variant) => withFieldsSet(result, typeof variant === 'function' ? variant(result) : variant),
    object,
  )
}
