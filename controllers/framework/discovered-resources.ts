/** Lists the resources outside `commonKinds` with one aggregated discovery request. */
import { commonKinds } from '../../api/catalog.ts'
import type { Resource } from '../../api/kind.ts'
import { isArray, isObject, valueAt } from '../../api/meta/json.ts'
import type { ApiClient } from '../../client/index.ts'

export interface DiscoveredResource extends Resource {
  readonly verbs: readonly string[]
}

export interface Discovered {
  /** Each in the version that the server prefers. */
  readonly resources: readonly DiscoveredResource[]
  /** The `group/version` of every API. */
  readonly versions: ReadonlySet<string>
  /** The `group/version` of each unavailable API, whose resources are unknown. */
  readonly unknown: readonly string[]
}

const accept = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json'

/** @throws ApiError, NetworkError */
export async function discoverResources(client: ApiClient, signal: AbortSignal): Promise<Discovered> {
  return discoveredIn(await client.read('/apis', { accept, signal }))
}

/** Parses an APIGroupDiscoveryList. Pure. */
export function discoveredIn(document: unknown): Discovered {
  const resources = new Map<string, DiscoveredResource>()
  const unknown: string[] = []
  const versions = new Set<string>()
  for (const item of listAt(document, ['items'])) {
    const group = textAt(item, ['metadata', 'name'])
    for (const served of listAt(item, ['versions'])) {
      const version = textAt(served, ['version'])
      versions.add(`${group}/${version}`)
      if (valueAt(served, ['freshness']) === 'Stale') unknown.push(`${group}/${version}`)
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
