/**
 * The read-only `nodes` and `pods` resources of metrics.k8s.io/v1beta1. They are defined by a schema, like
 * custom resources, and are never stored.
 * Source: k8s.io/metrics pkg/apis/metrics/v1beta1.
 */
import { customKinds } from '../../lib/api/apiextensions/custom-kind.ts'
import type { Kind } from '../../lib/api/kind.ts'
import type { CustomResourceDefinition, JSONSchemaProps } from '../../lib/api/types.ts'

export const metricsGroup = 'metrics.k8s.io'
const version = 'v1beta1'

const quantities = {
  type: 'object',
  additionalProperties: { 'x-kubernetes-int-or-string': true },
} as const satisfies JSONSchemaProps
const common = { timestamp: { type: 'string', format: 'date-time' }, window: { type: 'string' } } as const

function definitionOf(names: { kind: string; plural: string }, properties: JSONSchemaProps['properties']) {
  const scope = names.kind === 'NodeMetrics' ? 'Cluster' : 'Namespaced'
  const schema = { type: 'object', properties: { ...common, ...properties } } as const
  const definition: CustomResourceDefinition = {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${names.plural}.${metricsGroup}` },
    spec: {
      group: metricsGroup,
      scope,
      names,
      versions: [{ name: version, served: true, storage: true, schema: { openAPIV3Schema: schema } }],
    },
  }
  return customKinds(definition, { isTerminating: false }).map((kind) => ({
    ...kind,
    verbs: ['get', 'list'] as const,
  }))
}

export const metricsKinds: readonly Kind[] = [
  ...definitionOf({ kind: 'NodeMetrics', plural: 'nodes' }, { usage: quantities }),
  ...definitionOf(
    { kind: 'PodMetrics', plural: 'pods' },
    {
      containers: {
        type: 'array',
        items: { type: 'object', properties: { name: { type: 'string' }, usage: quantities } },
      },
    },
  ),
]
