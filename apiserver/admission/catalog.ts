/** The admission plugins, in upstream's order. */
import type { Features } from '../../lib/api/features.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Metrics } from '../../lib/platform/metrics.ts'
import type { Random } from '../../lib/platform/random.ts'
import type { RbacAuthorizer } from '../authz/rbac.ts'
import type { CacherSet } from '../cacher/cacher-set.ts'
import type { KindRegistry } from '../kind-registry.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'
import type { WebhookClient } from '../webhooks/webhook-client.ts'
import { type AdmissionOptions, isPluginEnabled } from './admission-options.ts'
import { alwaysPullImages } from './always-pull-images.ts'
import { certificateApproval } from './certificate-approval.ts'
import { certificateSigning } from './certificate-signing.ts'
import { certificateSubjectRestriction } from './certificate-subject-restriction.ts'
import { defaultIngressClass } from './default-ingress-class.ts'
import { defaultStorageClass } from './default-storage-class.ts'
import { defaultTolerationSeconds } from './default-toleration-seconds.ts'
import { denyPrivileged } from './deny-privileged.ts'
import { denyServiceExternalIPs } from './deny-service-external-ips.ts'
import { deviceAccess } from './device-access.ts'
import { limitRanger } from './limit-ranger.ts'
import { equivalentsIn } from './matching/equivalents.ts'
import { pluginTimer } from './measured-plugins.ts'
import { namespaceLifecycle } from './namespace-lifecycle.ts'
import { nodeRestriction } from './node-restriction.ts'
import { objectWarnings } from './object-warnings.ts'
import { type OwnerParts, ownerReferencesPermissionEnforcement } from './owner-references.ts'
import { parameterAccess } from './parameter-access.ts'
import { persistentVolumeClaimResize } from './persistent-volume-claim-resize.ts'
import { type Admission, admissionChain, type AdmissionPlugin } from './plugin.ts'
import { nodeDeclaredFeatureValidator, podResizeValidator } from './pod-resize.ts'
import { podSecurity } from './pod-security/pod-security.ts'
import { podTopologyLabels } from './pod-topology-labels.ts'
import { mutatingPolicies } from './policies/mutating-policies.ts'
import { validatingPolicies } from './policies/validating-policies.ts'
import { priority } from './priority.ts'
import { rbacEscalation } from './rbac-escalation.ts'
import { resourceQuota } from './resource-quota.ts'
import { runtimeClass } from './runtime-class.ts'
import { serviceAccount } from './service-account.ts'
import { storageObjectInUseProtection } from './storage-object-in-use-protection.ts'
import { taintNodesByCondition } from './taint-nodes-by-condition.ts'
import { mutatingWebhooks } from './webhooks/mutating.ts'
import { validatingWebhooks } from './webhooks/validating.ts'

/** The dependencies of the plugins. */
export interface AdmissionParts extends OwnerParts {
  readonly features: Features
  readonly storage: ObjectStorage
  readonly cachers: CacherSet
  readonly clock: Clock
  readonly rbac: RbacAuthorizer
  readonly random: Random
  readonly kinds: KindRegistry
  readonly webhooks: WebhookClient
  readonly log: Log
  readonly metrics: Metrics
  readonly options?: AdmissionOptions | undefined
}

/** Returns the enabled plugins in execution order. */
export function admissionPlugins(parts: AdmissionParts): readonly AdmissionPlugin[] {
  const webhookParts = { ...parts, client: parts.webhooks, equivalents: equivalentsIn(parts.kinds) }
  const { options = {} } = parts
  const plugins = [
    namespaceLifecycle(parts),
    limitRanger(parts),
    serviceAccount(parts),
    nodeRestriction(parts),
    taintNodesByCondition(),
    alwaysPullImages(),
    ...(options.allowsPrivileged === false ? [denyPrivileged()] : []),
    podSecurity(parts, options.podSecurity),
    priority(parts),
    defaultTolerationSeconds(options),
    defaultStorageClass(parts),
    storageObjectInUseProtection(),
    ownerReferencesPermissionEnforcement(parts),
    persistentVolumeClaimResize(parts),
    runtimeClass(parts),
    certificateApproval(parts),
    certificateSigning(parts),
    certificateSubjectRestriction(),
    defaultIngressClass(parts),
    denyServiceExternalIPs(),
    ...(parts.features.gates.PodTopologyLabelsAdmission ? [podTopologyLabels(parts)] : []),
    nodeDeclaredFeatureValidator(parts),
    podResizeValidator(parts),
    deviceAccess(parts),
    rbacEscalation(parts),
    parameterAccess(parts),
    ...(parts.features.gates.MutatingAdmissionPolicy ? [mutatingPolicies(webhookParts)] : []),
    mutatingWebhooks(webhookParts),
    validatingPolicies(webhookParts),
    validatingWebhooks(webhookParts),
    objectWarnings(parts.features),
    resourceQuota(parts),
  ]
  return plugins.filter(({ name }) => isPluginEnabled(name, options))
}

export function createAdmission(parts: AdmissionParts): Admission {
  return admissionChain(admissionPlugins(parts), pluginTimer(parts))
}
