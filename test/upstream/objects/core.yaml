- name: metadata
  vary: [metadata]
  object:
    apiVersion: v1
    kind: ConfigMap
    metadata: {generateName: a-, labels: {a: b}, annotations: {a: b}, finalizers: [example.com/a], ownerReferences: [{apiVersion: v1, kind: Pod, name: a, uid: a, controller: true}]}
    data: {a: b}
  also:
    metadata.finalizers: [[orphan, foregroundDeletion]]
    metadata.ownerReferences.0.kind: [Event]
    metadata.ownerReferences.0.apiVersion: [a/b/c, a/]
- name: config-map
  object:
    apiVersion: v1
    kind: ConfigMap
    data: {other: b}
    binaryData: {b: YQ==}
    immutable: true
- name: secret
  object:
    apiVersion: v1
    kind: Secret
    type: Opaque
    data: {a: YQ==}
    stringData: {b: c}
    immutable: true
  also:
    type: [kubernetes.io/tls, kubernetes.io/basic-auth, kubernetes.io/ssh-auth, kubernetes.io/dockercfg, kubernetes.io/service-account-token]
- name: pull-secret
  vary: [stringData]
  object:
    apiVersion: v1
    kind: Secret
    type: kubernetes.io/dockerconfigjson
    stringData: {.dockerconfigjson: '{}'}
- name: account
  object:
    apiVersion: v1
    kind: ServiceAccount
    secrets: [{name: a, namespace: b}]
    imagePullSecrets: [{name: a}]
  also:
    metadata.annotations: [{kubernetes.io/enforce-mountable-secrets: 'true'}]
- name: a-namespace
  object:
    apiVersion: v1
    kind: Namespace
    spec: {finalizers: [example.com/a]}
    status: {phase: Active}
  also:
    status.phase: [Terminating]
    metadata.namespace: [a]
- name: node
  object:
    apiVersion: v1
    kind: Node
    spec: {podCIDR: 10.1.0.0/24, podCIDRs: [10.1.0.0/24, 'fd00::/64'], providerID: a, unschedulable: true, taints: [{key: a, value: b, effect: NoSchedule}]}
    status: {capacity: {cpu: 500m, pods: 1k}, allocatable: {cpu: 500m}, addresses: [{type: InternalIP, address: 127.0.0.1}]}
  also:
    spec.externalID: [a]
- name: limits
  updates: false
  object:
    apiVersion: v1
    kind: LimitRange
    spec:
      limits:
      - {type: Container, max: {cpu: 900m}, min: {cpu: 100m}, default: {cpu: 500m}, defaultRequest: {cpu: 200m}, maxLimitRequestRatio: {cpu: 2500m}}
      - {type: Pod, max: {memory: 1Gi}}
      - {type: PersistentVolumeClaim, min: {storage: 1Gi}}
  also:
    spec.limits.1.default: [{memory: 1Mi}]
- name: quota
  object:
    apiVersion: v1
    kind: ResourceQuota
    spec:
      hard: {pods: 1k, requests.cpu: 500m, limits.cpu: 900m}
      scopes: [NotTerminating]
      scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [a]}]}
    status: {hard: {pods: 1k}, used: {pods: 1k}}
  also:
    spec.scopes: [[Terminating, NotTerminating], [BestEffort]]
    spec.hard.services: ['1']
    spec.scopeSelector.matchExpressions.0.scopeName: [Terminating]
- name: event
  object:
    apiVersion: v1
    kind: Event
    involvedObject: {kind: Pod, name: a, namespace: event}
    reason: A
    message: a
    type: Normal
    count: 1
- name: timed-event
  object:
    apiVersion: v1
    kind: Event
    involvedObject: {kind: Pod, name: a, namespace: timed-event}
    eventTime: '2025-01-01T00:00:00.000000Z'
    reason: A
    action: A
    reportingComponent: a
    reportingInstance: a
- name: new-event
  object:
    apiVersion: events.k8s.io/v1
    kind: Event
    regarding: {kind: Pod, name: a, namespace: new-event}
    eventTime: '2025-01-01T00:00:00.000000Z'
    reason: A
    action: A
    note: a
    type: Normal
    reportingController: a
    reportingInstance: a
    series: {count: 2, lastObservedTime: '2025-01-01T00:00:00.000000Z'}
  also:
    deprecatedCount: [1]
    deprecatedSource: [{host: a}]
    deprecatedFirstTimestamp: ['2025-01-01T00:00:00Z']
- name: lease
  object:
    apiVersion: coordination.k8s.io/v1
    kind: Lease
    spec: {holderIdentity: a, leaseDurationSeconds: 1, leaseTransitions: 1, renewTime: '2025-01-01T00:00:00.000000Z'}
  also:
    spec.preferredHolder: [a]
- name: priority
  object:
    apiVersion: scheduling.k8s.io/v1
    kind: PriorityClass
    value: 1
    preemptionPolicy: Never
  also:
    value: [1000000001]
    metadata.name: [system-a]
- name: runtime
  object:
    apiVersion: node.k8s.io/v1
    kind: RuntimeClass
    handler: a
    overhead: {podFixed: {cpu: 1m}}
    scheduling: {nodeSelector: {a: b}, tolerations: [{key: a, operator: Exists}]}
