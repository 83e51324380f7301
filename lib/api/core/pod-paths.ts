/** Where objects keep a pod spec, as patterns for `meta/field-pattern.ts`. */

export const podSpecPaths: ReadonlyMap<string, string> = new Map([
  ['Pod', 'spec'],
  ['PodTemplate', 'template.spec'],
  ['CronJob', 'spec.jobTemplate.spec.template.spec'],
  ...['DaemonSet', 'Deployment', 'Job', 'ReplicaSet', 'ReplicationController', 'StatefulSet'].map(
    (kind) => [kind, 'spec.template.spec'] as const,
  ),
])

export const anyContainer = 'containers|initContainers|ephemeralContainers.*'

/** The patterns of some fields, by kind. */
export type KindFields = readonly (readonly [kind: string, pattern: string])[]

/** Fields of the pod spec, in every kind that has one. */
export function inPodSpecs(...patterns: readonly string[]): KindFields {
  return [...podSpecPaths].flatMap(([kind, path]) =>
    patterns.map((pattern) => [kind, `${path}.${pattern}`] as const),
  )
}

export function inKind(kind: string, ...patterns: readonly string[]): KindFields {
  return patterns.map((pattern) => [kind, pattern])
}
