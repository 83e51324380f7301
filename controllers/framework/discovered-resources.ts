/** Finds the resources outside `commonKinds`. */
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { apiServices } from '../../lib/api/apiregistration/api-service.ts'
import { commonKinds } from '../../lib/api/catalog.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { isConditionTrue } from '../../lib/api/meta/conditions.ts'
import { isArray, isObject, valueAt } from '../../lib/api/meta/json.ts'
import type { APIService } from '../../lib/api/persisted.ts'
import { type ApiObject, keyOf, listAll } from '../../lib/client/index.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'

import type { ReadClient } from './read-client.ts'

export interface DiscoveredResource extends Resource {
  readonly verbs: readonly string[]
}

export interface Discovered {
  /** Each in the version that the server prefers. */
  readonly resources: readonly DiscoveredResource[]
  /** The `group/version` of every available API. */
  readonly versions: ReadonlySet<string>
  /** The `group/version` of each unavailable API, whose resources are unknown. */
  readonly unknown: readonly string[]
}

const accept = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json'

/** @throws ApiError, NetworkError */
async function discoverResources(client: ReadClient): Promise<Discovered> {
  return discoveredIn(await client.read('/apis', { accept }))
}

/** The metadata of the CRDs, and the APIServices. */
export type Registrations = readonly [readonly ApiObject[], readonly APIService[]]

/**
 * Discovers the resources for a caller that must not overlook any object. Discovery alone is not enough: it
 * omits a CRD that serves no version, and any API that this apiserver has not seen yet.
 * @param cached replaces the live lists of CRDs and APIServices
 * @throws ApiError, NetworkError
 */
export async function discoverStoredResources(
  client: ReadClient,
  cached?: () => Registrations,
): Promise<Discovered> {
  const discovered = await discoverResources(client)
  const [definitions, services] = cached?.() ?? [
    (await listAll(client.resource(customResourceDefinitions), { isMetadataOnly: true })).items,
    (await listAll(client.resource(apiServices))).items,
  ]
  const resources = [...discovered.resources]
  const apis = new Set(discovered.versions)
  const listed = new Set([...builtIn, ...resources.map(({ group, resource }) => `${resource}.${group}`)])
  for (const name of definitions.map(keyOf).filter((each) => !listed.has(each))) {
    // Use a list, because the manager's own role may list every kind, but may not get single objects.
    const { items } = await client
      .resource(customResourceDefinitions)
      .list({ fieldSelector: `metadata.name=${name}` })
    const [definition] = items
    if (!definition || !isConditionTrue(definition.status.conditions, 'Established')) continue
    const { group, names, scope, versions } = definition.spec
    const version = (versions.find(({ served }) => served) ?? versions[0])?.name ?? ''
    apis.add(`${group}/${version}`)
    const verbs = ['list', 'watch', 'delete', 'deletecollection']
    resources.push({
      group,
      version,
      resource: names.plural,
      kind: names.kind,
      namespaced: scope === 'Namespaced',
      verbs,
    })
  }
  const omitted = services
    .map(({ spec }) => (spec.service ? `${spec.group}/${spec.version}` : undefined))
    .filter(isDefined)
    .filter((api) => !discovered.versions.has(api))
  const unknown = [...new Set([...discovered.unknown, ...omitted])].filter((api) => !metricsApi.test(api))
  return { resources, versions: apis, unknown }
}

/** These APIs store no objects, and are the ones that are most often unavailable. */
const metricsApi = /^(custom\.|external\.)?metrics\.k8s\.io\//

/** Parses an APIGroupDiscoveryList. Pure. */
export function discoveredIn(document: unknown): Discovered {
  const resources = new Map<string, DiscoveredResource>()
  const unknown: string[] = []
  const versions = new Set<string>()
  for (const item of listAt(document, ['items'])) {
    const group = textAt(item, ['metadata', 'name'])
    for (const served of listAt(item, ['versions'])) {
      const version = textAt(served, ['version'])
      if (valueAt(served, ['freshness']) === 'Stale') unknown.push(`${group}/${version}`)
      else versions.add(`${group}/${version}`)
      for (const each of listAt(served, ['resources'])) {
        const resource = textAt(each, ['resource'])
        const name = `${resource}.${group}`
        if (resources.has(name) || builtIn.has(name)) continue
        resources.set(name, {
          group,
          version,
          resource,
          kind: textAt(each, ['responseKind', 'kind']),
          namespaced: valueAt(each, ['scope']) === 'Namespaced',
          verbs: listAt(each, ['verbs']).map(String),
        })
      }
    }
  }
  return { resources: [...resources.values()], versions, unknown }
}

const builtIn = new Set(commonKinds.map(({ group, resource }) => `${resource}.${group}`))

function listAt(value: unknown, path: readonly string[]): readonly unknown[] {
  const found = isObject(value) ? valueAt(value, path) : undefined
  return isArray(found) ? found : []
}

function textAt(value: unknown, path: readonly string[]): string {
  const found = isObject(value) ? valueAt(value, path) : undefined
  return typeof found === 'string' ? found : ''
}

export function isCollectable({ verbs }: { readonly verbs: readonly string[] }): boolean {
  return ['list', 'watch', 'delete'].every((verb) => verbs.includes(verb))
}
