/** The invariant of every controller by its name, and those of the scheduler and the kubelet. */
import { cronJobInvariant, jobInvariant, ttlAfterFinishedInvariant } from './batch.ts'
import {
  accountTokenInvariant,
  aggregationInvariant,
  bootstrapSignerInvariant,
  certificateApprovalInvariant,
  certificateCleanerInvariant,
  certificateSigningInvariant,
  legacyTokenInvariant,
  policyStatusInvariant,
  tokenCleanerInvariant,
} from './credentials.ts'
import { daemonSetInvariant } from './daemon-sets.ts'
import { autoscalerInvariant, deploymentInvariant } from './deployments.ts'
import { deviceTaintInvariant, resourceClaimInvariant } from './devices.ts'
import type { ControllerInvariant } from './invariant.ts'
import { kubeletInvariant } from './kubelet.ts'
import {
  disruptionInvariant,
  garbageCollectorInvariant,
  namespaceInvariant,
  quotaInvariant,
  rootCaInvariant,
  serviceAccountInvariant,
} from './lifecycle.ts'
import {
  nodeIpamInvariant,
  nodeLifecycleInvariant,
  nodeTtlInvariant,
  podCollectorInvariant,
  schedulerInvariant,
  taintEvictionInvariant,
} from './nodes.ts'
import { replicaSetInvariant, replicationControllerInvariant } from './pod-owners.ts'
import {
  endpointSliceInvariant,
  endpointsInvariant,
  mirroringInvariant,
  serviceCidrInvariant,
} from './services.ts'
import { statefulSetInvariant } from './stateful-sets.ts'
import {
  attachDetachInvariant,
  attributesClassInvariant,
  binderInvariant,
  claimProtectionInvariant,
  ephemeralVolumeInvariant,
  expanderInvariant,
  volumeProtectionInvariant,
} from './volumes.ts'

export const invariants: Readonly<Record<string, ControllerInvariant>> = {
  kubelet: kubeletInvariant,
  scheduler: schedulerInvariant,
  'bootstrap-signer-controller': bootstrapSignerInvariant,
  'certificatesigningrequest-approving-controller': certificateApprovalInvariant,
  'certificatesigningrequest-cleaner-controller': certificateCleanerInvariant,
  'certificatesigningrequest-signing-controller': certificateSigningInvariant,
  'clusterrole-aggregation-controller': aggregationInvariant,
  'cronjob-controller': cronJobInvariant,
  'daemonset-controller': daemonSetInvariant,
  'deployment-controller': deploymentInvariant,
  'device-taint-eviction-controller': deviceTaintInvariant,
  'disruption-controller': disruptionInvariant,
  'endpoints-controller': endpointsInvariant,
  'endpointslice-controller': endpointSliceInvariant,
  'endpointslice-mirroring-controller': mirroringInvariant,
  'ephemeral-volume-controller': ephemeralVolumeInvariant,
  'garbage-collector-controller': garbageCollectorInvariant,
  'horizontal-pod-autoscaler-controller': autoscalerInvariant,
  'job-controller': jobInvariant,
  'legacy-serviceaccount-token-cleaner-controller': legacyTokenInvariant,
  'namespace-controller': namespaceInvariant,
  'node-ipam-controller': nodeIpamInvariant,
  'node-lifecycle-controller': nodeLifecycleInvariant,
  'persistentvolume-attach-detach-controller': attachDetachInvariant,
  'persistentvolume-binder-controller': binderInvariant,
  'persistentvolume-expander-controller': expanderInvariant,
  'persistentvolume-protection-controller': volumeProtectionInvariant,
  'persistentvolumeclaim-protection-controller': claimProtectionInvariant,
  'pod-garbage-collector-controller': podCollectorInvariant,
  'replicaset-controller': replicaSetInvariant,
  'replicationcontroller-controller': replicationControllerInvariant,
  'resourceclaim-controller': resourceClaimInvariant,
  'resourcequota-controller': quotaInvariant,
  'root-ca-certificate-publisher-controller': rootCaInvariant,
  'service-cidr-controller': serviceCidrInvariant,
  'serviceaccount-controller': serviceAccountInvariant,
  'serviceaccount-token-controller': accountTokenInvariant,
  'statefulset-controller': statefulSetInvariant,
  'taint-eviction-controller': taintEvictionInvariant,
  'token-cleaner-controller': tokenCleanerInvariant,
  'ttl-after-finished-controller': ttlAfterFinishedInvariant,
  'ttl-controller': nodeTtlInvariant,
  'validatingadmissionpolicy-status-controller': policyStatusInvariant,
  'volumeattributesclass-protection-controller': attributesClassInvariant,
}
