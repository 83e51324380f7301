/**
 * Builds the discovery entries for groups, versions and resources. As in upstream, the core group comes
 * first, followed by the others in priority order.
 */
import { groupPriority, versionPriority } from '../../lib/api/group-priorities.ts'
import { subresourcesOf } from '../../lib/api/meta/kind-definition.ts'
import type { Kind } from '../../lib/api/kind.ts'
import type { APIResource } from '../../lib/api/types.ts'
import type { RemoteDiscovery } from '../aggregation/aggregator.ts'

export interface ServedVersion {
  readonly version: string
  readonly kinds: readonly Kind[]
  /** The resources reported by an extension server. If set, `kinds` is empty. */
  readonly remote?: readonly APIResource[] | 'unavailable'
}

export interface ServedGroup {
  readonly group: string
  /** The preferred version comes first. */
  readonly versions: readonly ServedVersion[]
}

/** Every served group with its versions and kinds. */
export function servedGroups(served: readonly Kind[]): readonly ServedGroup[] {
  const groups = new Map<string, Map<string, Kind[]>>()
  for (const kind of served) {
    const versions = groups.get(kind.group) ?? new Map<string, Kind[]>()
    groups.set(kind.group, versions)
    const kinds = versions.get(kind.version) ?? []
    versions.set(kind.version, kinds)
    kinds.push(kind)
  }
  return [...groups]
    .sort(([a], [b]) => groupPriority(b) - groupPriority(a) || (a < b ? -1 : 1))
    .map(([group, versions]) => ({
      group,
      versions: [...versions]
        .sort(([a], [b]) => compareVersions(a, b))
        .map(([version, kinds]) => ({ version, kinds })),
    }))
}

/** Merges in the extension servers' group versions, ordered by APIService priority. */
export function withRemote(
  own: readonly ServedGroup[],
  remote: readonly RemoteDiscovery[],
): readonly ServedGroup[] {
  if (remote.length === 0) return own
  const delegated = remote.map(({ api, resources }) => ({
    ...api,
    served: { version: api.version, kinds: [], remote: resources?.resources ?? ('unavailable' as const) },
  }))
  const local = own.flatMap(({ group, versions }) =>
    versions
      .filter(({ version }) => !delegated.some((api) => api.group === group && api.version === version))
      .map((served) => ({
        group,
        served,
        groupPriority: groupPriority(group),
        versionPriority: versionPriority(group),
      })),
  )
  const apis = [...local, ...delegated].sort((a, b) => b.groupPriority - a.groupPriority)
  return [...new Set(apis.map(({ group }) => group))].map((group) => ({
    group,
    versions: apis
      .filter((api) => api.group === group)
      .sort(
        (a, b) =>
          b.versionPriority - a.versionPriority || compareVersions(a.served.version, b.served.version),
      )
      .map(({ served }) => served),
  }))
}

/** Sorts by Kubernetes version priority: `v2`, `v1`, `v1beta1`, `v1alpha1`. */
function compareVersions(a: string, b: string): number {
  return versionWeight(b) - versionWeight(a)
}

function versionWeight(version: string): number {
  const match = /^v(\d+)(?:(alpha|beta)(\d+))?$/.exec(version)
  if (!match) return -1
  const stability = match[2] === undefined ? 2 : match[2] === 'beta' ? 1 : 0
  return stability * 1_000_000 + Number(match[1]) * 1_000 + Number(match[3] ?? 0)
}

/** An APIResourceList's entries: every kind and its subresources. */
export function legacyResources(kinds: readonly Kind[], hashOf: (kind: Kind) => string): readonly unknown[] {
  return kinds.flatMap((kind) => [
    {
      name: kind.resource,
      singularName: kind.singular,
      namespaced: kind.namespaced,
      kind: kind.kind,
      verbs: sortedVerbs(kind.verbs),
      ...(kind.shortNames.length === 0 ? {} : { shortNames: kind.shortNames }),
      ...(kind.categories.length === 0 ? {} : { categories: kind.categories }),
      ...(kind.verbs.includes('get') ? { storageVersionHash: hashOf(kind) } : {}),
    },
    ...subresourcesOf(kind).map((subresource) => ({
      name: `${kind.resource}/${subresource.name}`,
      singularName: '',
      namespaced: kind.namespaced,
      ...(isForeign(kind, subresource) ? { group: subresource.group, version: subresource.version } : {}),
      kind: subresource.kind,
      verbs: sortedVerbs(subresource.verbs),
    })),
  ])
}

/** An APIVersionDiscovery's resources. */
export function aggregatedResources(kinds: readonly Kind[]): readonly unknown[] {
  return kinds.map((kind) => ({
    resource: kind.resource,
    responseKind: { group: kind.group, version: kind.version, kind: kind.kind },
    scope: kind.namespaced ? 'Namespaced' : 'Cluster',
    singularResource: kind.singular,
    verbs: sortedVerbs(kind.verbs),
    ...(kind.shortNames.length === 0 ? {} : { shortNames: kind.shortNames }),
    ...(kind.categories.length === 0 ? {} : { categories: kind.categories }),
    ...subresourceEntries(kind),
  }))
}

/** Converts an extension server's APIResourceList to the aggregated format, nesting the subresources. */
export function aggregatedRemote(
  api: { group: string; version: string },
  all: readonly APIResource[],
): readonly unknown[] {
  const entry = (resource: APIResource) => ({
    responseKind: {
      group: resource.group ?? api.group,
      version: resource.version ?? api.version,
      kind: resource.kind,
    },
    verbs: sortedVerbs(resource.verbs),
  })
  return all
    .filter(({ name }) => !name.includes('/'))
    .map((resource) => {
      const below = all.filter(({ name }) => name.startsWith(`${resource.name}/`))
      return {
        resource: resource.name,
        ...entry(resource),
        scope: resource.namespaced ? 'Namespaced' : 'Cluster',
        singularResource: resource.singularName,
        ...(resource.shortNames ? { shortNames: resource.shortNames } : {}),
        ...(resource.categories ? { categories: resource.categories } : {}),
        ...(below.length === 0
          ? {}
          : {
              subresources: below.map((one) => ({
                subresource: one.name.slice(resource.name.length + 1),
                ...entry(one),
              })),
            }),
      }
    })
}

function subresourceEntries(kind: Kind): Readonly<Record<string, unknown>> {
  const all = subresourcesOf(kind)
  if (all.length === 0) return {}
  return {
    subresources: all.map((subresource) => ({
      subresource: subresource.name,
      responseKind: {
        group: subresource.group,
        version: subresource.version,
        kind: subresource.kind,
      },
      verbs: sortedVerbs(subresource.verbs),
    })),
  }
}

function isForeign(kind: Kind, other: { readonly group: string; readonly version: string }): boolean {
  return other.group !== kind.group || other.version !== kind.version
}

function sortedVerbs(verbs: readonly string[]): readonly string[] {
  return [...verbs].sort()
}
