/** Every workload. */
import { accessWorkload, certificatesWorkload } from './access.ts'
import {
  cronJobsWorkload,
  daemonSetsWorkload,
  deploymentsWorkload,
  withScriptedRollouts,
  jobsWorkload,
  removeStuckRollouts,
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
  taintBriefly,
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
import {
  daemonSetRollouts,
  keepClaims,
  keepFinishedJob,
  keepJobs,
  keepPod,
  replaceOwner,
  runOnce,
  scaleBackUp,
} from './second-thoughts.ts'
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
import type { SimWorkload } from './workload.ts'

function withVerbs(workload: SimWorkload, verbs: SimWorkload['verbs']): SimWorkload {
  return { ...workload, verbs: { ...workload.verbs, ...verbs } }
}

/** For apiservers alone. Most of these do a controller's or a kubelet's work themselves. */
export const requestWorkloads: readonly SimWorkload[] = [
  objectsWorkload,
  podRequestsWorkload,
  allocationsWorkload,
  admissionWorkload,
  subresourcesWorkload,
  customResourcesWorkload,
  accessWorkload,
]

/** For a cluster with controllers, a scheduler and simulated kubelets. Real clusters get no variants. */
export const clusterWorkloads: readonly SimWorkload[] = [
  {
    ...withVerbs(replicaSetsWorkload, { 'keep-pod': keepPod, 'replace-owner': replaceOwner }),
    variants: replicaSetVariants,
  },
  { ...withScriptedRollouts(deploymentsWorkload), variants: deploymentVariants },
  { ...withVerbs(statefulSetsWorkload, rolloutVerbs), variants: statefulSetVariants },
  {
    ...withVerbs(jobsWorkload, { 'run-once': runOnce, 'keep-finished': keepFinishedJob }),
    variants: jobVariants,
  },
  { ...schedulingWorkload, variants: schedulingVariants },
  { ...containersWorkload, variants: containerVariants },
  withHandOvers(ownershipWorkload),
  {
    ...withVerbs(daemonSetsWorkload, daemonSetRollouts),
    variants: daemonSetVariants,
    finish: removeStuckRollouts,
  },
  { ...volumesWorkload, variants: volumeVariants },
  { ...withVerbs(nodesWorkload, { 'taint-briefly': taintBriefly }), variants: taintVariants },
  { ...withVerbs(endpointsWorkload, { import: importService }), variants: serviceVariants },
  { ...quotaWorkload, variants: quotaVariants },
  disruptionWorkload,
  namespacesWorkload,
  { ...withVerbs(cronJobsWorkload, { 'keep-jobs': keepJobs }), variants: cronJobVariants },
  { ...replicationWorkload, variants: replicationVariants },
  credentialsWorkload,
  certificatesWorkload,
  devicesWorkload,
  attributesWorkload,
]

/** For a cluster on the model API, which also has a CSI driver and in which minutes pass quickly. */
export const modelWorkloads: readonly SimWorkload[] = [
  ...clusterWorkloads,
  csiWorkload,
  outagesWorkload,
  preemptionWorkload,
  customOwnersWorkload,
  {
    ...withVerbs(claimTemplatesWorkload, { 'keep-claims': keepClaims, 'scale-back-up': scaleBackUp }),
    variants: claimTemplateVariants,
  },
  networkPoliciesWorkload,
]

export const simWorkloads: readonly SimWorkload[] = [...requestWorkloads, ...modelWorkloads]
