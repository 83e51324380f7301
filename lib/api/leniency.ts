/**
 * Lets a lenient component accept, with warnings, what earlier releases of Skedia accepted. See
 * `features.ts`.
 */
import { type Features, isServed, oldestVersion, resolveFeatures } from './features.ts'
import type { Resource } from './kind.ts'
import type { Problems } from './meta/field-checks.ts'
import type { FieldError } from './meta/field-error.ts'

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
  const problems = untolerated(features, warnings, validate(features))
  if (problems.length === 0 || !features.isLenient || !isServed(featuresOf030, kind)) return problems
  if (validate(featuresOf030).some(({ isTolerable }) => !isTolerable)) return problems
  warnings.push(...problems.map((problem) => warningOf(features, problem)))
  return []
}

/**
 * On a lenient cluster, turns the problems that are marked as tolerable into warnings. Returns the others.
 */
export function untolerated(features: Features, warnings: string[], problems: Problems): Problems {
  if (!features.isLenient) return problems
  for (const problem of problems) if (problem.isTolerable) warnings.push(warningOf(features, problem))
  return problems.filter(({ isTolerable }) => !isTolerable)
}

/** A compiler's message goes on to quote the expression, but a warning is one line. */
function warningOf({ version }: Features, { field, message }: FieldError): string {
  return `${field}: accepted, but Kubernetes ${version} refuses it: ${message.split('\n', 1)[0]}`
}
