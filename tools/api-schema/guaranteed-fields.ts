/**
 * The fields that the OpenAPI schema calls optional, but that every stored object has, because they have a
 * default or because validation demands them.
 *
 * A field belongs here only if Kubernetes and every release of Skedia guarantee it. The exceptions are a
 * kind's `spec` and `status`, which `lib/api/meta/spec-and-status.ts` adds when it is read.
 * `test/upstream/persisted-types.ts` checks responses against this table.
 */

/** By the name in `lib/api/types.ts`. A kind is listed even if it has no such field, to type its metadata. */
export const guaranteedFields: Readonly<Record<string, readonly string[]>> = {
  APIService: ['spec', 'status'],
  CSIDriver: [],
  CSINode: [],
  CSIStorageCapacity: [],
  CertificateSigningRequest: ['status'],
  ClusterRole: [],
  ConfigMap: [],
  ControllerRevision: [],
  CronJob: ['spec', 'status'],
  CustomResourceDefinition: ['status'],
  DaemonSet: ['spec', 'status'],
  Deployment: ['spec', 'status'],
  DeviceClass: [],
  EndpointSlice: [],
  Endpoints: [],
  HorizontalPodAutoscaler: ['spec', 'status'],
  IPAddress: ['spec'],
  Job: ['spec', 'status'],
  Lease: ['spec'],
  Namespace: ['spec', 'status'],
  NetworkPolicy: ['spec'],
  Node: ['spec', 'status'],
  PersistentVolume: ['spec', 'status'],
  PersistentVolumeClaim: ['spec', 'status'],
  Pod: ['spec', 'status'],
  PodDisruptionBudget: ['spec', 'status'],
  ReplicaSet: ['spec', 'status'],
  ReplicationController: ['spec', 'status'],
  ResourceQuota: ['spec', 'status'],
  ResourceSlice: [],
  ResourceV1ResourceClaim: ['status'],
  Secret: ['type'],
  Service: ['spec', 'status'],
  ServiceAccount: [],
  ServiceCIDR: ['spec'],
  StatefulSet: ['spec', 'status'],
  StorageClass: ['reclaimPolicy', 'volumeBindingMode'],
  ValidatingAdmissionPolicy: ['spec'],
  VolumeAttachment: ['status'],

  Container: ['image', 'imagePullPolicy', 'terminationMessagePath', 'terminationMessagePolicy'],
  ContainerPort: ['protocol'],
  CronJobSpec: ['concurrencyPolicy', 'failedJobsHistoryLimit', 'successfulJobsHistoryLimit', 'suspend'],
  DaemonSetSpec: ['revisionHistoryLimit', 'updateStrategy'],
  DaemonSetUpdateStrategy: ['type'],
  DeploymentSpec: ['progressDeadlineSeconds', 'replicas', 'revisionHistoryLimit', 'strategy'],
  DeploymentStrategy: ['type'],
  EphemeralContainer: ['image', 'imagePullPolicy', 'terminationMessagePath', 'terminationMessagePolicy'],
  HorizontalPodAutoscalerSpec: ['metrics', 'minReplicas'],
  JobSpec: ['backoffLimit', 'completionMode', 'parallelism', 'suspend'],
  PersistentVolumeClaimSpec: ['accessModes', 'resources', 'volumeMode'],
  PersistentVolumeSpec: ['accessModes', 'capacity', 'persistentVolumeReclaimPolicy', 'volumeMode'],
  PodSpec: [
    'dnsPolicy',
    'restartPolicy',
    'schedulerName',
    'securityContext',
    'terminationGracePeriodSeconds',
  ],
  PodTemplateSpec: ['metadata', 'spec'],
  Probe: ['failureThreshold', 'periodSeconds', 'successThreshold', 'timeoutSeconds'],
  ReplicaSetSpec: ['replicas', 'template'],
  ReplicationControllerSpec: ['replicas', 'selector', 'template'],
  ServicePort: ['protocol', 'targetPort'],
  ServiceSpec: ['sessionAffinity', 'type'],
  StatefulSetSpec: ['podManagementPolicy', 'replicas', 'revisionHistoryLimit', 'updateStrategy'],
  StatefulSetUpdateStrategy: ['type'],
}

/**
 * Fields that hold templates of other objects. The apiserver does not apply the defaults and validation of
 * the template's type to them.
 */
export const unprocessedFields: ReadonlySet<string> = new Set(['StatefulSetSpec.volumeClaimTemplates'])
