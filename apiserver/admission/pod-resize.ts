/**
 * PodResizeValidator and NodeDeclaredFeatureValidator refuse a resize that the pod's node could never apply.
 * Source: k8s.io/kubernetes plugin/pkg/admission/{podresize,nodedeclaredfeatures}.
 */
import { undeclaredFeatures } from '../../lib/api/core/declared-features.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { parseResourceAmounts, podRequests } from '../../lib/api/core/pod-resources.ts'
import type { Features } from '../../lib/api/features.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { toMilli, toWhole } from '../../lib/api/meta/quantity.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import type { Node, Pod } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { lookUpObject, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, type Attributes, isCore } from './plugin.ts'

type Parts = Lookup & { readonly features: Features }

export function podResizeValidator(parts: Parts): AdmissionPlugin {
  const { minor, isLenient } = parts.features
  return {
    name: 'PodResizeValidator',
    async validate(attributes) {
      const resize = minor >= 36 ? await resizeIn(parts, attributes) : undefined
      const problem = resize && capacityProblem(resize.pod, resize.node)
      if (problem === undefined) return
      if (!isLenient) throw forbidden(attributes.kind, attributes.name, problem)
      attributes.warnings?.push(`spec: accepted, but Kubernetes 1.${minor} refuses it: ${problem}`)
    },
  }
}

export function nodeDeclaredFeatureValidator(parts: Parts): AdmissionPlugin {
  return {
    name: 'NodeDeclaredFeatureValidator',
    async validate(attributes) {
      const resize = parts.features.gates.NodeDeclaredFeatures ? await resizeIn(parts, attributes) : undefined
      const missing = resize?.pod.spec
        ? undeclaredFeatures(resize.node, resize.pod.spec, resize.previous.spec)
        : []
      if (missing.length === 0) return
      const text = `pod update requires features ${missing.join(', ')} which are not available on node "${resize?.node.metadata.name}"`
      throw forbidden(attributes.kind, attributes.name, text)
    },
  }
}

async function resizeIn(
  lookup: Lookup,
  attributes: Attributes,
): Promise<{ pod: Pod; previous: Pod; node: Node } | undefined> {
  const { subresource, object, oldObject } = attributes
  if (!isCore(attributes, 'pods') || subresource !== 'resize' || !object || !oldObject) return undefined
  const pod = asKind('Pod', object)
  const previous = asKind('Pod', oldObject)
  if (!pod.spec?.nodeName || deepEqual(pod.spec, previous.spec)) return undefined
  const node = await lookUpObject(lookup, nodes, '', pod.spec.nodeName)
  return node && { pod, previous, node }
}

function capacityProblem(pod: Pod, node: Node): string | undefined {
  const requests = podRequests(pod)
  const allocatable = parseResourceAmounts(node.status?.allocatable)
  const shortages = (
    [
      ['cpu', toMilli],
      ['memory', toWhole],
    ] as const
  )
    .map(([name, amountOf]) => {
      const request = requests.get(name)
      const limit = allocatable.get(name)
      return request && limit && request.nano > limit.nano
        ? `${name}, requested: ${amountOf(request)}, allocatable: ${amountOf(limit)}`
        : undefined
    })
    .filter(isDefined)
  return shortages.length === 0
    ? undefined
    : `node didn't have enough allocatable resources: ${shortages.join('; ')}`
}
