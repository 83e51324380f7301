/** Features of Kubernetes and their tests, for the compatibility page. */

export interface Feature {
  readonly name: string
  /** A test file and part of a test name in it. A feature without a test is listed as absent. */
  readonly test?: readonly [file: string, claim: string]
  readonly missing?: string
}

/** kube-apiserver's default plugins in its order, with NodeRestriction, and then its optional ones. */
export const admissionFeatures: readonly Feature[] = [
  { name: 'NamespaceLifecycle', test: ['apiserver/server.test.ts', 'a terminating namespace'] },
  { name: 'LimitRanger', test: ['apiserver/admission/limit-ranger.test.ts', 'pod constraints apply'] },
  { name: 'ServiceAccount', test: ['apiserver/server.test.ts', 'a pod gets its account'] },
  { name: 'NodeRestriction', test: ['apiserver/admission/node-restriction.test.ts', 'its own Node'] },
  { name: 'TaintNodesByCondition', test: ['apiserver/admission/admission.test.ts', 'a new node'] },
  { name: 'PodSecurity', test: ['test/upstream/requests.yaml', 'pod-security-levels:'] },
  { name: 'Priority', test: ['test/upstream/requests.yaml', 'a default priority:'] },
  { name: 'DefaultTolerationSeconds', test: ['apiserver/admission/admission.test.ts', 'pods tolerate'] },
  { name: 'DefaultStorageClass', test: ['test/upstream/requests.yaml', 'goes into a claim:'] },
  { name: 'StorageObjectInUseProtection', test: ['test/upstream/requests.yaml', '  a claim:'] },
  { name: 'PersistentVolumeClaimResize', test: ['test/upstream/requests.yaml', 'cannot grow:'] },
  { name: 'RuntimeClass', test: ['test/upstream/requests.yaml', 'a runtime class:'] },
  { name: 'CertificateApproval', test: ['apiserver/subresources/approval.test.ts', 'approving and signing'] },
  { name: 'CertificateSigning', test: ['apiserver/subresources/approval.test.ts', 'approving and signing'] },
  { name: 'ClusterTrustBundleAttest' },
  {
    name: 'CertificateSubjectRestriction',
    test: ['apiserver/subresources/approval.test.ts', 'the system:masters group'],
  },
  { name: 'DefaultIngressClass', test: ['test/upstream/requests.yaml', 'goes into an ingress:'] },
  {
    name: 'MutatingAdmissionWebhook',
    test: ['apiserver/admission/webhooks/webhooks.test.ts', 'mutating webhooks run in order'],
    missing: 'a change to the options of exec, attach or a proxy is ignored',
  },
  { name: 'PodTopologyLabels', test: ['cluster/library/pod-features.test.ts', "its node's zone"] },
  {
    name: 'NodeDeclaredFeatureValidator',
    test: ['cluster/library/pod-features.test.ts', 'a resize is refused'],
  },
  { name: 'PodResizeValidator', test: ['cluster/library/pod-features.test.ts', 'a resize is refused'] },
  {
    name: 'MutatingAdmissionPolicy',
    test: ['apiserver/admission/policies/mutating-policies.test.ts', 'mutations'],
  },
  { name: 'ValidatingAdmissionPolicy', test: ['apiserver/admission/policies/policies.test.ts', 'is denied'] },
  {
    name: 'ValidatingAdmissionWebhook',
    test: ['apiserver/admission/webhooks/webhooks.test.ts', 'denials of writes'],
  },
  { name: 'ResourceQuota', test: ['test/upstream/requests.yaml', 'scoped-quota:'] },
  { name: 'AlwaysPullImages', test: ['apiserver/admission/admission.test.ts', 'AlwaysPullImages'] },
  {
    name: 'DenyServiceExternalIPs',
    test: ['apiserver/admission/admission.test.ts', 'DenyServiceExternalIPs'],
  },
  {
    name: 'OwnerReferencesPermissionEnforcement',
    test: ['test/upstream/owner-permissions.test.ts', 'the same permissions'],
  },
  { name: 'AlwaysAdmit' },
  { name: 'AlwaysDeny' },
  { name: 'EventRateLimit' },
  { name: 'ExtendedResourceToleration' },
  { name: 'ImagePolicyWebhook' },
  { name: 'LimitPodHardAntiAffinityTopology' },
  { name: 'NamespaceAutoProvision' },
  { name: 'NamespaceExists' },
  { name: 'PodNodeSelector' },
  { name: 'PodTolerationRestriction' },
]

export const access: readonly Feature[] = [
  { name: 'client certificates', test: ['apiserver/server.test.ts', 'invalid credentials get 401'] },
  {
    name: 'ServiceAccount tokens',
    test: ['apiserver/authn/service-account-tokens.test.ts', 'authenticates as its ServiceAccount'],
  },
  { name: 'bootstrap tokens', test: ['apiserver/authn/authentication.test.ts', 'a bootstrap token'] },
  { name: 'a token file', test: ['apiserver/authn/authentication.test.ts', 'a static token file'] },
  { name: 'OpenID Connect', test: ['apiserver/authn/oidc-tokens.test.ts', 'OpenID provider'] },
  { name: 'front proxy', test: ['apiserver/authn/authentication.test.ts', 'front proxy headers'] },
  {
    name: 'authentication and authorization by webhook',
    test: ['apiserver/authn/webhooks.test.ts', 'delegates authentication'],
  },
  { name: 'Node authorizer', test: ['apiserver/authz/node.test.ts', 'requests that a kubelet'] },
  { name: 'RBAC', test: ['apiserver/authz/authz.test.ts', 'rules match by verb'] },
  { name: 'ABAC', test: ['apiserver/authz/abac.test.ts', 'a policy allows matching'] },
  { name: 'audit to a file or webhook', test: ['apiserver/audit/audit.test.ts', 'events record the user'] },
  {
    name: 'encryption at rest: aesgcm, aescbc, secretbox, KMS v2',
    test: ['apiserver/encryption-at-rest.test.ts', 'KMS'],
    missing: 'KMS v1 is refused',
  },
]
