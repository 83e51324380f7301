/**
 * The etcd whose API this is: what clients look for a feature by. Kubernetes asks for progress of a watch
 * from 3.5.13 on. RangeStream, of 3.7, is served too; who knows it tries it.
 */
export const etcdVersion = '3.6.7'
/** The lowest version of all members. */
export const clusterVersion = '3.6.0'
