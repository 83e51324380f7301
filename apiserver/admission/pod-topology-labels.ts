/**
 * PodTopologyLabels copies a node's zone and region to the pods bound to it, so that they can read them
 * through the downward API (KEP-4742).
 */
import { nodes } from '../../lib/api/core/node.ts'
import { valueAt } from '../../lib/api/meta/json.ts'
import { lookUpObject, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, isCore } from './plugin.ts'

const copied = ['topology.kubernetes.io/region', 'topology.kubernetes.io/zone']

export function podTopologyLabels(lookup: Lookup): AdmissionPlugin {
  return {
    name: 'PodTopologyLabels',
    async mutate(attributes, object) {
      if (attributes.operation !== 'CREATE' || !isCore(attributes, 'pods')) return object
      const name = valueAt(object, object.kind === 'Binding' ? ['target', 'name'] : ['spec', 'nodeName'])
      const node =
        typeof name === 'string' && name !== '' ? await lookUpObject(lookup, nodes, '', name) : undefined
      const labels = Object.entries(node?.metadata.labels ?? {}).filter(([key]) => copied.includes(key))
      if (labels.length === 0) return object
      return {
        ...object,
        metadata: {
          ...object.metadata,
          labels: { ...object.metadata.labels, ...Object.fromEntries(labels) },
        },
      }
    },
  }
}
