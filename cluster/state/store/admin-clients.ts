/** Clients with the administrator's credentials, each open for the duration of one callback. */
import { type ComponentClient, createApiClient } from '../../../lib/client/index.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { GrpcChannel } from '../../../lib/platform/grpc.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { clusterCalls, type ClusterCalls, clusterIdOf, type ListedMember } from '../../../store/index.ts'
import { storeTokenOf } from '../../definition/cluster-file.ts'
import { endpointOf } from '../../definition/configuration.ts'
import { etcdEndpoints } from './etcd-engine.ts'
import type { FoundCluster } from '../directory/location.ts'
import { clusterIdentity } from '../pki/identities.ts'
import { memberAddressesOf } from './store-members.ts'

const defaultTimeoutMs = 15_000
const messageBytesMax = 16 * 1024 * 1024

export interface StoreConnection {
  readonly channel: GrpcChannel
  readonly calls: ClusterCalls
  readonly members: readonly ListedMember[]
}

/**
 * Connects to the first store member that completes a linearizable read of the member list. That member has
 * applied every write acknowledged so far.
 * @throws Error if none does
 */
export async function withStoreMember<T>(
  platform: Platform,
  { cluster, dir }: FoundCluster,
  use: (connection: StoreConnection) => Promise<T>,
  timeoutMs: number = defaultTimeoutMs,
): Promise<T> {
  const { addresses, tls } = cluster.etcd
    ? etcdEndpoints(platform.files, cluster.etcd)
    : {
        addresses: memberAddressesOf(cluster).map(({ client }) => client),
        tls: clusterIdentity(platform.files, dir, 'admin-store', 'store-ca'),
      }
  const channels = addresses.map((address) =>
    platform.network.grpcChannel({ address, tls, connectTimeoutMs: timeoutMs, messageBytesMax }),
  )
  const connect = async (channel: GrpcChannel): Promise<StoreConnection> => {
    const calls = clusterCalls(channel, timeoutMs)
    const { clusterId, members } = await calls.list()
    // Check the cluster id. After a recovery or restore, the old and the new store share their CA and some of
    // their addresses.
    if (cluster.etcd === undefined && clusterId !== clusterIdOf(platform.crypto, storeTokenOf(cluster)))
      throw new Error('it belongs to another store')
    return { channel, calls, members }
  }
  try {
    return await use(
      await Promise.any(channels.map(connect)).catch(({ errors }: AggregateError) => {
        throw new Error(`no store member has a quorum (${messageOf(errors[0])})`)
      }),
    )
  } finally {
    for (const channel of channels) channel.close()
  }
}

export async function withApi<T>(
  platform: Platform,
  { cluster, dir }: FoundCluster,
  use: (api: ComponentClient) => Promise<T>,
): Promise<T> {
  const tls = clusterIdentity(platform.files, dir, 'admin')
  const api = createApiClient(platform, {
    servers: [endpointOf(cluster)],
    tls,
    userAgent: 'skedia-supervisor',
  })
  try {
    return await use(api)
  } finally {
    api.close()
  }
}
