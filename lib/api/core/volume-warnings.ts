/** Warnings for deprecated or misconfigured volumes. Source: kubernetes pkg/api/pod/warnings.go. */
import { isDefined } from '../../platform/narrowing.ts'
import type { PersistentVolumeSpec, Volume } from '../types.ts'
import { fractionWarnings } from './resource-validation.ts'

const deprecatedSources: Readonly<Record<string, string>> = {
  photonPersistentDisk: 'deprecated in v1.11, non-functional in v1.16+',
  gitRepo: 'deprecated in v1.11, and disabled by default in v1.33+',
  scaleIO: 'deprecated in v1.16, non-functional in v1.22+',
  flocker: 'deprecated in v1.22, non-functional in v1.25+',
  storageos: 'deprecated in v1.22, non-functional in v1.25+',
  quobyte: 'deprecated in v1.22, non-functional in v1.25+',
  glusterfs: 'deprecated in v1.25, non-functional in v1.26+',
  cephfs: 'deprecated in v1.28, non-functional in v1.31+',
  rbd: 'deprecated in v1.28, non-functional in v1.31+',
}

export function deprecatedSourceWarnings(
  sources: Volume | PersistentVolumeSpec,
  at: string,
): readonly string[] {
  return Object.keys(sources)
    .filter((type) => type in deprecatedSources)
    .map((type) => `${at}.${type}: ${deprecatedSources[type]}`)
}

export function volumeWarnings(volume: Volume, at: string): readonly string[] {
  const { name, configMap, secret, downwardAPI, projected, ephemeral } = volume
  const sources = projected?.sources ?? []
  const projectedFiles = sources.flatMap((source): readonly { readonly path: string }[] =>
    source.serviceAccountToken
      ? [source.serviceAccountToken]
      : ((source.secret ?? source.configMap ?? source.downwardAPI)?.items ?? []),
  )
  return [
    ...deprecatedSourceWarnings(volume, at),
    ...fractionWarnings(
      ephemeral?.volumeClaimTemplate?.spec.resources?.requests,
      `${at}.ephemeral.volumeClaimTemplate.spec.resources.requests`,
    ),
    ...overlaps(`volume "${name}" (ConfigMap "${configMap?.name}")`, configMap?.items),
    ...overlaps(`volume "${name}" (Secret "${secret?.secretName}")`, secret?.items),
    ...overlaps(`volume "${name}" (DownwardAPI)`, downwardAPI?.items),
    ...overlaps(`volume "${name}" (Projected)`, projectedFiles),
    ...(sources.some((source) => Object.keys(source).length === 0)
      ? [`volume "${name}" (Projected) has no sources provided`]
      : []),
  ]
}

/** Finds duplicate and nested paths, which are adjacent after sorting. */
function overlaps(subject: string, files: readonly { readonly path: string }[] = []): readonly string[] {
  const paths = files.map(({ path }) => `${path}/`).sort()
  return paths
    .map((path, index) => {
      const next = paths[index + 1]
      return next?.startsWith(path)
        ? `${subject}: overlapping paths: "${path.slice(0, -1)}" with "${next.slice(0, -1)}"`
        : undefined
    })
    .filter(isDefined)
}
