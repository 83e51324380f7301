/** The names by which the invariants recognize the objects of a workload. */
export const csiClass = 'csi'
export const workloadZoneLabel = 'topology.kubernetes.io/zone'
/**
 * The zone of the nodes that send no heartbeat. With at most three nodes, a zone is never partially
 * disrupted, so its eviction rate is constant.
 */
export const silentZone = 'silent'
export const outOfServiceTaint = 'node.kubernetes.io/out-of-service'
/** The value of the label `app` on the pods whose disruption budget allows no disruption. */
export const protectedApp = 'protected'
