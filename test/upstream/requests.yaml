# Request scenarios, by name. See `requests.ts` for the format of a step.
applying:
  creates:
    send: apply /apis/apps/v1/~/deployments/web?fieldManager=author
    body: &deployment
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 2
        selector: {matchLabels: {a: b}}
        template: {metadata: {labels: {a: b}}, spec: &pod {containers: [{name: c, image: x}]}}
    show: &owners [spec.replicas, metadata.managedFields.*.manager, metadata.managedFields.*.fieldsV1]
  needs a manager: {send: apply /apis/apps/v1/~/deployments/web, body: *deployment}
  needs an apiVersion: {send: apply /api/v1/~/configmaps/a?fieldManager=m, body: {kind: ConfigMap, metadata: {name: a}}}
  needs a kind: {send: apply /api/v1/~/configmaps/a?fieldManager=m, body: {apiVersion: v1, metadata: {name: a}}}
  refuses an unknown field: {send: apply /apis/apps/v1/~/deployments/web?fieldManager=author, body: {<<: *deployment, odd: 1}}
  refuses an old resourceVersion:
    send: apply /apis/apps/v1/~/deployments/web?fieldManager=author
    body: {<<: *deployment, metadata: {name: web, resourceVersion: "1"}}
  does not create what has a uid:
    send: apply /apis/apps/v1/~/deployments/gone?fieldManager=author
    body: {<<: *deployment, metadata: {name: gone, uid: a}}
  alone takes force: {send: merge /apis/apps/v1/~/deployments/web?force=true, body: {}}
  a status owns no spec:
    send: apply /apis/apps/v1/~/deployments/web/status?fieldManager=operator
    body: {<<: *deployment, spec: {replicas: 9}, status: {replicas: 1}}
    show: *owners
  a scale conflicts:
    send: apply /apis/apps/v1/~/deployments/web/scale?fieldManager=scaler
    body: &scale {apiVersion: autoscaling/v1, kind: Scale, metadata: {name: web}, spec: {replicas: 5}}
    show: [message]
  a scale by force: {send: apply /apis/apps/v1/~/deployments/web/scale?fieldManager=scaler&force=true, body: *scale, show: [kind, spec]}
  the scaler owns the replicas: {send: GET /apis/apps/v1/~/deployments/web, show: *owners}
  the author conflicts: {send: apply /apis/apps/v1/~/deployments/web?fieldManager=author, body: *deployment, show: [message]}
  a scale of zero: {send: apply /apis/apps/v1/~/deployments/web/scale?fieldManager=scaler, body: {<<: *scale, spec: {replicas: 0}}}
  takes effect: {send: GET /apis/apps/v1/~/deployments/web, show: [spec.replicas]}
  a strict scale: {send: PUT /apis/apps/v1/~/deployments/web/scale?fieldValidation=Strict, body: {<<: *scale, odd: 1}}
  a scale warns: {send: merge /apis/apps/v1/~/deployments/web/scale, body: {odd: 1}}
  an object without managers: {send: POST /api/v1/~/configmaps, body: {metadata: {name: old}, data: {a: b}}}
  has them removed: {send: merge /api/v1/~/configmaps/old, body: {metadata: {managedFields: [{}]}}, show: *owners}
  and keeps its fields:
    send: apply /api/v1/~/configmaps/old?fieldManager=m
    body: {apiVersion: v1, kind: ConfigMap, metadata: {name: old}, data: {c: d}}
    show: *owners
  an updater: {send: merge /api/v1/~/configmaps/old?fieldManager=editor, body: {data: {c: e}}}
  conflicts too:
    send: apply /api/v1/~/configmaps/old?fieldManager=m
    body: {apiVersion: v1, kind: ConfigMap, metadata: {name: old}, data: {c: d}}
    show: [message, details.causes.*.message]

patching:
  a map: {send: POST /api/v1/~/configmaps, body: {metadata: {name: a}, data: {a: b}}}
  an unknown field: {send: strategic /api/v1/~/configmaps/a, body: {odd: 1}}
  an unknown field, strictly: {send: merge /api/v1/~/configmaps/a?fieldValidation=Strict, body: {odd: 1}}
  a wrong type: {send: merge /api/v1/~/configmaps/a, body: {data: {a: 1}}}
  another name: {send: merge /api/v1/~/configmaps/a, body: {metadata: {name: b}}}
  an old resourceVersion: {send: merge /api/v1/~/configmaps/a, body: {metadata: {resourceVersion: "1"}}}
  a failed test: {send: json /api/v1/~/configmaps/a, body: [{op: test, path: /data/a, value: c}]}
  what is missing: {send: merge /api/v1/~/configmaps/b, body: {}}
  no type of patch: {send: PATCH /api/v1/~/configmaps/a, body: {}}
  a manager that cannot be printed: {send: merge /api/v1/~/configmaps/a?fieldManager=%07, body: {}}
  an ingress:
    send: POST /apis/networking.k8s.io/v1/~/ingresses
    body: {metadata: {name: a}, spec: {defaultBackend: {service: {name: s, port: {number: 80}}}}}
  its status takes metadata:
    send: merge /apis/networking.k8s.io/v1/~/ingresses/a/status
    body: {metadata: {annotations: {a: b}, labels: {c: d}}}
    show: [metadata.annotations, metadata.labels]

pod-parts:
  a quota:
    send: POST /api/v1/~/resourcequotas
    body: {metadata: {name: q}, spec: {hard: {requests.cpu: "1"}, scopes: [NotBestEffort]}}
  is counted: {send: merge /api/v1/~/resourcequotas/q/status, body: {status: {hard: {requests.cpu: "1"}, used: {requests.cpu: "0"}}}}
  a pod:
    send: POST /api/v1/~/pods
    body: {metadata: {name: a}, spec: {containers: [{name: c, image: x, resources: {requests: {cpu: 100m}}}]}}
  is resized by apply:
    send: apply /api/v1/~/pods/a/resize?fieldManager=m&force=true
    body: {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c, resources: {requests: {cpu: 200m}}}]}}
    show: [spec.containers.0.resources, metadata.managedFields.*.manager]
  not beyond the quota:
    send: strategic /api/v1/~/pods/a/resize
    body: {spec: {containers: [{name: c, resources: {requests: {cpu: "2"}}}]}}
    show: [message]
  strictly: {send: merge /api/v1/~/pods/a/resize?fieldValidation=Strict, body: {odd: 1}}
  is debugged by apply:
    send: apply /api/v1/~/pods/a/ephemeralcontainers?fieldManager=m
    body: {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {ephemeralContainers: [{name: e, image: x}]}}
    show: [spec.ephemeralContainers]

scoped-quota:
  a quota: {send: POST /api/v1/~/resourcequotas, body: {metadata: {name: q}, spec: {hard: {pods: "1"}, scopes: [Terminating]}}}
  is counted: {send: merge /api/v1/~/resourcequotas/q/status, body: {status: {hard: {pods: "1"}, used: {pods: "0"}}}}
  a pod outside of it: {send: POST /api/v1/~/pods, body: {metadata: {name: a}, spec: *pod}}
  one within: {send: POST /api/v1/~/pods, body: {metadata: {name: b}, spec: {<<: *pod, activeDeadlineSeconds: 9}}}
  is charged: {send: GET /api/v1/~/resourcequotas/q, show: [status.used]}
  a second within: {send: POST /api/v1/~/pods, body: {metadata: {name: c}, spec: {<<: *pod, activeDeadlineSeconds: 9}}, show: [message]}
  one that enters: {send: merge /api/v1/~/pods/a, body: {spec: {activeDeadlineSeconds: 9}}, show: [message]}

deleting:
  a map: {send: POST /api/v1/~/configmaps, body: {metadata: {name: a}}}
  orphans by the query: {send: DELETE /api/v1/~/configmaps/a?dryRun=All&orphanDependents=true, show: &held [kind, metadata.finalizers]}
  orphans not: {send: DELETE /api/v1/~/configmaps/a?dryRun=All&orphanDependents=false, show: *held}
  in the foreground: {send: DELETE /api/v1/~/configmaps/a?dryRun=All&propagationPolicy=Foreground, show: *held}
  in two ways: {send: DELETE /api/v1/~/configmaps/a?orphanDependents=true&propagationPolicy=Orphan}
  another uid: {send: DELETE /api/v1/~/configmaps/a, body: {preconditions: {uid: b}}}
  another uid by the query: {send: DELETE /api/v1/~/configmaps/a?dryRun=All&uid=b}
  a finalizer: {send: merge /api/v1/~/configmaps/a, body: {metadata: {finalizers: [example.test/a]}}}
  holds it: {send: DELETE /api/v1/~/configmaps/a?orphanDependents=false, show: *held}
  a collection: {send: DELETE /api/v1/~/configmaps?labelSelector=a, show: [kind, items]}
  a job: {send: POST /apis/batch/v1/~/jobs, body: {metadata: {name: a}, spec: {template: {spec: {<<: *pod, restartPolicy: Never}}}}}
  orphans its pods: {send: DELETE /apis/batch/v1/~/jobs/a, show: *held}
  a replication controller:
    send: POST /api/v1/~/replicationcontrollers
    body: {metadata: {name: a}, spec: {template: {metadata: {labels: {a: b}}, spec: *pod}}}
  does so too: {send: DELETE /api/v1/~/replicationcontrollers/a, show: *held}
  the namespace: {send: DELETE /api/v1/~, show: [status.phase]}
  a second time: {send: DELETE /api/v1/~}
  a system namespace: {send: DELETE /api/v1/namespaces/kube-public?dryRun=All}

reading:
  a map: {send: POST /api/v1/~/configmaps, body: {metadata: {name: a, labels: {n: "1"}}}}
  another: {send: POST /api/v1/~/configmaps, body: {metadata: {name: b, labels: {n: "5"}}}}
  a page: {send: GET /api/v1/~/configmaps?limit=1, show: [items.*.metadata.name, metadata.remainingItemCount]}
  by a comparison: {send: GET /api/v1/~/configmaps?labelSelector=n%3E2, show: [items.*.metadata.name]}
  by an unknown field: {send: GET /api/v1/~/configmaps?fieldSelector=a%3Db, show: [message]}
  with a bad limit: {send: GET /api/v1/~/configmaps?limit=a}
  with a bad token: {send: GET /api/v1/~/configmaps?continue=a}
  with a match but no version: {send: GET /api/v1/~/configmaps?resourceVersionMatch=Exact}
  as metadata:
    send: GET /api/v1/~/configmaps
    headers: {accept: application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io}
    show: [kind, items.0.kind]
  as text: {send: GET /api/v1/~/configmaps, headers: {accept: text/plain}}
  an unknown subresource: {send: GET /api/v1/~/configmaps/a/status}
  as somebody else:
    send: POST /apis/authentication.k8s.io/v1/selfsubjectreviews
    body: {}
    headers: {impersonate-user: ann, impersonate-extra-a%2fb: c}
    show: [status.userInfo]
  with a key that is not escaped well:
    send: POST /apis/authentication.k8s.io/v1/selfsubjectreviews
    body: {}
    headers: {impersonate-user: ann, impersonate-extra-%zz: c}
  the issuer of tokens: {send: GET /.well-known/openid-configuration, show: [issuer, response_types_supported, subject_types_supported]}

pod-security-levels:
  restricted: {send: merge /api/v1/~, body: {metadata: {labels: {pod-security.kubernetes.io/enforce: restricted}}}}
  refuses a pod: &plain {send: POST /api/v1/~/pods?dryRun=All, body: {metadata: {name: a}, spec: *pod}, show: [message]}
  warns of a workload: {send: POST /apis/apps/v1/~/deployments?dryRun=All, body: *deployment}
  as of 1.21: {send: merge /api/v1/~, body: {metadata: {labels: {pod-security.kubernetes.io/enforce-version: v1.21}}}}
  asks for less: *plain
  has older rules: &odd
    <<: *plain
    body:
      metadata: {name: a}
      spec:
        securityContext:
          runAsUser: 0
          seLinuxOptions: {type: container_engine_t}
          sysctls:
          - {name: net.ipv4.ip_local_reserved_ports, value: "1"}
          - {name: net.ipv4.tcp_fin_timeout, value: "1"}
          - {name: net.ipv4.tcp_rmem, value: "1"}
        containers: [{name: c, image: x, securityContext: {capabilities: {add: [SYS_ADMIN]}}}]
  spares no Windows pod: &windows {<<: *plain, body: {metadata: {name: a}, spec: {<<: *pod, os: {name: windows}}}}
  as of 1.29: {send: merge /api/v1/~, body: {metadata: {labels: {pod-security.kubernetes.io/enforce-version: v1.29}}}}
  has newer rules: *odd
  spares a Windows pod: *windows
  as of 1.7: {send: merge /api/v1/~, body: {metadata: {labels: {pod-security.kubernetes.io/enforce-version: v1.7}}}}
  asks for least: *plain

admitting:
  a default priority: {send: POST /apis/scheduling.k8s.io/v1/priorityclasses, body: {metadata: {name: usual}, value: 7, globalDefault: true}}
  a runtime class:
    send: POST /apis/node.k8s.io/v1/runtimeclasses
    body: {metadata: {name: heavy}, handler: h, overhead: {podFixed: {cpu: 10m}}, scheduling: {nodeSelector: {a: b}}}
  go into a pod:
    send: POST /api/v1/~/pods
    body: {metadata: {name: a}, spec: {<<: *pod, runtimeClassName: heavy}}
    show: [spec.priority, spec.priorityClassName, spec.overhead, spec.nodeSelector, spec.tolerations]
  another overhead: {send: POST /api/v1/~/pods, body: {metadata: {name: b}, spec: {<<: *pod, runtimeClassName: heavy, overhead: {cpu: 1}}}}
  an invalid overhead without a class: {send: POST /api/v1/~/pods, body: {metadata: {name: b}, spec: {<<: *pod, overhead: {cpu: -1}}}}
  a pod that never restarts: {send: POST /api/v1/~/pods, body: {metadata: {name: once}, spec: {<<: *pod, restartPolicy: Never}}}
  its container exits:
    send: PUT /api/v1/~/pods/once/status
    body: {metadata: {name: once}, status: {containerStatuses: [{name: c, state: {terminated: {exitCode: 1}}}]}}
  and runs again:
    send: PUT /api/v1/~/pods/once/status
    body: {metadata: {name: once}, status: {containerStatuses: [{name: c, state: {running: {}}}]}}
  the priority goes: {send: DELETE /apis/scheduling.k8s.io/v1/priorityclasses/usual}
  a storage class: {send: POST /apis/storage.k8s.io/v1/storageclasses, body: {metadata: {name: fixed}, provisioner: example.test/a}}
  a claim:
    send: POST /api/v1/~/persistentvolumeclaims
    body: {metadata: {name: a}, spec: {storageClassName: fixed, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
    show: [metadata.finalizers]
  is bound: {send: merge /api/v1/~/persistentvolumeclaims/a/status, body: {status: {phase: Bound}}}
  cannot grow: &grow {send: merge /api/v1/~/persistentvolumeclaims/a, body: {spec: {resources: {requests: {storage: 2Gi}}}}}
  until its class allows it: {send: merge /apis/storage.k8s.io/v1/storageclasses/fixed, body: {allowVolumeExpansion: true}}
  grows: *grow

defining:
  a definition:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      metadata: {name: geese.farm.test}
      spec:
        group: farm.test
        scope: Namespaced
        names: {plural: geese, kind: Goose, listKind: Gaggle, categories: [birds]}
        versions:
        - &version
          name: v1
          served: true
          storage: true
          subresources: {status: {}, scale: {specReplicasPath: .spec.count, statusReplicasPath: .status.count}}
          schema:
            openAPIV3Schema:
              type: object
              properties:
                status: {type: object, properties: {count: {type: integer}}}
                spec:
                  type: object
                  properties: {count: {type: integer}}
                  x-kubernetes-validations: [{rule: oldSelf.hasValue() || self.count == 1, optionalOldSelf: true}]
        - {<<: *version, name: v1beta1, storage: false, deprecated: true, deprecationWarning: use v1}
    show: [status.storedVersions]
  is discovered: {send: GET /apis/farm.test/v1, show: [resources.*.name, resources.*.categories]}
  a rule without an old value:
    send: POST /apis/farm.test/v1/~/geese
    body: &goose {apiVersion: farm.test/v1, kind: Goose, metadata: {name: web}, spec: {count: 2}}
    show: [message]
  an object: {send: apply /apis/farm.test/v1/~/geese/web?fieldManager=m, body: {<<: *goose, spec: {count: 1}}}
  a rule with one: {send: apply /apis/farm.test/v1/~/geese/web?fieldManager=m, body: *goose, show: [metadata.generation]}
  its status:
    send: apply /apis/farm.test/v1/~/geese/web/status?fieldManager=operator
    body: {<<: *goose, spec: {count: 7}, status: {count: 1}}
    show: *owners
  its scale: {send: apply /apis/farm.test/v1/~/geese/web/scale?fieldManager=scaler&force=true, body: *scale, show: [spec, status]}
  its scale without a resourceVersion: {send: PUT /apis/farm.test/v1/~/geese/web/scale, body: {<<: *scale, spec: {replicas: 3}}, show: [spec]}
  applied in another version:
    send: apply /apis/farm.test/v1beta1/~/geese/web?fieldManager=m
    body: {apiVersion: farm.test/v1beta1, kind: Goose, metadata: {name: web, labels: {a: b}}}
  by the same manager:
    send: apply /apis/farm.test/v1/~/geese/web?fieldManager=m
    body: {apiVersion: farm.test/v1, kind: Goose, metadata: {name: web, labels: {a: c}}}
    show: [metadata.labels, metadata.managedFields.*.manager]
  a deprecated list: {send: GET /apis/farm.test/v1beta1/~/geese, show: [kind, items.0.apiVersion]}
  no strategic patch: {send: strategic /apis/farm.test/v1/~/geese/web, body: {}}
  no update without a resourceVersion: {send: PUT /apis/farm.test/v1/~/geese/web, body: *goose}
  its stored version stays:
    send: merge /apis/apiextensions.k8s.io/v1/customresourcedefinitions/geese.farm.test
    body: {spec: {versions: [{<<: *version, name: v2}]}}

undefining:
  a definition:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      metadata: {name: hens.farm.test}
      spec:
        group: farm.test
        scope: Namespaced
        names: {plural: hens, kind: Hen}
        versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
  a held instance:
    send: POST /apis/farm.test/v1/~/hens
    body: &hen {apiVersion: farm.test/v1, kind: Hen, metadata: {name: held, finalizers: [farm.test/hold]}}
  delays its deletion: {send: DELETE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/hens.farm.test}
  then no create: {send: POST /apis/farm.test/v1/~/hens, body: &late {<<: *hen, metadata: {name: late}}, show: [message]}
  and no apply creates: {send: apply /apis/farm.test/v1/~/hens/late?fieldManager=m, body: *late, show: [message]}

default-classes:
  of ingresses:
    send: POST /apis/networking.k8s.io/v1/ingressclasses
    body: {metadata: {name: usual, annotations: {ingressclass.kubernetes.io/is-default-class: "true"}}, spec: {controller: example.test/a}}
  goes into an ingress:
    send: POST /apis/networking.k8s.io/v1/~/ingresses
    body: {metadata: {name: a}, spec: {defaultBackend: {service: {name: s, port: {number: 80}}}}}
    show: [spec.ingressClassName]
  the first goes: {send: DELETE /apis/networking.k8s.io/v1/ingressclasses/usual}
  of storage:
    send: POST /apis/storage.k8s.io/v1/storageclasses
    body: {metadata: {name: usual, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}, provisioner: example.test/a}
  goes into a claim:
    send: POST /api/v1/~/persistentvolumeclaims
    body: {metadata: {name: a}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
    show: [spec.storageClassName]
  the second goes: {send: DELETE /apis/storage.k8s.io/v1/storageclasses/usual}

owning:
  a service:
    send: apply /api/v1/~/services/a?fieldManager=m
    body: &service {apiVersion: v1, kind: Service, metadata: {name: a}, spec: {type: NodePort, ports: [{name: a, port: 80}]}}
    show: *owners
  a port of another manager:
    send: apply /api/v1/~/services/a?fieldManager=other
    body: {<<: *service, spec: {ports: [{name: b, port: 80, protocol: UDP}]}}
    show: [spec.ports.0.name, spec.ports.1.name]
  loses its type:
    send: apply /api/v1/~/services/a?fieldManager=m
    body: {<<: *service, spec: {ports: [{name: a, port: 80}]}}
    show: [spec.type, spec.ports, spec.externalTrafficPolicy]
  keeps its address:
    send: apply /api/v1/~/services/a?fieldManager=m
    body: {<<: *service, spec: {clusterIP: "", ports: [{name: a, port: 80, nodePort: 0}]}}
  a secret in plain text:
    send: apply /api/v1/~/secrets/a?fieldManager=m
    body: {apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {a: b}}
    show: [data, stringData, metadata.managedFields.*.fieldsV1]
  a created one: {send: POST /api/v1/~/secrets, body: {metadata: {name: b}, stringData: {a: b}}, show: *owners}
  a created deployment: {send: POST /apis/apps/v1/~/deployments, body: *deployment, show: *owners}
  is paused: {send: merge /apis/apps/v1/~/deployments/web, body: {spec: {paused: true, minReadySeconds: 5, template: {spec: {tolerations: [{operator: Exists}]}}}}}
  a zero conflicts:
    send: apply /apis/apps/v1/~/deployments/web?fieldManager=m
    body: &zeros {<<: *deployment, spec: {paused: false, minReadySeconds: 0, template: {spec: {tolerations: []}}}}
    show: [details.causes.*.field]
  and is forced:
    send: apply /apis/apps/v1/~/deployments/web?fieldManager=m&force=true
    body: *zeros
    show: [spec.paused, spec.minReadySeconds, spec.template.spec.tolerations, metadata.generation, metadata.managedFields.0.fieldsV1]
  and applied again: {send: apply /apis/apps/v1/~/deployments/web?fieldManager=m, body: *zeros, show: [metadata.generation]}
  containers in a new order:
    send: apply /apis/apps/v1/~/deployments/web?fieldManager=n
    body: {<<: *deployment, spec: {template: {spec: {containers: [{name: b, image: x}, {name: c}]}}}}
    show: [spec.template.spec.containers.0.name]
  as Go writes an empty object:
    send: apply /api/v1/~/configmaps/a?fieldManager=m
    body: {apiVersion: v1, kind: ConfigMap, metadata: {name: a, creationTimestamp: null, finalizers: [a.test/a]}, data: {a: b}}
    show: *owners
  gives all up:
    send: apply /api/v1/~/configmaps/a?fieldManager=m
    body: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}}
    show: [data, metadata.finalizers, metadata.managedFields]
  an update of what is gone: {send: PUT /api/v1/~/limitranges/a, body: {metadata: {name: a, uid: a, resourceVersion: "5"}, spec: {limits: []}}}
  the same without a uid: {send: PUT /api/v1/~/limitranges/a, body: {metadata: {name: a, resourceVersion: "5"}, spec: {limits: []}}}

evicting:
  a pod: {send: POST /api/v1/~/pods, body: {metadata: {name: a, labels: {a: b}}, spec: *pod}}
  has no log yet: {send: GET /api/v1/~/pods/a/log}
  is bound: &bind {send: POST /api/v1/~/pods/a/binding, body: {metadata: {name: a, annotations: {c: d}}, target: {name: n}}, show: [kind, status]}
  once: *bind
  and says so: {send: GET /api/v1/~/pods/a, show: [metadata.annotations, metadata.generation, status.conditions.*.type]}
  runs: {send: merge /api/v1/~/pods/a/status, body: {status: {phase: Running, conditions: [{type: Ready, status: "True"}]}}}
  a budget: {send: POST /apis/policy/v1/~/poddisruptionbudgets, body: {metadata: {name: a}, spec: {minAvailable: 1, selector: {}}}}
  that is not counted: &evict {send: POST /api/v1/~/pods/a/eviction, body: {apiVersion: policy/v1, kind: Eviction, metadata: {name: a}}, show: [message, details.retryAfterSeconds]}
  allows none: {send: merge /apis/policy/v1/~/poddisruptionbudgets/a/status, body: {status: {observedGeneration: 1}}}
  refuses with no delay: *evict
  allows one: {send: merge /apis/policy/v1/~/poddisruptionbudgets/a/status, body: {status: {observedGeneration: 1, disruptionsAllowed: 1}}}
  evicts: *evict
  which is charged: {send: GET /apis/policy/v1/~/poddisruptionbudgets/a, show: [status.disruptionsAllowed]}
  and noted: {send: GET /api/v1/~/pods/a, show: [metadata.deletionGracePeriodSeconds, status.conditions.*.reason]}
  sooner: {send: DELETE /api/v1/~/pods/a?gracePeriodSeconds=5, show: [metadata.deletionGracePeriodSeconds]}
  not later: {send: DELETE /api/v1/~/pods/a?gracePeriodSeconds=50, show: [metadata.deletionGracePeriodSeconds]}
  at once: {send: DELETE /api/v1/~/pods/a?gracePeriodSeconds=0, show: [kind]}
  is gone: *evict

granting:
  an account: {send: POST /api/v1/~/serviceaccounts, body: {metadata: {name: a}}}
  its token: {send: POST /api/v1/~/serviceaccounts/a/token, body: {spec: {}}, show: [spec.audiences, spec.expirationSeconds]}
  too short: {send: POST /api/v1/~/serviceaccounts/a/token, body: {spec: {expirationSeconds: 60}}}
  bound to nothing: {send: POST /api/v1/~/serviceaccounts/a/token, body: {spec: {boundObjectRef: {apiVersion: v1, kind: Secret, name: a}}}}
  a role:
    send: POST /apis/rbac.authorization.k8s.io/v1/~/roles
    body: {metadata: {name: a}, rules: [{verbs: [get, patch, create], apiGroups: ["*"], resources: [roles, "*/scale"]}]}
  is bound:
    send: POST /apis/rbac.authorization.k8s.io/v1/~/rolebindings
    body: {metadata: {name: a}, roleRef: {kind: Role, name: a}, subjects: [{kind: User, name: ann}]}
  allows a subresource: {send: GET /apis/apps/v1/~/deployments/a/scale, headers: &ann {impersonate-user: ann}, show: [message]}
  and not the resource: {send: GET /apis/apps/v1/~/deployments/a, headers: *ann, show: [message]}
  no more by apply:
    send: apply /apis/rbac.authorization.k8s.io/v1/~/roles/b?fieldManager=m
    headers: *ann
    body: {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: b}, rules: [{verbs: [get], apiGroups: [""], resources: [secrets]}]}
  a review says why:
    send: POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    headers: *ann
    body: {spec: {resourceAttributes: {namespace: granting, verb: get, resource: roles}}}
    show: [status]

schemas:
  a definition:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      metadata: {name: barns.farm.test}
      spec:
        group: farm.test
        scope: Namespaced
        names: {plural: barns, kind: Barn}
        versions:
        - name: v1
          served: true
          storage: true
          selectableFields: [{jsonPath: .size}]
          additionalPrinterColumns: [{name: Size, type: integer, jsonPath: .size}, {name: Tags, type: string, jsonPath: .tags}]
          schema:
            openAPIV3Schema:
              type: object
              properties:
                size: {type: integer, default: 3, multipleOf: 3}
                note: {type: string, nullable: true, default: a}
                when: {type: string, format: date-time}
                name: {type: string, maxLength: 2, pattern: '(?i)^\p{L}+$'}
                port: {x-kubernetes-int-or-string: true}
                tags: {type: array, x-kubernetes-list-type: set, items: {type: string}}
                free: {type: object, x-kubernetes-preserve-unknown-fields: true, properties: {known: {type: object}}}
                inner: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
                either: {type: object, properties: {a: {type: string}, b: {type: string}}, oneOf: [{required: [a]}, {required: [b]}]}
  is established: {send: GET /apis/apiextensions.k8s.io/v1/customresourcedefinitions/barns.farm.test, show: [status.conditions.*.reason, status.acceptedNames]}
  nulls, defaults and pruning:
    send: POST /apis/farm.test/v1/~/barns
    body: &barn {apiVersion: farm.test/v1, kind: Barn, metadata: {name: a}, size: null, note: null, name: Äö, tags: [a], free: {x: [1], known: {z: 1}}}
    show: [size, note, free, metadata.managedFields.*.fieldsV1]
  wrong values:
    send: POST /apis/farm.test/v1/~/barns?fieldValidation=Ignore
    body: {<<: *barn, size: 4, when: now, name: a1, port: true, tags: [a, a], inner: {kind: A}, either: {a: a, b: b}}
    show: [details.causes.*.field, details.causes.*.reason]
  as a table:
    send: GET /apis/farm.test/v1/~/barns?fieldSelector=size%3D3
    headers: {accept: application/json;as=Table;v=v1;g=meta.k8s.io}
    show: [rows.*.cells, columnDefinitions.*.name]
  sets and free fields merge:
    send: apply /apis/farm.test/v1/~/barns/a?fieldManager=m
    body: {apiVersion: farm.test/v1, kind: Barn, metadata: {name: a}, tags: [b], free: {w: {v: 1}}}
    show: [tags, free, metadata.managedFields.0.fieldsV1]
  a null overwrites:
    send: apply /apis/farm.test/v1/~/barns/b?fieldManager=m
    body: &noted {apiVersion: farm.test/v1, kind: Barn, metadata: {name: b}, note: b}
  where it is allowed: {send: apply /apis/farm.test/v1/~/barns/b?fieldManager=m, body: {<<: *noted, note: null}, show: [note]}
  a stricter schema:
    send: json /apis/apiextensions.k8s.io/v1/customresourcedefinitions/barns.farm.test
    body: [{op: add, path: /spec/versions/0/schema/openAPIV3Schema/properties/size/minimum, value: 9}]
  spares what stays: {send: merge /apis/farm.test/v1/~/barns/a, body: {note: b}, show: [metadata.generation]}
  not what changes: {send: merge /apis/farm.test/v1/~/barns/a, body: {size: 6}, show: [message]}
  no status: {send: GET /apis/farm.test/v1/~/barns/a/status}
  is deleted: {send: DELETE /apis/farm.test/v1/~/barns/a, show: [kind, details.kind]}
  its definition too: {send: DELETE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/barns.farm.test, show: *held}

values:
  quantities:
    send: POST /api/v1/~/resourcequotas?dryRun=All
    body: {metadata: {name: a}, spec: {hard: {memory: 1.1Gi, cpu: "0.0625", limits.memory: " 1Gi ", requests.memory: 100Ei, limits.cpu: m}}}
    show: [spec]
  a key named like a built-in: {send: POST /api/v1/~/configmaps, body: {metadata: {name: a}, data: {constructor: x}, binaryData: {b: eA==}}}
  replace of an absent key: {send: json /api/v1/~/configmaps/a, body: [{op: replace, path: /data/c, value: d}], show: [data]}
  resourceVersion 0 in a create: {send: POST /api/v1/~/configmaps, body: {metadata: {name: b, resourceVersion: "0"}}}
  a resourceVersion is checked last: {send: POST /api/v1/~/configmaps, body: {metadata: {name: B, resourceVersion: "5"}}}
  the largest limit: {send: GET /api/v1/~/configmaps?limit=9223372036854775807, show: [items.*.metadata.name]}
  a larger limit: {send: GET /api/v1/~/configmaps?limit=9223372036854775808}
  a runtime class: {send: POST /apis/node.k8s.io/v1/runtimeclasses, body: {metadata: {name: zoned}, handler: a, scheduling: {nodeSelector: {zone: a}}}}
  a conflicting node selector:
    send: POST /api/v1/~/pods
    body: {metadata: {name: a}, spec: {<<: *pod, runtimeClassName: zoned, nodeSelector: {zone: b}}}
    show: [message]
  time zone UTC:
    send: POST /apis/batch/v1/~/cronjobs?dryRun=All
    body: {metadata: {name: a}, spec: &cron {timeZone: UTC, schedule: "@daily", jobTemplate: {spec: {template: {spec: {<<: *pod, restartPolicy: Never}}}}}}
  time zone PST: {send: POST /apis/batch/v1/~/cronjobs?dryRun=All, body: {metadata: {name: a}, spec: {<<: *cron, timeZone: PST}}}
  time zone utc: {send: POST /apis/batch/v1/~/cronjobs?dryRun=All, body: {metadata: {name: a}, spec: {<<: *cron, timeZone: utc}}}
  time zone europe/berlin: {send: POST /apis/batch/v1/~/cronjobs?dryRun=All, body: {metadata: {name: a}, spec: {<<: *cron, timeZone: europe/berlin}}}
  time zone asia/kolkata: {send: POST /apis/batch/v1/~/cronjobs?dryRun=All, body: {metadata: {name: a}, spec: {<<: *cron, timeZone: asia/kolkata}}}
  time zone Asia/Kolkata: {send: POST /apis/batch/v1/~/cronjobs?dryRun=All, body: {metadata: {name: a}, spec: {<<: *cron, timeZone: Asia/Kolkata}}}
  time zone US/Eastern: {send: POST /apis/batch/v1/~/cronjobs?dryRun=All, body: {metadata: {name: a}, spec: {<<: *cron, timeZone: US/Eastern}}}
  time zone Etc/GMT+5: {send: POST /apis/batch/v1/~/cronjobs?dryRun=All, body: {metadata: {name: a}, spec: {<<: *cron, timeZone: Etc/GMT+5}}}
  time zone Europe/Isle_of_Man: {send: POST /apis/batch/v1/~/cronjobs?dryRun=All, body: {metadata: {name: a}, spec: {<<: *cron, timeZone: Europe/Isle_of_Man}}}

ratcheting:
  a definition:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      metadata: {name: silos.farm.test}
      spec:
        group: farm.test
        scope: Namespaced
        names: {plural: silos, kind: Silo}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              x-kubernetes-validations: [{rule: "!has(self.count) || self.count > 0"}]
              properties:
                count: {type: integer, nullable: true}
                wait: {type: string, format: duration, x-kubernetes-validations: [{rule: "self > duration('1h')"}]}
                address: {type: string, format: ipv4}
                when: {type: string, format: date-time}
                bounded: {type: array, items: {type: integer}}
                ruled: {type: array, items: {type: integer}}
  an instance:
    send: POST /apis/farm.test/v1/~/silos
    body: {apiVersion: farm.test/v1, kind: Silo, metadata: {name: a}, count: null, wait: 2d, address: "::ffff:1.2.3.4", bounded: [9], ruled: [9]}
  an impossible date: {send: merge /apis/farm.test/v1/~/silos/a, body: {when: "2025-02-30T00:00:00Z"}}
  a stricter schema:
    send: &silos json /apis/apiextensions.k8s.io/v1/customresourcedefinitions/silos.farm.test
    body:
    - {op: add, path: /spec/versions/0/schema/openAPIV3Schema/properties/bounded/items/maximum, value: 5}
    - &rule {op: add, path: /spec/versions/0/schema/openAPIV3Schema/properties/ruled/items/x-kubernetes-validations, value: [{rule: self < 5}]}
  an invalid pattern: {send: *silos, body: [{<<: *rule, value: [{rule: "'a'.matches('(')"}]}]}
  an invalid duration: {send: *silos, body: [{<<: *rule, value: [{rule: "duration('1d') > duration('1h')"}]}]}
  no bindings: {send: *silos, body: [{<<: *rule, value: [{rule: "cel.bind(a, true, a)"}]}]}
  no math: {send: *silos, body: [{<<: *rule, value: [{rule: "math.greatest(1, 2) > 0"}]}]}
  unchanged lists are excused: {send: merge /apis/farm.test/v1/~/silos/a, body: {count: 1}}
  a changed list meets the schema: {send: merge /apis/farm.test/v1/~/silos/a, body: {bounded: [9, 1]}}
  a changed list meets the rules: {send: merge /apis/farm.test/v1/~/silos/a, body: {ruled: [9, 1]}}

literals:
  a definition:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      metadata: {name: sheds.farm.test}
      spec:
        group: farm.test
        scope: Namespaced
        names: {plural: sheds, kind: Shed}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              properties:
                odd: {type: integer, x-kubernetes-validations: [{rule: self % 2 == 1}]}
                count: {type: integer}
                free: {type: object, x-kubernetes-preserve-unknown-fields: true}
  a shed: {send: POST /apis/farm.test/v1/~/sheds, body: {apiVersion: farm.test/v1, kind: Shed, metadata: {name: a}}}
  a large integer: {send: &shed merge /apis/farm.test/v1/~/sheds/a, body: '{"odd":9007199254740993,"free":{"a":9007199254740993}}', show: &literals [odd, free]}
  fails a rule: {send: *shed, body: '{"odd":9007199254740994}'}
  differs from its neighbor: {send: json /apis/farm.test/v1/~/sheds/a, body: '[{"op":"test","path":"/odd","value":9007199254740992}]'}
  survives another write: {send: *shed, body: {count: 1}, show: *literals}
  beyond int64: {send: *shed, body: '{"count":9223372036854775808}'}
  beyond float64: {send: POST /apis/farm.test/v1/~/sheds, body: '{"apiVersion":"farm.test/v1","kind":"Shed","metadata":{"name":"b"},"free":{"a":1e999}}'}
  a float as an integer: {send: POST /api/v1/~/replicationcontrollers, body: '{"metadata":{"name":"a"},"spec":{"replicas":1.0}}'}
  an impossible date: {send: POST /api/v1/~/events, body: {metadata: {name: a}, involvedObject: {namespace: literals}, firstTimestamp: "2025-02-30T00:00:00Z"}}
  YAML scalars:
    send: POST /apis/farm.test/v1/~/sheds
    headers: &yaml {content-type: application/yaml}
    body: "{apiVersion: farm.test/v1, kind: Shed, metadata: {name: c}, free: {a: [., e5, 123e456, 22:30, 0o644, !!binary aGk=, 9007199254740993]}}\n---\n"
    show: *literals
  YAML infinity: {send: POST /apis/farm.test/v1/~/sheds, headers: *yaml, body: "{apiVersion: farm.test/v1, kind: Shed, metadata: {name: d}, free: {a: .inf}}"}
  a schemaless object: {send: apply /apis/farm.test/v1/~/sheds/e?fieldManager=a, body: &free {apiVersion: farm.test/v1, kind: Shed, metadata: {name: e}, free: {x: {z: 1}}}}
  conflicts with a scalar: {send: apply /apis/farm.test/v1/~/sheds/e?fieldManager=b, body: {<<: *free, free: {x: s}}}

ordering:
  two items:
    send: apply /api/v1/~/podtemplates/a?fieldManager=a
    body: &template {apiVersion: v1, kind: PodTemplate, metadata: {name: a}, template: {spec: {containers: [{name: c, image: x, env: [{name: A}, {name: B}]}]}}}
  a third by another manager:
    send: apply /api/v1/~/podtemplates/a?fieldManager=b
    body: {<<: *template, template: {spec: {containers: [{name: c, env: [{name: X}]}]}}}
  the first two swapped:
    send: apply /api/v1/~/podtemplates/a?fieldManager=a
    body: {<<: *template, template: {spec: {containers: [{name: c, image: x, env: [{name: B}, {name: A}]}]}}}
    show: [template.spec.containers.0.env]
  empty labels:
    send: apply /api/v1/~/configmaps/a?fieldManager=a
    body: {apiVersion: v1, kind: ConfigMap, metadata: {name: a, labels: {}}, data: {a: b}}
    show: [metadata.managedFields.*.fieldsV1]
# Rules that a change of one field does not reach.
related-fields:
  a mirror pod without a node:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a, annotations: {kubernetes.io/config.mirror: a}}, spec: {<<: *pod}}
  both kinds of fibre channel ids:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, volumes: [{name: v, fc: {targetWWNs: [a], lun: 0, wwids: [b]}}]}}
  a long quobyte tenant:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, volumes: [{name: v, quobyte: {registry: 'a:1', volume: v, tenant: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}]}}
  both flocker ids:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, volumes: [{name: v, flocker: {datasetName: a, datasetUUID: b}}]}}
  both downward references:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, volumes: [{name: v, downwardAPI: {items: [{path: a, fieldRef: {fieldPath: metadata.name}, resourceFieldRef: {containerName: c, resource: limits.cpu}}]}}]}}
  a reserved flex option:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, volumes: [{name: v, flexVolume: {driver: a/b, options: {kubernetes.io/a: b}}}]}}
  a cpu divisor:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {containers: [{name: c, image: x, env: [{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1Mi}}}]}]}}
  a memory divisor:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {containers: [{name: c, image: x, env: [{name: A, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 3}}}]}]}}
  a device at a mount path:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {containers: [{name: c, image: x, volumeDevices: [{name: v, devicePath: /a}], volumeMounts: [{name: w, mountPath: /a}]}], volumes: [{name: v, persistentVolumeClaim: {claimName: v}}, {name: w, emptyDir: {}}]}}
  a volume as device and mount:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {containers: [{name: c, image: x, volumeDevices: [{name: v, devicePath: /a}], volumeMounts: [{name: v, mountPath: /b}]}], volumes: [{name: v, persistentVolumeClaim: {claimName: v}}, {name: w, emptyDir: {}}]}}
  a device path with a backstep:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {containers: [{name: c, image: x, volumeDevices: [{name: v, devicePath: /a/../b}]}], volumes: [{name: v, persistentVolumeClaim: {claimName: v}}, {name: w, emptyDir: {}}]}}
  a resize policy on an init container:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, initContainers: [{name: i, image: x, resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]}]}}
  a user namespace with hostNetwork:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, hostUsers: false, hostNetwork: true}}
  a user namespace with hostPID:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, hostUsers: false, hostPID: true}}
  a user namespace with hostIPC:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, hostUsers: false, hostIPC: true}}
  no DNS at all:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, dnsPolicy: None}}
  a search list of 2100 characters:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, dnsConfig: {searches: [aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a0, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a1, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a2, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a3, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a4, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a5, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a6, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a7, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a8, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a9, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a10, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a11, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a12, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a13, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a14, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a15, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a16, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a17, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a18, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a19, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a20, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a21, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a22, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a23, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a24, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a25, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a26, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a27, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a28, aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.a.a.a.a.a29]}}}
  a seccomp annotation against its field:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a, annotations: {seccomp.security.alpha.kubernetes.io/pod: unconfined}}, spec: {<<: *pod, securityContext: {seccompProfile: {type: RuntimeDefault}}}}
  a container's seccomp annotation against its field:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a, annotations: {container.seccomp.security.alpha.kubernetes.io/c: localhost/b}}, spec: {containers: [{name: c, image: x, securityContext: {seccompProfile: {type: Localhost, localhostProfile: a}}}]}}
  an AppArmor annotation against its field:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a, annotations: {container.apparmor.security.beta.kubernetes.io/c: unconfined}}, spec: {containers: [{name: c, image: x, securityContext: {appArmorProfile: {type: RuntimeDefault}}}]}}
  an AppArmor annotation against the pod's field:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a, annotations: {container.apparmor.security.beta.kubernetes.io/c: unconfined}}, spec: {<<: *pod, securityContext: {appArmorProfile: {type: RuntimeDefault}}}}
  a padded AppArmor profile:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, securityContext: {appArmorProfile: {type: Localhost, localhostProfile: ' a'}}}}
  a pod with an AppArmor annotation:
    send: POST /api/v1/~/pods
    body: {metadata: {name: armor, annotations: {container.apparmor.security.beta.kubernetes.io/c: unconfined}}, spec: {<<: *pod}}
  loses it:
    send: merge /api/v1/~/pods/armor
    body: {metadata: {annotations: {container.apparmor.security.beta.kubernetes.io/c: null}}}
  a pod without one:
    send: POST /api/v1/~/pods
    body: {metadata: {name: plain}, spec: {<<: *pod}}
  gains one:
    send: merge /api/v1/~/pods/plain
    body: {metadata: {annotations: {container.apparmor.security.beta.kubernetes.io/c: unconfined}}}
  a bad deletion cost through its status:
    send: merge /api/v1/~/pods/plain/status
    body: {metadata: {annotations: {controller.kubernetes.io/pod-deletion-cost: x}}}
  a key to match and to mismatch:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: a, labelSelector: {matchLabels: {a: b}}, matchLabelKeys: [c], mismatchLabelKeys: [c]}]}}}}
  a spread key that is also selected:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {<<: *pod, topologySpreadConstraints: [{topologyKey: a, labelSelector: {matchLabels: {a: b}}, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, matchLabelKeys: [a]}]}}
  a pod to resize:
    send: POST /api/v1/~/pods
    body: {metadata: {name: sized}, spec: {containers: [{name: c, image: x, resources: {requests: {cpu: 1, memory: 1Gi}, limits: {memory: 2Gi}}}], initContainers: [{name: i, image: x, resources: {requests: {cpu: 1, memory: 1Gi}, limits: {memory: 2Gi}}}, {name: s, image: x, restartPolicy: Always, resources: {requests: {cpu: 1, memory: 1Gi}, limits: {memory: 2Gi}}}]}}
  its init container:
    send: strategic /api/v1/~/pods/sized/resize
    body: {spec: {initContainers: [{name: i, resources: {requests: {cpu: 2}}}]}}
  its sidecar:
    send: strategic /api/v1/~/pods/sized/resize
    body: {spec: {initContainers: [{name: s, resources: {requests: {cpu: 2}}}]}}
  without its request:
    send: strategic /api/v1/~/pods/sized/resize
    body: {spec: {containers: [{name: c, resources: {requests: {cpu: null}}}]}}
  without its limit:
    send: strategic /api/v1/~/pods/sized/resize
    body: {spec: {containers: [{name: c, resources: {limits: {memory: null}}}]}}
  with less memory:
    send: strategic /api/v1/~/pods/sized/resize
    body: {spec: {containers: [{name: c, resources: {limits: {memory: 1500Mi}}}]}}
  with storage:
    send: strategic /api/v1/~/pods/sized/resize
    body: {spec: {containers: [{name: c, resources: {requests: {ephemeral-storage: 1Gi}}}]}}
  with another init container:
    send: strategic /api/v1/~/pods/sized/resize
    body: {spec: {initContainers: [{name: j, image: x}]}}
  a Windows pod:
    send: POST /api/v1/~/pods
    body: {metadata: {name: windows}, spec: {containers: [{name: c, image: x, resources: {requests: {cpu: 1, memory: 1Gi}, limits: {memory: 2Gi}}}], os: {name: windows}}}
  is resized:
    send: strategic /api/v1/~/pods/windows/resize
    body: {spec: {containers: [{name: c, resources: {requests: {cpu: 2}}}]}}
  a headless load balancer:
    send: POST /api/v1/~/services?dryRun=All
    body: {metadata: {name: a}, spec: {ports: [{port: 80}], type: LoadBalancer, clusterIP: None}}
  a headless node port:
    send: POST /api/v1/~/services?dryRun=All
    body: {metadata: {name: a}, spec: {ports: [{port: 80}], type: NodePort, clusterIP: None}}
  a node with two IPv4 ranges:
    send: POST /api/v1/nodes?dryRun=All
    body: {metadata: {name: a}, spec: {podCIDRs: [10.1.0.0/24, 10.2.0.0/24]}}
  a ratio above the range:
    send: POST /api/v1/~/limitranges?dryRun=All
    body: {metadata: {name: a}, spec: {limits: [{type: Container, min: {cpu: 1}, max: {cpu: 2}, maxLimitRequestRatio: {cpu: 3}}]}}
  a default request above the default:
    send: POST /api/v1/~/limitranges?dryRun=All
    body: {metadata: {name: a}, spec: {limits: [{type: Container, default: {cpu: 1}, defaultRequest: {cpu: 2}}]}}
  a revision that is a list:
    send: POST /apis/apps/v1/~/controllerrevisions?dryRun=All
    body: {metadata: {name: a}, revision: 1, data: [1]}
  deployments with a deadline:
    send: POST /apis/apps/v1/~/deployments?dryRun=All
    body: {metadata: {name: a}, spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {<<: *pod, activeDeadlineSeconds: 5}}}}
  replicasets with a deadline:
    send: POST /apis/apps/v1/~/replicasets?dryRun=All
    body: {metadata: {name: a}, spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {<<: *pod, activeDeadlineSeconds: 5}}}}
  daemonsets with a deadline:
    send: POST /apis/apps/v1/~/daemonsets?dryRun=All
    body: {metadata: {name: a}, spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {<<: *pod, activeDeadlineSeconds: 5}}}}
  statefulsets with a deadline:
    send: POST /apis/apps/v1/~/statefulsets?dryRun=All
    body: {metadata: {name: a}, spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {<<: *pod, activeDeadlineSeconds: 5}}}}
  many indexes without a failure limit:
    send: POST /apis/batch/v1/~/jobs?dryRun=All
    body: {metadata: {name: a}, spec: {completionMode: Indexed, completions: 200000, backoffLimitPerIndex: 1, template: {spec: {<<: *pod, restartPolicy: Never}}}}
  many indexes with a high one:
    send: POST /apis/batch/v1/~/jobs?dryRun=All
    body: {metadata: {name: a}, spec: {completionMode: Indexed, completions: 200000, maxFailedIndexes: 20000, backoffLimitPerIndex: 1, template: {spec: {<<: *pod, restartPolicy: Never}}}}
  a job:
    send: POST /apis/batch/v1/~/jobs
    body: {metadata: {name: a}, spec: {template: {spec: {<<: *pod, restartPolicy: Never}}}}
  failed without a target:
    send: merge /apis/batch/v1/~/jobs/a/status?dryRun=All
    body: {status: {startTime: '2025-01-01T00:00:00Z', conditions: [{type: Failed, status: 'True'}]}}
  both targets:
    send: merge /apis/batch/v1/~/jobs/a/status?dryRun=All
    body: {status: {startTime: '2025-01-01T00:00:00Z', conditions: [{type: FailureTarget, status: 'True'}, {type: SuccessCriteriaMet, status: 'True'}]}}
  complete without its criteria:
    send: merge /apis/batch/v1/~/jobs/a/status?dryRun=All
    body: {status: {startTime: '2025-01-01T00:00:00Z', conditions: [{type: Complete, status: 'True'}], completionTime: '2025-01-02T00:00:00Z'}}
  more ready than active:
    send: merge /apis/batch/v1/~/jobs/a/status?dryRun=All
    body: {status: {startTime: '2025-01-01T00:00:00Z', ready: 2, active: 1}}
  finished with uncounted pods:
    send: merge /apis/batch/v1/~/jobs/a/status?dryRun=All
    body: {status: {startTime: '2025-01-01T00:00:00Z', conditions: [{type: FailureTarget, status: 'True'}, {type: Failed, status: 'True'}], uncountedTerminatedPods: {failed: [a]}}}
  a long CronJob name:
    send: POST /apis/batch/v1/~/cronjobs?dryRun=All
    body: {metadata: {name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}, spec: {schedule: '@daily', jobTemplate: {spec: {template: {spec: {<<: *pod, restartPolicy: Never}}}}}}
  a range from a named port:
    send: POST /apis/networking.k8s.io/v1/~/networkpolicies?dryRun=All
    body: {metadata: {name: a}, spec: {ingress: [{ports: [{port: a, endPort: 90}]}]}}
  a range without a start:
    send: POST /apis/networking.k8s.io/v1/~/networkpolicies?dryRun=All
    body: {metadata: {name: a}, spec: {ingress: [{ports: [{endPort: 90}]}]}}
  two IPv4 service ranges:
    send: POST /apis/networking.k8s.io/v1/servicecidrs?dryRun=All
    body: {metadata: {name: a}, spec: {cidrs: [10.1.0.0/24, 10.2.0.0/24]}}
  an external value and average:
    send: POST /apis/autoscaling/v2/~/horizontalpodautoscalers?dryRun=All
    body: {metadata: {name: a}, spec: {maxReplicas: 2, scaleTargetRef: {kind: a, name: a}, metrics: [{type: External, external: {metric: {name: a}, target: {type: Value, value: 1, averageValue: 1}}}]}}
  a utilization and average:
    send: POST /apis/autoscaling/v2/~/horizontalpodautoscalers?dryRun=All
    body: {metadata: {name: a}, spec: {maxReplicas: 2, scaleTargetRef: {kind: a, name: a}, metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 1, averageValue: 1}}}]}}
  a slice with the wrong family:
    send: POST /apis/discovery.k8s.io/v1/~/endpointslices?dryRun=All
    body: {metadata: {name: a}, addressType: IPv6, endpoints: [{addresses: [10.0.0.1]}]}
  an empty glusterfs namespace:
    send: POST /api/v1/persistentvolumes?dryRun=All
    body: {metadata: {name: a}, spec: {capacity: {storage: 1}, accessModes: [ReadWriteOnce], glusterfs: {endpoints: a, path: a, endpointsNamespace: ''}}}
  a namespace that claims to terminate:
    send: merge /api/v1/namespaces/default/status?dryRun=All
    body: {status: {phase: Terminating}}
  a definition:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: &related {group: related.test, scope: Cluster, names: {plural: ps, kind: P}}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}
  a map type on a string:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: string, x-kubernetes-map-type: atomic}}}}}]}}
  a list type on a string:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: string, x-kubernetes-list-type: set}}}}}]}}
  a set of granular objects:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: array, x-kubernetes-list-type: set, items: {type: object}}}}}}]}}
  a set of sets:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: array, x-kubernetes-list-type: set, items: {type: array, x-kubernetes-list-type: set, items: {type: string}}}}}}}]}}
  a set of nullable items:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: array, x-kubernetes-list-type: set, items: {type: string, nullable: true}}}}}}]}}
  keys without a map:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: array, x-kubernetes-list-map-keys: [k], items: {type: object, required: [k], properties: {k: {type: string}}}}}}}}]}}
  a map of strings:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [k], items: {type: string}}}}}}]}}
  a key that is an object:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [k], items: {type: object, required: [k], properties: {k: {type: object}}}}}}}}]}}
  an optional key:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [k], items: {type: object, properties: {k: {type: string}}}}}}}}]}}
  a nullable key:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [k], items: {type: object, required: [k], properties: {k: {type: string, nullable: true}}}}}}}}]}}
  a repeated key:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [k, k], items: {type: object, required: [k], properties: {k: {type: string}}}}}}}}]}}
  a kind that is a number:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {kind: {type: integer}}}}}]}}
  an embedded kind that is a number:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: object, x-kubernetes-embedded-resource: true, properties: {kind: {type: integer}}}}}}}]}}
  a default with bad metadata:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true, default: {apiVersion: v1, kind: A, metadata: {name: a/b}}}}}}}]}}
  a default label that is a number:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: object, x-kubernetes-embedded-resource: true, properties: {metadata: {type: object, properties: {labels: {type: integer, default: 1}}}}}}}}}]}}
  a default with an unknown field:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: object, default: {b: 1}}}}}}]}}
  a default for the name:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {metadata: {type: object, properties: {name: {type: string, default: a}}}}}}}]}}
  properties and additional ones:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: object, properties: {b: {type: string}}, additionalProperties: {type: string}}}}}}]}}
  a scale path in brackets:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, subresources: {scale: {specReplicasPath: 'spec[0]', statusReplicasPath: .status.a}}, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object}}}}}]}}
  a selectable object:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, selectableFields: [{jsonPath: .a}], schema: {openAPIV3Schema: {type: object, properties: {a: {type: object}}}}}]}}
  a rule with a missing field path:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: object, x-kubernetes-validations: [{rule: 'true', fieldPath: .b}]}}}}}]}}
  an optional old value that is unused:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: string, x-kubernetes-validations: [{rule: 'true', optionalOldSelf: true}]}}}}}]}}
  a transition rule in an atomic list:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: array, maxItems: 2, items: {type: integer, x-kubernetes-validations: [{rule: self == oldSelf}]}}}}}}]}}
  a warning without deprecation:
    send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body: {metadata: {name: ps.related.test}, spec: {<<: *related, versions: [{name: v1, served: true, storage: true, deprecationWarning: a, schema: {openAPIV3Schema: {type: object, properties: {}}}}]}}
  all groups and one more:
    send: POST /apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations?dryRun=All
    body: {metadata: {name: a}, webhooks: [{name: a.b.test, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {url: 'https://127.0.0.1:1'}, rules: [{apiGroups: ['*', a], apiVersions: [a], operations: [CREATE], resources: [a]}]}]}
  all versions and one more:
    send: POST /apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations?dryRun=All
    body: {metadata: {name: a}, webhooks: [{name: a.b.test, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {url: 'https://127.0.0.1:1'}, rules: [{apiGroups: [a], apiVersions: ['*', a], operations: [CREATE], resources: [a]}]}]}
  all operations and one more:
    send: POST /apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations?dryRun=All
    body: {metadata: {name: a}, webhooks: [{name: a.b.test, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {url: 'https://127.0.0.1:1'}, rules: [{apiGroups: [a], apiVersions: [a], operations: ['*', CREATE], resources: [a]}]}]}
  all subresources and one more:
    send: POST /apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations?dryRun=All
    body: {metadata: {name: a}, webhooks: [{name: a.b.test, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {url: 'https://127.0.0.1:1'}, rules: [{apiGroups: [a], apiVersions: [a], operations: [CREATE], resources: ['a/*', a/b]}]}]}
  everything and one more:
    send: POST /apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations?dryRun=All
    body: {metadata: {name: a}, webhooks: [{name: a.b.test, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {url: 'https://127.0.0.1:1'}, rules: [{apiGroups: [a], apiVersions: [a], operations: [CREATE], resources: ['*/*', a]}]}]}
  a user with a group:
    send: POST /apis/flowcontrol.apiserver.k8s.io/v1/flowschemas?dryRun=All
    body: {metadata: {name: a}, spec: {priorityLevelConfiguration: {name: a}, rules: [{subjects: [{kind: User, user: {name: a}, group: {name: a}}], nonResourceRules: [{verbs: [get], nonResourceURLs: [/a]}]}]}}
  all paths and one more:
    send: POST /apis/flowcontrol.apiserver.k8s.io/v1/flowschemas?dryRun=All
    body: {metadata: {name: a}, spec: {priorityLevelConfiguration: {name: a}, rules: [{subjects: [{kind: User, user: {name: a}}], nonResourceRules: [{verbs: [get], nonResourceURLs: ['*', /a]}]}]}}
  all namespaces and one more:
    send: POST /apis/flowcontrol.apiserver.k8s.io/v1/flowschemas?dryRun=All
    body: {metadata: {name: a}, spec: {priorityLevelConfiguration: {name: a}, rules: [{subjects: [{kind: User, user: {name: a}}], resourceRules: [{verbs: [get], apiGroups: [a], resources: [a], namespaces: ['*', a]}]}]}}
  the catch-all level changes:
    send: merge /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations/catch-all?dryRun=All
    body: {spec: {limited: {nominalConcurrencyShares: 50}}}
  a review with two forms of a selector:
    send: POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body: {spec: {resourceAttributes: {verb: list, resource: pods, labelSelector: {rawSelector: a, requirements: [{key: a, operator: Exists}]}}}}
  a review with an empty selector:
    send: POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body: {spec: {resourceAttributes: {verb: list, resource: pods, fieldSelector: {}}}}
  two ways to orphan:
    send: DELETE /api/v1/~/pods/plain
    body: {orphanDependents: true, propagationPolicy: Orphan}
  an API service without a group:
    send: POST /apis/apiregistration.k8s.io/v1/apiservices?dryRun=All
    body: {metadata: {name: v2.}, spec: {version: v2, groupPriorityMinimum: 1, versionPriority: 1}}
  one port name in two containers:
    send: POST /api/v1/~/pods?dryRun=All
    body: {metadata: {name: a}, spec: {containers: [{name: a, image: x, ports: [{name: p, containerPort: 1}]}, {name: b, image: x, ports: [{name: p, containerPort: 2}]}]}}
  an ingress class only as an annotation:
    send: POST /apis/networking.k8s.io/v1/~/ingresses?dryRun=All
    body: {metadata: {name: a, annotations: {kubernetes.io/ingress.class: a}}, spec: {rules: [{host: a.test}]}}
  the old annotation for topology hints:
    send: POST /api/v1/~/services?dryRun=All
    body: {metadata: {name: a, annotations: {service.kubernetes.io/topology-aware-hints: auto}}, spec: {ports: [{port: 80}]}}
