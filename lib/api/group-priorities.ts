/**
 * API group priorities, which determine discovery order and thus how ambiguous short names resolve. Higher
 * values come first, and ties are sorted by name.
 *
 * Source: kubernetes cmd/kube-apiserver (aggregator's API service priorities), apiextensions-apiserver's
 * registration of custom resources.
 */
const builtIn: Readonly<Record<string, number>> = {
  '': 18_000,
  'apiregistration.k8s.io': 17_900,
  apps: 17_800,
  'events.k8s.io': 17_750,
  'authentication.k8s.io': 17_700,
  'authorization.k8s.io': 17_600,
  autoscaling: 17_500,
  batch: 17_400,
  'certificates.k8s.io': 17_300,
  'networking.k8s.io': 17_200,
  policy: 17_100,
  'rbac.authorization.k8s.io': 17_000,
  'storage.k8s.io': 16_800,
  'admissionregistration.k8s.io': 16_700,
  'apiextensions.k8s.io': 16_700,
  'scheduling.k8s.io': 16_600,
  'coordination.k8s.io': 16_500,
  'node.k8s.io': 16_300,
  'discovery.k8s.io': 16_200,
  'flowcontrol.apiserver.k8s.io': 16_100,
  'resource.k8s.io': 15_900,
}
/** The priority of all custom resource groups. */
const customGroupPriority = 1_000

/** The priority of a group: upstream's `groupPriorityMinimum`. */
export function groupPriority(group: string): number {
  return Object.hasOwn(builtIn, group) ? (builtIn[group] ?? customGroupPriority) : customGroupPriority
}

/** Ranks a group's own versions against aggregated ones. Most stable built-in versions have 15 upstream. */
export function versionPriority(group: string): number {
  return Object.hasOwn(builtIn, group) ? 15 : 100
}
