/**
 * When a Service's type or traffic policy changes, clears the fields that no longer apply, unless the update
 * also changed them. This makes `kubectl patch svc x -p '{"spec":{"type":"ClusterIP"}}'` work.
 * Source: k8s.io/kubernetes pkg/registry/core/service/strategy.go, dropTypeDependentFields.
 */
import { needsHealthPort } from '../../lib/api/core/service-validation.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { ServiceSpec } from '../../lib/api/types.ts'

const needsAddress = (spec: ServiceSpec) => spec.type !== 'ExternalName'
const needsNodePorts = (spec: ServiceSpec) => spec.type === 'NodePort' || spec.type === 'LoadBalancer'
const needsTrafficPolicy = (spec: ServiceSpec) =>
  spec.type === 'NodePort' ||
  spec.type === 'LoadBalancer' ||
  (spec.type === 'ClusterIP' && (spec.externalIPs ?? []).length > 0)
const isBalanced = (spec: ServiceSpec) => spec.type === 'LoadBalancer'

interface Rule {
  readonly applies: (spec: ServiceSpec) => boolean
  readonly fields: readonly (keyof ServiceSpec)[]
}

const rules: readonly Rule[] = [
  { applies: needsAddress, fields: ['clusterIP', 'clusterIPs', 'ipFamilies', 'ipFamilyPolicy'] },
  { applies: needsTrafficPolicy, fields: ['externalTrafficPolicy'] },
  { applies: needsHealthPort, fields: ['healthCheckNodePort'] },
  { applies: isBalanced, fields: ['allocateLoadBalancerNodePorts', 'loadBalancerClass'] },
]

export function dropTypeDependentFields(next: KubeObject, previous: KubeObject): KubeObject {
  const after = asKind('Service', next).spec
  const before = asKind('Service', previous).spec
  if (!after || !before) return next
  const spec: Partial<Record<keyof ServiceSpec, unknown>> = { ...after }
  for (const rule of rules) {
    if (!rule.applies(before) || rule.applies(after)) continue
    for (const field of rule.fields) if (deepEqual(after[field], before[field])) delete spec[field]
  }
  if (needsNodePorts(before) && !needsNodePorts(after) && !addsNodePorts(after, before))
    spec.ports = after.ports?.map(({ nodePort: _nodePort, ...port }) => port)
  return { ...next, spec }
}

function addsNodePorts(after: ServiceSpec, before: ServiceSpec): boolean {
  const known = new Set(before.ports?.map(({ nodePort }) => nodePort))
  return (after.ports ?? []).some(({ nodePort }) => nodePort && !known.has(nodePort))
}
