/**
 * Lets a lenient component accept, with warnings, what earlier releases of Skedia accepted. See
 * `features.ts`.
 */
import { type Features, isKindServed, oldestVersion, resolveFeatures } from './features.ts'
import type { Resource } from './kind.ts'
import type { FieldErrors } from './meta/field-checks.ts'
import type { FieldError } from './meta/field-error.ts'

const featuresOf030 = resolveFeatures({
  version: oldestVersion,
  isLenient: true,
  gates: { MutatingAdmissionPolicy: true },
})

/**
 * Returns the errors for which the request is refused. If a lenient cluster finds errors, it runs `validate`
 * again with the features of Skedia 0.3.0, and turns them into warnings if that release would have accepted
 * the object.
 */
export function refusingErrors(
  features: Features,
  { kind, warnings }: { readonly kind: Resource<unknown>; readonly warnings: string[] },
  validate: (features: Features) => FieldErrors,
): FieldErrors {
  const problems = untolerated(features, warnings, validate(features))
  if (problems.length === 0 || !features.isLenient || !isKindServed(featuresOf030, kind)) return problems
  if (validate(featuresOf030).some(({ isTolerable }) => !isTolerable)) return problems
  warnings.push(...problems.map((problem) => warningOf(features, problem)))
  return []
}

/**
 * On a lenient cluster, turns the problems that are marked as tolerable into warnings. Returns the others.
 */
export function untolerated(features: Features, warnings: string[], problems: FieldErrors): FieldErrors {
  if (!features.isLenient) return problems
  for (const problem of problems) if (problem.isTolerable) warnings.push(warningOf(features, problem))
  return problems.filter(({ isTolerable }) => !isTolerable)
}

/**
 * Only the first line of the message is used, because a CEL compile error goes on to quote the expression and
 * a warning must be one line.
 */
function warningOf({ version }: Features, { field, message }: FieldError): string {
  return `${field}: accepted, but Kubernetes ${version} refuses it: ${message.split('\n', 1)[0]}`
}
