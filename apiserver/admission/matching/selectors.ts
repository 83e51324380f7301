/**
 * Evaluates `namespaceSelector` and `objectSelector`.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/webhook/predicates/{namespace,object}/matcher.go.
 */
import { namespaces } from '../../../lib/api/core/namespace.ts'
import type { KubeObject } from '../../../lib/api/kind.ts'
import { anyKind } from '../../../lib/api/meta/kind-definition.ts'
import { labelSelectorFrom, matchesLabels } from '../../../lib/api/meta/selector.ts'
import type { LabelSelector } from '../../../lib/api/types.ts'
import { lookUpObject, type Lookup } from '../lookup.ts'
import type { Attributes } from '../plugin.ts'

const namespaceKind = anyKind(namespaces)

function isEmpty(selector: LabelSelector | undefined): boolean {
  return (
    Object.keys(selector?.matchLabels ?? {}).length === 0 && (selector?.matchExpressions ?? []).length === 0
  )
}

/** Whether the selector matches either the old or the new object. */
export function matchesObjects(
  selector: LabelSelector | undefined,
  { object, oldObject }: Pick<Attributes, 'object' | 'oldObject'>,
): boolean {
  if (isEmpty(selector)) return true
  const compiled = labelSelectorFrom(selector)
  return [object, oldObject].some(
    (each) => each?.metadata !== undefined && matchesLabels(compiled, each.metadata.labels ?? {}),
  )
}

/** Returns the object's Namespace, or the object itself if it is a Namespace. */
export async function requestNamespaceOf(
  lookup: Lookup,
  attributes: Attributes,
): Promise<KubeObject | undefined> {
  const { kind, namespace, name, operation, object, oldObject } = attributes
  if (kind.namespaced) return await lookUpObject(lookup, namespaceKind, '', namespace)
  if (kind.group !== '' || kind.resource !== 'namespaces') return undefined
  if (operation !== 'DELETE' && attributes.subresource === '' && object !== undefined) return object
  return oldObject ?? (await lookUpObject(lookup, namespaceKind, '', name))
}

/** Cluster-scoped objects other than Namespaces always match. */
export async function matchesNamespace(
  lookup: Lookup,
  selector: LabelSelector | undefined,
  attributes: Attributes,
): Promise<boolean> {
  if (isEmpty(selector)) return true
  const { kind } = attributes
  if (!kind.namespaced && (kind.group !== '' || kind.resource !== 'namespaces')) return true
  const namespace = await requestNamespaceOf(lookup, attributes)
  return matchesLabels(labelSelectorFrom(selector), namespace?.metadata.labels ?? {})
}
