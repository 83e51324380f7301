/** The permissions that Skedia's components need beyond those of their upstream counterparts. */
import type { PolicyRule } from '../../lib/api/types.ts'

function rule(verbs: string, group: string, resources: string): PolicyRule {
  return { verbs: verbs.split(' '), apiGroups: [group], resources: resources.split(' ') }
}

const read = 'get list watch'
const storage = 'storage.k8s.io'
const events = rule('create patch update', '', 'events')
/** For the controllers that do the work of the CSI sidecars, and call a driver through its node's kubelet. */
const callDrivers = [
  rule('create', '', 'nodes/storage'),
  rule('get', '', 'secrets'),
  rule(read, storage, 'csinodes storageclasses'),
  rule('get', storage, 'volumeattributesclasses'),
]

/** Added to the ClusterRole of this name, which is created if Kubernetes has none. */
export const ownRules: Readonly<Record<string, readonly PolicyRule[]>> = {
  'system:controller:attachdetach-controller': [
    ...callDrivers,
    rule('patch update', storage, 'volumeattachments volumeattachments/status'),
  ],
  'system:controller:bootstrap-signer': [events],
  'system:controller:deployment-controller': [rule('patch', 'apps', 'deployments deployments/status')],
  'system:controller:disruption-controller': [rule(read, '', 'pods')],
  'system:controller:expand-controller': callDrivers,
  // The garbage collector keeps its record of orphaned owners in a ConfigMap.
  'system:controller:generic-garbage-collector': [rule('create', '', 'configmaps')],
  'system:controller:persistent-volume-binder': [
    ...callDrivers,
    rule('get', '', 'nodes'),
    rule(
      'patch',
      '',
      'persistentvolumes persistentvolumes/status persistentvolumeclaims persistentvolumeclaims/status',
    ),
    rule(read, storage, 'csidrivers'),
    rule('create delete get list update watch', storage, 'csistoragecapacities'),
  ],
  'system:controller:pod-garbage-collector': [rule('update', '', 'pods/status')],
  // These remove their finalizer with a patch, which also succeeds on an object that keeps changing.
  'system:controller:pv-protection-controller': [rule('patch', '', 'persistentvolumes')],
  'system:controller:pvc-protection-controller': [rule('patch', '', 'persistentvolumeclaims')],
  'system:controller:volumeattributesclass-protection-controller': [
    rule('patch', storage, 'volumeattributesclasses'),
  ],
  'system:controller:resourcequota-controller': [rule('get', '', 'resourcequotas')],
  // Upstream, the apiserver writes IPAddresses.
  'system:controller:service-cidrs-controller': [rule('create delete', 'networking.k8s.io', 'ipaddresses')],
  // Skedia patches the Service to set its finalizer. Upstream writes it through the status subresource.
  'system:controller:service-controller': [rule('patch', '', 'services')],
  'system:controller:token-cleaner': [events],
  'system:network-policy-enforcer': [
    rule(read, '', 'namespaces pods'),
    rule(read, 'networking.k8s.io', 'networkpolicies'),
  ],
  // A kubelet starts a pod only when the policies that select it are enforced.
  'system:network-policy-reader': [rule(read, 'networking.k8s.io', 'networkpolicies')],
}

const account = (name: string) => ({ kind: 'ServiceAccount', name, namespace: 'kube-system' })

/** The subject of each ClusterRole that only Skedia has. */
export const ownSubjects = {
  'system:controller:bootstrap-signer': account('bootstrap-signer'),
  'system:controller:token-cleaner': account('token-cleaner'),
  'system:network-policy-enforcer': {
    kind: 'User',
    apiGroup: 'rbac.authorization.k8s.io',
    name: 'system:kube-proxy',
  },
  'system:network-policy-reader': {
    kind: 'Group',
    apiGroup: 'rbac.authorization.k8s.io',
    name: 'system:nodes',
  },
} as const
