# The object from which `apply` starts, for every kind that is compared. NAME is its name, and ~ the scenario's.
Pod:
  metadata: {labels: &labels {app: NAME}}
  spec: &pod {nodeSelector: {scenario: ~}, containers: [{name: c, image: ready}]}
Deployment: &workload
  spec:
    selector: {matchLabels: *labels}
    template: &template {metadata: {labels: *labels}, spec: *pod}
ReplicaSet: *workload
StatefulSet: *workload
DaemonSet: *workload
ReplicationController: {spec: {template: *template}}
Job: &job
  spec: {template: {metadata: {labels: *labels}, spec: {<<: *pod, restartPolicy: Never}}}
CronJob: {spec: {schedule: 0 0 1 1 *, jobTemplate: *job}}
ControllerRevision: {}
Node:
  metadata:
    # Each scenario has its own region, because evictions are limited by zone.
    labels: {scenario: ~, kubernetes.io/hostname: NAME, topology.kubernetes.io/region: ~}
    annotations: {volumes.kubernetes.io/controller-managed-attach-detach: "true"}
  status: {capacity: {cpu: 4, memory: 8Gi, pods: 110}, conditions: [{type: Ready, status: "True"}]}
Namespace: {}
ConfigMap: {}
Secret: {}
ServiceAccount: {}
ResourceQuota: {}
LimitRange: {}
Service: {spec: {selector: *labels, ports: [{port: 80}]}}
Endpoints: {}
EndpointSlice: {addressType: IPv4}
ServiceCIDR: {}
PodDisruptionBudget: {spec: {selector: {matchLabels: *labels}}}
HorizontalPodAutoscaler:
  spec: {maxReplicas: 4, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: NAME}}
PriorityClass: {}
RuntimeClass: {handler: a}
StorageClass: {provisioner: ~.example.com}
PersistentVolume:
  spec: {storageClassName: ~, accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, csi: {driver: ~.example.com, volumeHandle: NAME}}
PersistentVolumeClaim:
  spec: {storageClassName: ~, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
VolumeAttachment: {}
VolumeAttributesClass: {driverName: ~.example.com, parameters: {a: b}}
CSIDriver: {spec: {}}
CSINode: {}
DeviceClass: {spec: {selectors: [{cel: {expression: device.driver == '~.example.com'}}]}}
ResourceSlice:
  spec: {driver: ~.example.com, nodeName: ~a, pool: {name: NAME, generation: 1, resourceSliceCount: 1}, devices: [{name: d0}]}
ResourceClaim: &claim
  spec: {devices: {requests: [{name: r, exactly: {deviceClassName: ~}}]}}
ResourceClaimTemplate: {spec: *claim}
ClusterRole: {}
CertificateSigningRequest:
  spec:
    signerName: kubernetes.io/kube-apiserver-client-kubelet
    usages: [digital signature, client auth]
    request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIcU1JR1JBZ0VBTUM4eEZUQVRCZ05WQkFvTURITjVjM1JsYlRwdWIyUmxjekVXTUJRR0ExVUVBd3dOYzNsegpkR1Z0T201dlpHVTZZVEJaTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSEEwSUFCQnZReVhNaXlCTXBReWdaCndyemM0MERkOXlNaWdrTXB4MkZzb0s5R252SFMzNTI3bFpyWGhnZXkza1lVNmcwcnJZNU42U0t1NkVXK0REdGUKRFZlOEdlQ2dBREFLQmdncWhrak9QUVFEQWdOSUFEQkZBaUFlalV1ZTNKSUF2ZTIrSElUemdqUGROUHphYzlsdwpjUnFUWXZiYUtXY2ZuQUloQUo3dUtja3hWamxmTSswb3ppUFFaSHFaMTcycDlmU0NGUURlemNmVjhjS1cKLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
ValidatingAdmissionPolicy:
  spec: {matchConstraints: {resourceRules: &rules [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}}
ValidatingAdmissionPolicyBinding:
  spec: {policyName: NAME, validationActions: [Deny], matchResources: {namespaceSelector: &here {matchLabels: {kubernetes.io/metadata.name: ~}}}}
ValidatingWebhookConfiguration: &webhook
  webhooks:
    - {name: a.example.com, rules: *rules, namespaceSelector: *here, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {service: {namespace: ~, name: missing}}}
MutatingWebhookConfiguration: *webhook
Widget: {spec: {replicas: 2}}
ExternalMetricValue: {metricName: queues}
