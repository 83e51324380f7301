- name: role
  object:
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    rules: [{apiGroups: [a], resources: [a], resourceNames: [a], verbs: [get]}]
  also:
    rules.0: [{nonResourceURLs: [/a], verbs: [get]}]
- name: cluster-role
  object:
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    rules: [{nonResourceURLs: [/a], verbs: [get]}]
    aggregationRule: {clusterRoleSelectors: [{matchLabels: {app: web}}]}
  also:
    rules.0.resources: [[a]]
- name: binding
  object:
    apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
    subjects: [{kind: ServiceAccount, name: a, namespace: a}, {kind: User, apiGroup: rbac.authorization.k8s.io, name: a}]
  also:
    roleRef.kind: [Role]
    subjects.0.apiGroup: [a]
- name: cluster-binding
  object:
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
    subjects: [{kind: ServiceAccount, name: a, namespace: a}, {kind: User, apiGroup: rbac.authorization.k8s.io, name: a}]
  also:
    roleRef.kind: [Role]
    subjects.0.apiGroup: [a]
- name: signing-request
  object:
    apiVersion: certificates.k8s.io/v1
    kind: CertificateSigningRequest
    spec:
      request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlHTk1FRUNBUUF3RGpFTU1Bb0dBMVVFQXd3RGFtOWxNQ293QlFZREsyVndBeUVBeGxyWjJ2NWlGSjlkMk9PdwpVYjZoVHFBV1BocWFJU0krTk9VQW92K1lBc2FnQURBRkJnTXJaWEFEUVFBZ0ZkRXNrR2NEaVVmWVByY1BuZzh4ClBJOEtFbHM1SkFmYUlCVFpwUytWemk5aDZqRGJ6NTd4d2h6bDY3Z1dlYkNuK3JTTy9TL0xPOUhDSWdsOTlGUU8KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
      signerName: example.com/a
      expirationSeconds: 600
      usages: [client auth]
    status: {conditions: [{type: Failed, status: 'True'}]}
  also:
    spec.signerName: [kubernetes.io/legacy-unknown, a/b, example.com/A]
    status.certificate: [YQ==]
    status.conditions.0.type: [Approved]
- name: review
  vary: [spec]
  updates: false
  object:
    apiVersion: authorization.k8s.io/v1
    kind: SubjectAccessReview
    spec: {user: a, resourceAttributes: {verb: get, resource: pods, labelSelector: {requirements: [{key: a, operator: In, values: [b]}]}, fieldSelector: {rawSelector: a=b}}}
  also:
    spec.nonResourceAttributes: [{path: /a}]
    metadata.name: [a]
- name: local-review
  vary: [spec]
  updates: false
  object:
    apiVersion: authorization.k8s.io/v1
    kind: LocalSubjectAccessReview
    spec: {groups: [a], resourceAttributes: {namespace: local-review, verb: get}}
- name: self-review
  vary: [spec]
  updates: false
  object:
    apiVersion: authorization.k8s.io/v1
    kind: SelfSubjectAccessReview
    spec: {nonResourceAttributes: {path: /a, verb: get}}
- name: rules-review
  vary: [spec]
  updates: false
  object:
    apiVersion: authorization.k8s.io/v1
    kind: SelfSubjectRulesReview
    spec: {namespace: a}
- name: token-review
  vary: [spec]
  updates: false
  object:
    apiVersion: authentication.k8s.io/v1
    kind: TokenReview
    spec: {token: a}
- name: flow
  updates: false
  object:
    apiVersion: flowcontrol.apiserver.k8s.io/v1
    kind: FlowSchema
    spec:
      priorityLevelConfiguration: {name: global-default}
      matchingPrecedence: 500
      distinguisherMethod: {type: ByUser}
      rules:
      - subjects: [{kind: User, user: {name: a}}, {kind: Group, group: {name: a}}, {kind: ServiceAccount, serviceAccount: {name: a, namespace: a}}]
        resourceRules: [{verbs: [get], apiGroups: ['*'], resources: ['*'], namespaces: [a]}]
        nonResourceRules: [{verbs: ['*'], nonResourceURLs: [/a]}]
  also:
    spec.matchingPrecedence: [1]
- name: level
  object:
    apiVersion: flowcontrol.apiserver.k8s.io/v1
    kind: PriorityLevelConfiguration
    spec: {type: Limited, limited: {nominalConcurrencyShares: 1, lendablePercent: 1, borrowingLimitPercent: 1, limitResponse: {type: Queue, queuing: {queues: 8, handSize: 2, queueLengthLimit: 1}}}}
    status: {conditions: [{type: Fine, status: 'True'}]}
  also:
    spec.type: [Exempt]
    spec.limited.limitResponse.type: [Reject]
