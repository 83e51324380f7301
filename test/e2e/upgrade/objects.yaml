# Objects that release 0.1.0 stored without implementing, or accepted although Kubernetes 1.33 refuses it.
apiVersion: v1
kind: Namespace
metadata: {name: asleep, labels: {pod-security.kubernetes.io/enforce: restricted}}
---
apiVersion: v1
kind: Namespace
metadata: {name: invalid}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, singular: widget, kind: Widget, listKind: WidgetList}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {size: {type: integer, default: 1}}}}}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: dead.example.com}
webhooks:
- name: dead.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  timeoutSeconds: 1
  clientConfig: {service: {namespace: asleep, name: nobody, path: /}}
  rules: [{operations: [CREATE], apiGroups: [""], apiVersions: [v1], resources: [configmaps]}]
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: asleep}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: dead-mutation.example.com}
webhooks:
- name: dead-mutation.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  timeoutSeconds: 1
  clientConfig: {service: {namespace: asleep, name: nobody, path: /}}
  rules: [{operations: [CREATE], apiGroups: [""], apiVersions: [v1], resources: [secrets]}]
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: asleep}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: deny-services.example.com}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: asleep}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [services]}]
  validations: [{expression: "false", message: no services here}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: deny-services.example.com}
spec: {policyName: deny-services.example.com, validationActions: [Deny]}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: full, namespace: asleep}
spec: {hard: {secrets: "0"}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny-all, namespace: asleep}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: every-minute, namespace: invalid}
spec:
  schedule: "* * * * *"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: "skedia.local/web:1", command: ["true"]}]}}}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web, namespace: invalid}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  maxReplicas: 3
  metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}]
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: static}
spec:
  storageClassName: manual
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  hostPath: {path: /tmp/static}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: static, namespace: invalid}
spec: {storageClassName: manual, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: ReplicationController
metadata: {name: rc, namespace: invalid}
spec: {replicas: 1, selector: {a: b}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: "skedia.local/web:1"}]}}}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.absent.example.com}
spec: {group: absent.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 100, service: {namespace: asleep, name: nobody}}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: narrow}
spec: {type: Limited, limited: {nominalConcurrencyShares: 1, limitResponse: {type: Reject}}}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: narrow}
spec:
  priorityLevelConfiguration: {name: narrow}
  matchingPrecedence: 1500
  rules: [{subjects: [{kind: User, user: {name: nobody}}], resourceRules: [{verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"]}]}]
---
# Kubernetes 1.33 rejects the following objects; they can still be changed and deleted.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: invalid}
spec:
  replicas: 1
  strategy: {rollingUpdate: {maxUnavailable: 101%}}
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: c, image: "skedia.local/web:1"}]}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: host-ip, namespace: invalid}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}, rules: [{host: 10.0.0.1}]}
---
apiVersion: v1
kind: Service
metadata: {name: ranges, namespace: invalid}
spec: {type: ClusterIP, loadBalancerSourceRanges: [10.0.0.0/8], ports: [{port: 80}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: too-much, namespace: invalid}
spec: {maxUnavailable: 101%, selector: {matchLabels: {app: web}}}
---
apiVersion: v1
kind: Pod
metadata: {name: six-nameservers, namespace: invalid}
spec:
  dnsPolicy: None
  dnsConfig: {nameservers: [10.0.0.1, 10.0.0.2, 10.0.0.3, 10.0.0.4]}
  containers: [{name: c, image: "skedia.local/web:1", securityContext: {seccompProfile: {type: Runtimedefault}}}]
---
apiVersion: v1
kind: LimitRange
metadata: {name: ratio, namespace: invalid}
spec: {limits: [{type: Container, maxLimitRequestRatio: {cpu: "0.5"}}]}
