/** Every workload. */
import {
  cronJobsWorkload,
  daemonSetsWorkload,
  deploymentsWorkload,
  jobsWorkload,
  replicaSetsWorkload,
  replicationWorkload,
  statefulSetsWorkload,
} from './applications.ts'
import {
  containersWorkload,
  endpointsWorkload,
  nodesWorkload,
  schedulingWorkload,
  volumesWorkload,
} from './infrastructure.ts'
import {
  credentialsWorkload,
  disruptionWorkload,
  namespacesWorkload,
  ownershipWorkload,
  quotaWorkload,
} from './policies.ts'
import {
  admissionWorkload,
  allocationsWorkload,
  objectsWorkload,
  podRequestsWorkload,
  subresourcesWorkload,
} from './requests.ts'
import type { Workload } from './workload.ts'

/** For apiservers alone. Most of these do a controller's or a kubelet's work themselves. */
export const requestWorkloads: readonly Workload[] = [
  objectsWorkload,
  podRequestsWorkload,
  allocationsWorkload,
  admissionWorkload,
  subresourcesWorkload,
]

/** For a cluster with controllers, a scheduler and kubelets. */
export const clusterWorkloads: readonly Workload[] = [
  replicaSetsWorkload,
  deploymentsWorkload,
  statefulSetsWorkload,
  jobsWorkload,
  schedulingWorkload,
  containersWorkload,
  ownershipWorkload,
  daemonSetsWorkload,
  volumesWorkload,
  nodesWorkload,
  endpointsWorkload,
  quotaWorkload,
  disruptionWorkload,
  namespacesWorkload,
  cronJobsWorkload,
  replicationWorkload,
  credentialsWorkload,
]

export const workloads: readonly Workload[] = [...requestWorkloads, ...clusterWorkloads]
