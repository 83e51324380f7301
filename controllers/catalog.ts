/** Every controller, one line each, sorted by name. */
import { admissionPolicyStatusController } from './admission-policy-status.ts'
import { horizontalPodAutoscalerController } from './autoscaler/controller.ts'
import { tokenCleanerController } from './bootstrap-tokens/cleaner.ts'
import { bootstrapSignerController } from './bootstrap-tokens/signer.ts'
import { certificateApprovingController } from './certificates/approving.ts'
import { certificateCleanerController } from './certificates/cleaner.ts'
import { certificateSigningController } from './certificates/signing.ts'
import { clusterRoleAggregationController } from './cluster-role-aggregation.ts'
import { cronJobController } from './cronjob/controller.ts'
import { daemonSetController } from './daemonset/controller.ts'
import { deploymentController } from './deployment/controller.ts'
import { resourceClaimController } from './devices/claims.ts'
import { deviceTaintEvictionController } from './devices/taint-eviction.ts'
import { disruptionController } from './disruption/controller.ts'
import { endpointsController, endpointSliceController } from './endpoints/controller.ts'
import { endpointSliceMirroringController } from './endpoints/mirror.ts'
import type { ControllerDefinition } from './framework/controller.ts'
import { garbageCollectorController } from './garbage-collector/controller.ts'
import { jobController } from './job/controller.ts'
import { legacyTokenCleanerController } from './legacy-token-cleaner.ts'
import { namespaceController } from './namespace.ts'
import { nodeIpamController } from './node-ipam.ts'
import { nodeLifecycleController } from './node-lifecycle/controller.ts'
import { nodeTtlController } from './node-ttl.ts'
import { podGcController } from './pod-gc.ts'
import { replicaSetController } from './replicaset.ts'
import { replicationControllerController } from './replication-controller.ts'
import { resourceQuotaController } from './resource-quota/controller.ts'
import { rootCaPublisher } from './root-ca-publisher.ts'
import { serviceAccountTokenController } from './service-account-token.ts'
import { serviceAccountController } from './service-account.ts'
import { serviceCidrController } from './service-cidr/controller.ts'
import { statefulSetController } from './statefulset/controller.ts'
import { taintEvictionController } from './taint-eviction.ts'
import { ttlAfterFinishedController } from './ttl-after-finished.ts'
import { attachDetachController } from './volumes/attach-detach.ts'
import { persistentVolumeBinder } from './volumes/binder.ts'
import { ephemeralVolumeController } from './volumes/ephemeral.ts'
import { volumeExpander } from './volumes/expansion.ts'
import {
  attributesClassProtectionController,
  claimProtectionController,
  volumeProtectionController,
} from './volumes/protection.ts'

export const controllers: readonly ControllerDefinition[] = [
  bootstrapSignerController,
  certificateApprovingController,
  certificateCleanerController,
  certificateSigningController,
  clusterRoleAggregationController,
  cronJobController,
  daemonSetController,
  deploymentController,
  deviceTaintEvictionController,
  disruptionController,
  endpointsController,
  endpointSliceController,
  endpointSliceMirroringController,
  ephemeralVolumeController,
  garbageCollectorController,
  horizontalPodAutoscalerController,
  jobController,
  legacyTokenCleanerController,
  namespaceController,
  nodeIpamController,
  nodeLifecycleController,
  attachDetachController,
  persistentVolumeBinder,
  volumeExpander,
  volumeProtectionController,
  claimProtectionController,
  podGcController,
  replicaSetController,
  replicationControllerController,
  resourceClaimController,
  resourceQuotaController,
  rootCaPublisher,
  serviceCidrController,
  serviceAccountController,
  serviceAccountTokenController,
  statefulSetController,
  taintEvictionController,
  tokenCleanerController,
  ttlAfterFinishedController,
  nodeTtlController,
  admissionPolicyStatusController,
  attributesClassProtectionController,
]
