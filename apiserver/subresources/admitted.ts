/**
 * Runs admission on a subresource's request body: an Eviction, Binding, TokenRequest or Scale. As in
 * upstream, the resulting write to the parent object is not admitted again (`WriteScope.isAdmitted`).
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Parts } from '../parts.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'

export interface Sent {
  readonly object: KubeObject
  /** Undefined for a create. */
  readonly oldObject?: KubeObject | undefined
  readonly dryRun: boolean
}

/** Returns the mutated object. @throws ApiError if a plugin rejects it */
export async function admitted(
  parts: Pick<Parts, 'registry'>,
  request: Pick<ResourceExchange, 'kind' | 'info' | 'user' | 'warnings' | 'annotations'>,
  { object, oldObject, dryRun }: Sent,
): Promise<KubeObject> {
  const { kind, info, user, warnings, annotations } = request
  const attributes = {
    operation: oldObject === undefined ? 'CREATE' : 'UPDATE',
    kind,
    subresource: info.subresource,
    namespace: info.namespace,
    name: info.name,
    user,
    dryRun,
    object,
    oldObject,
    warnings,
    annotations,
  } as const
  const { admission } = parts.registry
  const changed = (await admission.mutate(attributes)) ?? object
  await admission.validate({ ...attributes, object: changed })
  return changed
}
