/** Test fixture: a small CRD with the features that operators commonly use. */
import { propertiesOf } from '../../lib/platform/narrowing.ts'

type Json = Readonly<Record<string, unknown>>

const specSchema: Json = {
  type: 'object',
  required: ['size'],
  properties: {
    size: { type: 'integer', minimum: 1, maximum: 10 },
    color: { type: 'string', enum: ['red', 'blue'], default: 'red' },
    ports: {
      type: 'array',
      'x-kubernetes-list-type': 'map',
      'x-kubernetes-list-map-keys': ['name'],
      items: {
        type: 'object',
        required: ['name'],
        properties: { name: { type: 'string' }, port: { type: 'integer' } },
      },
    },
  },
}

export interface DefinitionParts {
  /** The schema of `spec`. */
  readonly spec?: Json
  /** Replaces fields of the only version. */
  readonly version?: Json
  readonly versions?: readonly Json[]
  readonly names?: Readonly<Record<string, string | readonly string[]>>
  /** Overrides fields of the CRD's spec. */
  readonly more?: Json
}

/** Builds a widget version. `more` adds schema properties. */
export function widgetVersion(fields: Json, more: Json = {}, spec: Json = specSchema): Json {
  const own = { ...spec, properties: { ...propertiesOf(spec['properties']), ...more } }
  const status = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true }
  return {
    served: true,
    storage: true,
    schema: { openAPIV3Schema: { type: 'object', properties: { spec: own, status } } },
    subresources: { status: {} },
    ...fields,
  }
}

/** `widgets.example.test` with one version, v1. */
export function testDefinition(parts: DefinitionParts = {}) {
  const names = { plural: 'widgets', singular: 'widget', kind: 'Widget', shortNames: ['wd'], ...parts.names }
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${names.plural}.example.test` },
    spec: {
      group: 'example.test',
      scope: 'Namespaced',
      names,
      versions: parts.versions ?? [widgetVersion({ name: 'v1', ...parts.version }, {}, parts.spec)],
      ...parts.more,
    },
  }
}
