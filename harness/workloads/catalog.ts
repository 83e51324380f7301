/** Every workload. */
import { accessWorkload, certificatesWorkload } from './access.ts'
import {
  cronJobsWorkload,
  daemonSetsWorkload,
  deploymentsWorkload,
  withScriptedRollouts,
  jobsWorkload,
  replicaSetsWorkload,
  replicationWorkload,
  statefulSetsWorkload,
} from './applications.ts'
import { csiWorkload } from './csi.ts'
import { customOwnersWorkload } from './custom-owners.ts'
import { attributesWorkload, devicesWorkload } from './devices.ts'
import {
  containersWorkload,
  endpointsWorkload,
  importService,
  nodesWorkload,
  schedulingWorkload,
  volumesWorkload,
} from './infrastructure.ts'
import { networkPoliciesWorkload } from './network-policies.ts'
import { outagesWorkload } from './outages.ts'
import {
  credentialsWorkload,
  disruptionWorkload,
  namespacesWorkload,
  ownershipWorkload,
  withHandOvers,
  quotaWorkload,
} from './policies.ts'
import { preemptionWorkload } from './preemption.ts'
import {
  admissionWorkload,
  allocationsWorkload,
  customResourcesWorkload,
  objectsWorkload,
  podRequestsWorkload,
  subresourcesWorkload,
} from './requests.ts'
import { claimTemplatesWorkload, rolloutVerbs } from './stateful-sets.ts'
import {
  claimTemplateVariants,
  cronJobVariants,
  daemonSetVariants,
  deploymentVariants,
  jobVariants,
  replicaSetVariants,
  replicationVariants,
  statefulSetVariants,
  taintVariants,
} from './variants/owners.ts'
import { containerVariants, schedulingVariants } from './variants/pods.ts'
import { quotaVariants, serviceVariants, volumeVariants } from './variants/resources.ts'
import type { Workload } from './workload.ts'

/** For apiservers alone. Most of these do a controller's or a kubelet's work themselves. */
export const requestWorkloads: readonly Workload[] = [
  objectsWorkload,
  podRequestsWorkload,
  allocationsWorkload,
  admissionWorkload,
  subresourcesWorkload,
  customResourcesWorkload,
  accessWorkload,
]

/** For a cluster with controllers, a scheduler and simulated kubelets. Real clusters get no variants. */
export const clusterWorkloads: readonly Workload[] = [
  { ...replicaSetsWorkload, variants: replicaSetVariants },
  { ...withScriptedRollouts(deploymentsWorkload), variants: deploymentVariants },
  {
    ...statefulSetsWorkload,
    verbs: { ...statefulSetsWorkload.verbs, ...rolloutVerbs },
    variants: statefulSetVariants,
  },
  { ...jobsWorkload, variants: jobVariants },
  { ...schedulingWorkload, variants: schedulingVariants },
  { ...containersWorkload, variants: containerVariants },
  withHandOvers(ownershipWorkload),
  { ...daemonSetsWorkload, variants: daemonSetVariants },
  { ...volumesWorkload, variants: volumeVariants },
  { ...nodesWorkload, variants: taintVariants },
  {
    ...endpointsWorkload,
    verbs: { ...endpointsWorkload.verbs, import: importService },
    variants: serviceVariants,
  },
  { ...quotaWorkload, variants: quotaVariants },
  disruptionWorkload,
  namespacesWorkload,
  { ...cronJobsWorkload, variants: cronJobVariants },
  { ...replicationWorkload, variants: replicationVariants },
  credentialsWorkload,
  certificatesWorkload,
  devicesWorkload,
  attributesWorkload,
]

/** For a cluster on the model API, which also has a CSI driver and in which minutes pass quickly. */
export const modelWorkloads: readonly Workload[] = [
  ...clusterWorkloads,
  csiWorkload,
  outagesWorkload,
  preemptionWorkload,
  customOwnersWorkload,
  { ...claimTemplatesWorkload, variants: claimTemplateVariants },
  networkPoliciesWorkload,
]

export const workloads: readonly Workload[] = [...requestWorkloads, ...modelWorkloads]
