/**
 * TaintNodesByCondition adds the not-ready taint to new nodes, which keeps pods off them until the node
 * lifecycle controller observes them as Ready.
 * Source: k8s.io/kubernetes plugin/pkg/admission/nodetaint.
 */
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { type AdmissionPlugin, isCore } from './plugin.ts'

const notReady = { key: 'node.kubernetes.io/not-ready', effect: 'NoSchedule' } as const

export function taintNodesByCondition(): AdmissionPlugin {
  return {
    name: 'TaintNodesByCondition',
    async mutate(attributes, object) {
      const isNew = attributes.operation === 'CREATE' && isCore(attributes, 'nodes')
      if (!isNew || attributes.subresource !== '') return object
      const node = asKind('Node', object)
      const taints = node.spec?.taints ?? []
      if (taints.some((taint) => taint.key === notReady.key && taint.effect === notReady.effect))
        return object
      return { ...node, spec: { ...node.spec, taints: [...taints, notReady] } }
    },
  }
}
