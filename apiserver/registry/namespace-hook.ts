/**
 * Gives a new namespace the Active phase, the `kubernetes` finalizer and its name label.
 * Source: k8s.io/kubernetes pkg/registry/core/namespace/strategy.go.
 */
import { fieldOf } from '../../lib/api/meta/json.ts'
import { type ResourceHook, unprepared, type Validated } from './hooks.ts'

const finalizer = 'kubernetes'
const nameLabel = 'kubernetes.io/metadata.name'

export function namespaceHook(): ResourceHook {
  return {
    beforeCreate: async (_scope, object) => unprepared(newNamespace(object)),
    beforeUpdate: async (_scope, next) => unprepared(labelled(next)),
  }
}

function newNamespace(object: Validated): Validated {
  const given = fieldOf(object['spec'], 'finalizers')
  const finalizers = Array.isArray(given) ? given.filter((name) => name !== finalizer) : []
  return {
    ...labelled(object),
    spec: { finalizers: [...finalizers, finalizer] },
    status: { phase: 'Active' },
  }
}

function labelled(object: Validated): Validated {
  const { name, labels } = object.metadata
  if (labels?.[nameLabel] === name) return object
  return {
    ...object,
    metadata: { ...object.metadata, labels: { ...labels, [nameLabel]: name } },
  }
}
