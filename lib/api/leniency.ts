/** Lets a lenient component accept, with warnings, what Skedia 0.3.0 accepted. See `features.ts`. */
import { type Features, isServed, oldestVersion, resolveFeatures } from './features.ts'
import type { Resource } from './kind.ts'
import type { Problems } from './meta/field-checks.ts'

const featuresOf030 = resolveFeatures({
  version: oldestVersion,
  isLenient: true,
  gates: { MutatingAdmissionPolicy: true },
})

/** Returns the errors that refuse the request. `validate` runs a second time only if it finds some. */
export function judge(
  features: Features,
  { kind, warnings }: { readonly kind: Resource<unknown>; readonly warnings: string[] },
  validate: (features: Features) => Problems,
): Problems {
  const problems = validate(features)
  if (problems.length === 0 || !features.isLenient || !isServed(featuresOf030, kind)) return problems
  if (validate(featuresOf030).length > 0) return problems
  for (const { field, message } of problems)
    warnings.push(`${field}: accepted, but Kubernetes ${features.version} refuses it: ${message}`)
  return []
}
