- name: restart-rules
  since: '1.35'
  vary: [spec.containers.0.restartPolicy, spec.containers.0.restartPolicyRules, spec.initContainers, spec.hostnameOverride]
  object:
    apiVersion: v1
    kind: Pod
    spec:
      hostnameOverride: db.example
      volumes: [{name: v, emptyDir: {}}, {name: tools, image: {reference: 'tools:1'}}]
      initContainers:
      - {name: i, image: 'web:1', restartPolicy: OnFailure, env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: a.env, key: A}}}]}
      containers:
      - {name: c, image: 'web:1', restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}
  also:
    spec.containers.0.restartPolicyRules.0.action: [RestartAllContainers]
    spec.initContainers.0.env.0.valueFrom.fileKeyRef.volumeName: [tools]
- name: pod-budget
  since: '1.34'
  vary: [spec.resources, spec.containers.0.resources, spec.resourceClaims, status]
  object:
    apiVersion: v1
    kind: Pod
    spec:
      resources: {limits: {cpu: '2', memory: 1Gi}, requests: {cpu: '1'}}
      resourceClaims: [{name: gpu, resourceClaimTemplateName: gpu}]
      containers: [{name: c, image: 'web:1', resources: {limits: {memory: 512Mi}, requests: {cpu: 500m}, claims: [{name: gpu, request: a}]}}]
    status: {phase: Pending, qosClass: Burstable, nominatedNodeName: n1, observedGeneration: 1, resourceClaimStatuses: [{name: gpu, resourceClaimName: a}]}
  also:
    spec.resources.limits.memory: [1Mi]
    spec.resources.requests.cpu: [1m]
- name: attributes-class
  since: '1.34'
  object: {apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, driverName: csi.example.com, parameters: {iops: '500'}}
- name: device-class
  since: '1.34'
  object:
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
    spec:
      selectors: [{cel: {expression: 'device.driver == "gpu.example.com"'}}]
      config: [{opaque: {driver: gpu.example.com, parameters: {mode: fast}}}]
  also:
    spec.selectors.0.cel.expression:
    - device.attributes["gpu.example.com"].healthy
    - device.capacity["gpu.example.com"].memory.compareTo(quantity("1Gi")) >= 0
    - cel.bind(gpu, device.attributes["gpu.example.com"], gpu.version.isGreaterThan(semver("1.0.0")))
    - device.driver
    - device.other
- name: device-claim
  since: '1.34'
  object:
    apiVersion: resource.k8s.io/v1
    kind: ResourceClaim
    spec:
      devices:
        requests:
        - {name: a, exactly: {deviceClassName: gpu, allocationMode: ExactCount, count: 2, tolerations: [{key: a, operator: Equal, value: b, effect: NoSchedule}]}}
        - {name: b, firstAvailable: [{name: large, deviceClassName: gpu, allocationMode: All}]}
        constraints: [{requests: [a, b/large], matchAttribute: example.com/rack}]
        config: [{requests: [a], opaque: {driver: gpu.example.com, parameters: {mode: fast}}}]
    status:
      allocation: {devices: {results: [{request: a, driver: gpu.example.com, pool: n1, device: gpu-0}]}}
      reservedFor: [{resource: pods, name: web, uid: '1'}]
      devices: [{driver: gpu.example.com, pool: n1, device: gpu-0, networkData: {ips: [10.0.0.1/24]}}]
  also:
    spec.devices.requests.0.exactly: [{deviceClassName: gpu, adminAccess: true}]
- name: device-template
  since: '1.34'
  object:
    apiVersion: resource.k8s.io/v1
    kind: ResourceClaimTemplate
    spec: {metadata: {labels: {app: web}}, spec: {devices: {requests: [{name: a, exactly: {deviceClassName: gpu}}]}}}
- name: device-slice
  since: '1.34'
  object:
    apiVersion: resource.k8s.io/v1
    kind: ResourceSlice
    spec:
      driver: gpu.example.com
      nodeName: n1
      pool: {name: n1, generation: 1, resourceSliceCount: 1}
      devices:
      - name: gpu-0
        attributes: {model: {string: a}, index: {int: 1}, firmware: {version: 1.2.3}}
        capacity: {memory: {value: 80Gi, requestPolicy: {default: 2Gi, validRange: {min: 1Gi, max: 4Gi, step: 1Gi}}}}
        allowMultipleAllocations: true
        consumesCounters: [{counterSet: card, counters: {cores: {value: '1'}}}]
        taints: [{key: a, value: b, effect: NoSchedule, timeAdded: '2026-01-01T00:00:00Z'}]
        bindingConditions: [Attached]
        bindingFailureConditions: [Failed]
- name: stable-mutating-policy
  since: '1.36'
  vary: [spec.reinvocationPolicy]
  object:
    apiVersion: admissionregistration.k8s.io/v1
    kind: MutatingAdmissionPolicy
    spec:
      matchConstraints: {resourceRules: [{apiGroups: [a.test], apiVersions: [v1], operations: [CREATE], resources: [things]}]}
      mutations: [{patchType: JSONPatch, jsonPatch: {expression: '[JSONPatch{op: "remove", path: "/a"}]'}}]
      reinvocationPolicy: Never
- name: stable-mutating-binding
  since: '1.36'
  object: {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicyBinding, spec: {policyName: a}}
