/** What the model API serves besides objects. */
import { customResourceDefinitions } from '../../api/apiextensions/custom-resource-definition.ts'
import { kindCatalog, commonKinds } from '../../api/catalog.ts'
import type { Kind } from '../../api/kind.ts'
import { trusted } from '../../api/meta/json.ts'
import { pageNotFound } from '../../api/meta/status.ts'
import type { ComponentClient } from '../index.ts'
import type { ObjectLog } from './object-log.ts'
import { widgets } from './widgets.ts'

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

/** Serves what is not a built-in kind: no custom resources, and the external metric `load-N` with value N. */
export const emptyClient: ComponentClient = {
  resource: () => trusted(new Proxy({}, { get: () => () => Promise.reject(pageNotFound()) })),
  read: async (path) => {
    if (path === '/apis') return discoveryOf(kindCatalog)
    const [, value] = /^\/apis\/external\.metrics\.k8s\.io\/.*\/load-(\d+)$/.exec(path) ?? []
    if (value === undefined) throw pageNotFound()
    return { items: [{ value }] }
  },
  raw: () => Promise.reject(pageNotFound()),
  close: () => {},
}

/**
 * Like `emptyClient`, but its discovery lists widgets once their CRD has been created. The model keeps the
 * objects of a deleted CRD, so it also keeps their kind.
 */
export function discoveryClientOf(objects: ObjectLog): ComponentClient {
  const hasWidgets = () => objects.changesOf(customResourceDefinitions).length > 0
  return {
    ...emptyClient,
    read: async (path) =>
      path === '/apis' && hasWidgets()
        ? discoveryOf([...kindCatalog, widgets])
        : await emptyClient.read(path),
  }
}
