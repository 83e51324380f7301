/**
 * NamespaceLifecycle rejects creates in missing or terminating namespaces, and protects the system namespaces
 * from deletion.
 * Source: k8s.io/apiserver pkg/admission/plugin/namespace/lifecycle.
 */
import { namespaces } from '../../lib/api/core/namespace.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import { forbidden, namespaceTerminating, notFound } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { objectKey } from '../storage/keys.ts'
import { findObject, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, type Attributes, isCore } from './plugin.ts'

const undeletable = new Set(['default', 'kube-system', 'kube-public'])
/** Access reviews are exempt because they persist nothing. */
const accessReviews = new Set(['localsubjectaccessreviews'])

export function namespaceLifecycle(lookup: Lookup): AdmissionPlugin {
  return {
    name: 'NamespaceLifecycle',
    async mutate(attributes, object) {
      if (attributes.operation === 'CREATE') await requireActiveNamespace(lookup, attributes)
      return object
    },
    async validate(attributes) {
      if (attributes.operation !== 'DELETE' || !isCore(attributes, 'namespaces')) return
      if (undeletable.has(attributes.name))
        throw forbidden(attributes.kind, attributes.name, 'this namespace may not be deleted')
    },
  }
}

async function requireActiveNamespace(lookup: Lookup, attributes: Attributes): Promise<void> {
  const { kind, namespace } = attributes
  if (!kind.namespaced || accessReviews.has(kind.resource)) return
  const cached = await findObject(lookup, namespaces, '', namespace)
  if (!cached) throw notFound(namespaces, namespace)
  if (!isTerminating(cached)) return
  sometimes('admission: a create finds its namespace terminating')
  const stored = await lookup.storage.get(objectKey(namespaces, '', namespace))
  if (!stored) throw notFound(namespaces, namespace)
  if (isTerminating(stored.object())) throw namespaceTerminating(kind, attributes.name, namespace)
}

function isTerminating(namespace: KubeObject): boolean {
  return (
    namespace.metadata.deletionTimestamp !== undefined ||
    fieldOf(namespace['status'], 'phase') === 'Terminating'
  )
}
