/** What the model API serves at `/apis`. */
import { commonKinds } from '../../api/catalog.ts'
import type { Kind } from '../../api/kind.ts'

/** An APIGroupDiscoveryList without the common kinds, which clients know. Each kind is in its own group. */
export function discoveryOf(kinds: readonly Kind[]): unknown {
  const custom = kinds.filter((kind) => !commonKinds.includes(kind))
  return {
    items: custom.map(({ group, version, kind, resource, namespaced, verbs }) => {
      const scope = namespaced ? 'Namespaced' : 'Cluster'
      const resources = [{ resource, responseKind: { group, version, kind }, scope, verbs }]
      return { metadata: { name: group }, versions: [{ version, resources }] }
    }),
  }
}
