/**
 * NamespaceLifecycle rejects creates in missing or terminating namespaces, and protects the system namespaces
 * from deletion. The namespace becomes a parent of the write, so that the check still holds at the commit.
 * Source: k8s.io/apiserver pkg/admission/plugin/namespace/lifecycle.
 */
import { namespaces } from '../../lib/api/core/namespace.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import { forbidden, namespaceTerminating, notFound } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { storageKeyOf } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import type { Lookup } from './lookup.ts'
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
  const terminating = (stored: StoredObject) =>
    isTerminating(stored.object()) ? namespaceTerminating(kind, attributes.name, namespace) : undefined
  const refusalBy = (stored?: StoredObject) =>
    stored ? terminating(stored) : notFound(namespaces, namespace)
  const key = storageKeyOf(namespaces, '', namespace)
  const cacher = lookup.cachers.for(namespaces)
  const cached = cacher.isReady ? cacher.get(key) : undefined
  const stored = cached && !isTerminating(cached.object()) ? cached : await lookup.storage.get(key)
  if (!stored) throw notFound(namespaces, namespace)
  const refusal = terminating(stored)
  sometimes('admission: a create finds its namespace terminating', refusal !== undefined)
  if (refusal) throw refusal
  attributes.parents?.add({ key, revision: stored.revision, isConfirmed: stored !== cached, refusalBy })
}

function isTerminating(namespace: KubeObject): boolean {
  return (
    namespace.metadata.deletionTimestamp !== undefined ||
    fieldOf(namespace['status'], 'phase') === 'Terminating'
  )
}
