/**
 * The etcd version reported to clients, which use it to detect features. For example, Kubernetes requests
 * watch progress only from 3.5.13 on. RangeStream from etcd 3.7 is also served.
 */
export const etcdVersion = '3.6.14'
/** The lowest version of all members. */
export const clusterVersion = '3.6.0'
