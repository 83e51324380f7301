/**
 * Kubernetes always returns an object's `spec` and `status`, and `lib/api/persisted.ts` relies on that.
 * Releases up to 0.9.0 stored an object without them if its writer had left them out.
 */
import { partsByKind } from '../generated/persisted.ts'

/** Adds an empty `spec` or `status` where the kind's type has one. Otherwise it returns `object` itself. */
export function withSpecAndStatus<T extends { readonly apiVersion: string; readonly kind: string }>(
  object: T,
): T {
  const known = partsByKind.get(object.kind)
  if (known === undefined) return object
  const [apiVersion, parts] = known
  if (object.apiVersion !== apiVersion) return object
  let complete = object
  for (const part of parts) if (!(part in object)) complete = { ...complete, [part]: {} }
  return complete
}
