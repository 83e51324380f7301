/** Opens an administrator's client of a cluster's store. */
import type { Platform } from '../../../lib/platform/platform.ts'
import { createStoreClient, type StoreClient } from '../../../store/client/index.ts'
import type { FoundCluster } from '../directory/location.ts'
import { renewingIdentity } from '../pki/identities.ts'
import { openEtcdEngine } from './etcd-engine.ts'
import { memberAddressesOf } from './store-members.ts'

/** The cluster's own store, or the etcd that it uses. */
export function openStoreOf(platform: Platform, found: FoundCluster): StoreClient {
  const { cluster, dir } = found
  if (cluster.etcd) return openEtcdEngine(platform, cluster.etcd)
  return createStoreClient(platform, {
    endpoints: memberAddressesOf(cluster).map(({ client }) => client),
    tls: renewingIdentity(platform, dir, 'admin-store', 'store-ca'),
  })
}
