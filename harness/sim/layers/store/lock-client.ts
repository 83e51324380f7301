/**
 * Contends for one lock through etcd's Lock service. A holder's key must be the oldest under the lock's name.
 */
import { sometimes } from '../../../../lib/platform/instrumentation/coverage.ts'
import { GrpcError } from '../../../../lib/platform/grpc.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import { prefixEnd, StoreError } from '../../../../store/client/index.ts'
import { LockRequest, LockResponse, UnlockRequest } from '../../../../store/etcd-protocol/concurrency.ts'
import { bytesOf, binaryTextOf } from '../../../../store/model/key-space.ts'
import { showKeyValues } from '../../../../store/model/text.ts'
import type { Simulation } from '../../run/simulation.ts'
import type { SimStoreCluster } from './cluster.ts'

const name = '/lock'
const contenders = { key: bytesOf(`${name}/`), rangeEnd: prefixEnd(bytesOf(`${name}/`)) }
const options = { timeoutMs: 500 }

export async function contendForLock(
  { simulation, store }: { readonly simulation: Simulation; readonly store: SimStoreCluster },
  random: Random,
  untilMs: number,
): Promise<void> {
  const client = store.nativeClient(simulation.outside)
  const call = (method: string, request: Uint8Array): Promise<Uint8Array> =>
    store.withChannel(pick(random, store.names), (channel) =>
      channel.unary(`/v3lockpb.Lock/${method}`, request, options),
    )
  while (simulation.world.nowMs < untilMs) {
    try {
      const lease = await client.leaseGrant(2, options)
      const { key } = LockResponse.decode(
        await call('Lock', LockRequest.encode({ name: bytesOf(name), lease })),
      )
      const { kvs } = await client.range(
        { ...contenders, sort: { target: 'create', order: 'ascend' } },
        options,
      )
      // No older key may exist. The holder's own key may be missing, if its lease has expired since.
      if (kvs.findIndex((kv) => binaryTextOf(kv.key) === binaryTextOf(key)) > 0)
        simulation.violate(
          'locks',
          `${binaryTextOf(key)} got the lock, but is not the oldest of ${showKeyValues(kvs)}`,
        )
      sometimes('store: a lock is held while another client waits', kvs.length > 1)
      await simulation.sleep(random.int(150))
      await (random.int(2) === 0
        ? call('Unlock', UnlockRequest.encode({ key }))
        : client.leaseRevoke(lease, options))
    } catch (error) {
      if (!(error instanceof GrpcError || error instanceof StoreError)) throw error
    }
    await simulation.sleep(random.int(150))
  }
}
