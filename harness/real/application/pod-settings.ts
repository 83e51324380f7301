/**
 * Finds the pods that started before their ConfigMaps or Secrets last changed. Kubernetes does not restart
 * such a pod, and most programs read their settings only once.
 */
import type { Cluster } from '../../../cluster/library/types.ts'
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { secrets } from '../../../lib/api/core/secret.ts'
import { deepEqual } from '../../../lib/api/meta/json.ts'
import type { Pod } from '../../../lib/api/types.ts'

/** By a name such as `ConfigMap db`, the data of each ConfigMap and Secret in a namespace. */
export type PodSettings = ReadonlyMap<string, Setting>

interface Setting {
  readonly data: unknown
  readonly writtenAtMs: number
}

export async function readPodSettings({ client }: Cluster, namespace: string): Promise<PodSettings> {
  const maps = (await client.resource(configMaps, namespace).list()).items
  const hidden = (await client.resource(secrets, namespace).list()).items
  return new Map<string, Setting>([
    ...maps.map(
      ({ metadata, data, binaryData }) =>
        [
          `ConfigMap ${metadata.name}`,
          { data: [data, binaryData], writtenAtMs: writtenAtMsOf(metadata) },
        ] as const,
    ),
    ...hidden.map(
      ({ metadata, data }) =>
        [`Secret ${metadata.name}`, { data, writtenAtMs: writtenAtMsOf(metadata) }] as const,
    ),
  ])
}

/**
 * The name of a setting that has changed since the pod's containers started. The API's times have whole
 * seconds, so `before` adds what the settings were at a moment when the pod was already there.
 */
export function changedSettingOf(
  pod: Pod,
  now: PodSettings,
  before: PodSettings | undefined,
): string | undefined {
  const starts = (pod.status?.containerStatuses ?? []).map(({ state }) => state?.running?.startedAt)
  const startedAtMs = Math.min(...starts.filter((time) => time !== undefined).map(Date.parse))
  return settingsUsedBy(pod).find((name) => {
    const current = now.get(name)
    if (current === undefined) return false
    return (
      current.writtenAtMs > startedAtMs ||
      (before?.has(name) && !deepEqual(before.get(name)?.data, current.data))
    )
  })
}

/** The last time at which a manager of the object's data has written. */
function writtenAtMsOf({ managedFields = [] }: Pod['metadata']): number {
  const ofData = managedFields.filter(({ fieldsV1 }) =>
    /"f:(data|binaryData|stringData)"/.test(JSON.stringify(fieldsV1)),
  )
  return Math.max(...ofData.map(({ time }) => Date.parse(`${time}`) || 0))
}

function settingsUsedBy({ spec }: Pod): readonly string[] {
  const containers = [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])]
  const variables = containers.flatMap(({ env = [] }) => env).map(({ valueFrom }) => valueFrom)
  const environments = containers.flatMap(({ envFrom = [] }) => envFrom)
  const volumes = spec?.volumes ?? []
  const projections = volumes.flatMap(({ projected }) => projected?.sources ?? [])
  const maps = [
    ...variables.map((source) => source?.configMapKeyRef?.name),
    ...environments.map(({ configMapRef }) => configMapRef?.name),
    ...[...volumes, ...projections].map(({ configMap }) => configMap?.name),
  ]
  const hidden = [
    ...variables.map((source) => source?.secretKeyRef?.name),
    ...environments.map(({ secretRef }) => secretRef?.name),
    ...volumes.map(({ secret }) => secret?.secretName),
    ...projections.map(({ secret }) => secret?.name),
  ]
  return [
    // The cluster maintains its own CA in every namespace.
    ...maps.filter((name) => name && name !== 'kube-root-ca.crt').map((name) => `ConfigMap ${name}`),
    ...hidden.filter((name) => name).map((name) => `Secret ${name}`),
  ]
}
