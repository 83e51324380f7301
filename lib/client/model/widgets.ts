/** The one custom resource that workloads use and that the log records. */
import { customKind } from '../../api/apiextensions/custom-kind.ts'
import type { Kind } from '../../api/kind.ts'
import type { CustomResourceDefinition, CustomResourceDefinitionVersion } from '../../api/types.ts'

const counted = { type: 'object', properties: { replicas: { type: 'integer', minimum: 0 } } }

const version: CustomResourceDefinitionVersion = {
  name: 'v1',
  served: true,
  storage: true,
  subresources: { status: {} },
  schema: { openAPIV3Schema: { type: 'object', properties: { spec: counted, status: counted } } },
}

export const widgetDefinition: CustomResourceDefinition = {
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: 'widgets.example.com' },
  spec: {
    group: 'example.com',
    scope: 'Namespaced',
    names: { plural: 'widgets', kind: 'Widget' },
    versions: [version],
  },
}

export const widgets: Kind = customKind(widgetDefinition, version, { isTerminating: false })
