/** The kinds that scenarios use, and the objects that their steps describe. */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { kindCatalog } from '../../../lib/api/catalog.ts'
import type { KubeObject, Resource } from '../../../lib/api/kind.ts'
import type { JsonObject } from '../../../lib/api/meta/json.ts'
import { apiVersionOf } from '../../../lib/api/meta/owner.ts'

export const clusterTestDirectory = 'test/upstream/cluster'

/** The second one lets a scenario write the values that autoscalers read as the external metric `queues`. */
export const scenarioCustomKinds: readonly Resource[] = [
  { group: 'example.com', version: 'v1', kind: 'Widget', resource: 'widgets', namespaced: true },
  {
    group: 'external.metrics.k8s.io',
    version: 'v1beta1',
    kind: 'ExternalMetricValue',
    resource: 'queues',
    namespaced: true,
  },
]

const samples: JsonObject = parse(
  readFileSync(`${clusterTestDirectory}/samples.yaml`, 'utf8').replaceAll('~', 'SCOPE'),
  { merge: true },
)

export const comparedKinds: readonly Resource[] = [...Object.keys(samples), 'Event'].map(resourceOf)

export function resourceOf(kind: string): Resource {
  const versions = [...kindCatalog, ...scenarioCustomKinds].filter((one) => one.kind === kind)
  const found = versions.find(({ group, version }) => group === '' || version === 'v2') ?? versions[0]
  if (!found) throw new Error(`a step names the unknown kind "${kind}"`)
  return found
}

export function scenarioSampleOf(resource: Resource, name: string, scope: string): KubeObject {
  const { kind } = resource
  if (!samples[kind]) throw new Error(`${clusterTestDirectory}/samples.yaml has no ${kind}`)
  const sample = JSON.parse(JSON.stringify(samples[kind]).replaceAll('NAME', name).replaceAll('SCOPE', scope))
  return {
    apiVersion: apiVersionOf(resource),
    kind,
    ...sample,
    metadata: { labels: resource.namespaced ? undefined : { scenario: scope }, ...sample.metadata, name },
  }
}

/** Parses the rest of a step, such as `spec.replicas: 2, container.image: unready`. */
export function parseFields(text: string): JsonObject {
  return parse(`{${text}}`)
}
