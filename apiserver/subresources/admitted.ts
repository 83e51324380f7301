/**
 * Admission of what is sent to a subresource in a form of its own: an Eviction, a Binding, a TokenRequest, a
 * Scale. Plugins see that object, as upstream's do; the write that follows from it is then not asked about
 * again (`WriteScope.isAdmitted`).
 */
import type { KubeObject } from '../../api/kind.ts'
import type { Parts } from '../parts.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'

export interface Sent {
  readonly object: KubeObject
  /** What it replaces; undefined when it is posted. */
  readonly oldObject?: KubeObject | undefined
  readonly dryRun: boolean
}

/** The object as plugins leave it. @throws ApiError 403 and whatever else a plugin refuses with */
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
