/** The system namespaces and priority classes. */
import type { KubeObject } from '../../api/kind.ts'
import { asObject } from '../storage/parse.ts'

const systemNamespaces: readonly string[] = ['default', 'kube-node-lease', 'kube-public', 'kube-system']

export function namespaceObjects(): readonly KubeObject[] {
  return systemNamespaces.map((name) => asObject({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } }))
}

export function priorityClassObjects(): readonly KubeObject[] {
  const classes = [
    {
      name: 'system-cluster-critical',
      value: 2_000_000_000,
      description:
        'Used for system critical pods that must run in the cluster, but can be moved to another node if necessary.',
    },
    {
      name: 'system-node-critical',
      value: 2_000_001_000,
      description: 'Used for system critical pods that must not be moved from their current node.',
    },
  ]
  return classes.map(({ name, value, description }) =>
    asObject({
      apiVersion: 'scheduling.k8s.io/v1',
      kind: 'PriorityClass',
      metadata: { name },
      value,
      description,
      preemptionPolicy: 'PreemptLowerPriority',
    }),
  )
}
