/** The custom resource of the small operators. */
import type { ApiObject, Resource } from '../../../cli/exports/index.ts'

type Labels = Readonly<Record<string, string>>

export interface DatabaseObject extends ApiObject {
  readonly spec: {
    readonly replicas: number
    readonly image: string
    readonly storage?: string
    readonly config?: string
    readonly sharding?: boolean
    readonly uiPort?: number
    readonly maxUnavailable?: number
    readonly domainName?: string
    readonly service?: { readonly annotations?: Labels }
    readonly extraServices?: { readonly seed?: { readonly additionalLabels?: Labels } }
  }
  readonly status?: Readonly<Record<string, string | number>>
}

export const databases: Resource<DatabaseObject> = {
  group: 'example.com',
  version: 'v1',
  kind: 'Database',
  resource: 'databases',
  namespaced: true,
}

export function databaseOf(spec: Partial<DatabaseObject['spec']>, namespace = 'default'): DatabaseObject {
  return {
    apiVersion: 'example.com/v1',
    kind: 'Database',
    metadata: { name: 'db', namespace },
    spec: { replicas: 1, image: 'db:1', ...spec },
  }
}

const object = (properties: object) => ({ type: 'object', properties })
const text = { type: 'string' }
const count = { type: 'integer', minimum: 0 }
const labels = { type: 'object', additionalProperties: text }
const openAPIV3Schema = object({
  spec: object({
    replicas: count,
    image: text,
    storage: text,
    config: text,
    sharding: { type: 'boolean' },
    uiPort: count,
    maxUnavailable: count,
    domainName: text,
    service: object({ annotations: labels }),
    extraServices: object({ seed: object({ additionalLabels: labels }) }),
  }),
  status: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true },
})

export const databaseDefinition = {
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: 'databases.example.com' },
  spec: {
    group: 'example.com',
    scope: 'Namespaced',
    names: { kind: 'Database', plural: 'databases' },
    versions: [
      { name: 'v1', served: true, storage: true, subresources: { status: {} }, schema: { openAPIV3Schema } },
    ],
  },
}
