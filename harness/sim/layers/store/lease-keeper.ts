/**
 * Renews a lease through different members. The lease must last for the TTL in each acknowledged renewal,
 * even across a leader change.
 */
import { GrpcError } from '../../../../lib/platform/grpc.ts'
import { pick } from '../../../../lib/platform/random.ts'
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseIdRequest,
  LeaseKeepAliveResponse,
} from '../../../../store/etcd-protocol/lease.ts'
import type { Simulation } from '../../run/simulation.ts'
import type { SimStoreCluster } from './cluster.ts'

const ttlSeconds = 2
/** The tolerance for an early expiry. The store counts whole milliseconds, and each leader rounds again. */
const roundingMs = 10

/** Runs until the simulation ends. `clockRateMax` is the highest rate of any member's clock. */
export async function keepLease(
  simulation: Simulation,
  store: SimStoreCluster,
  clockRateMax: number,
): Promise<never> {
  const { world } = simulation
  const random = world.random.fork('lease keeper')
  const call = (method: string, request: Uint8Array): Promise<Uint8Array> =>
    store.withChannel(pick(random, store.names), (channel) =>
      channel.unary(`/etcdserverpb.Lease/${method}`, request, { timeoutMs: 500 }),
    )
  let lease: { readonly id: string; safeUntilMs: number } | undefined
  for (;;) {
    await simulation.sleep(lease ? random.int(1800) : 200)
    const callMs = world.nowMs
    const endOf = (seconds: number): number => callMs + (seconds * 1000) / clockRateMax - roundingMs
    try {
      if (!lease) {
        const { id } = LeaseGrantResponse.decode(
          await call('LeaseGrant', LeaseGrantRequest.encode({ ttl: ttlSeconds })),
        )
        lease = { id, safeUntilMs: endOf(ttlSeconds) }
        continue
      }
      const { ttl } = LeaseKeepAliveResponse.decode(
        await call('LeaseKeepAlive', LeaseIdRequest.encode(lease)),
      )
      if (ttl > 0) lease.safeUntilMs = Math.max(lease.safeUntilMs, endOf(ttl))
      else if (world.nowMs >= lease.safeUntilMs) lease = undefined
      else
        simulation.violate(
          'leases',
          `lease ${lease.id} expired ${Math.ceil(lease.safeUntilMs - world.nowMs)} ms before its renewed TTL`,
        )
    } catch (error) {
      if (!(error instanceof GrpcError)) throw error
    }
  }
}
