/** Counts native requests as the gRPC calls that they correspond to, so that etcd's alerts cover them. */
import { type GrpcObserver, grpcCodes } from '../../../lib/platform/grpc.ts'
import { StoreError } from '../../client/store-client.ts'
import { grpcStatusOf } from '../etcd/errors.ts'
import { NotLeader } from '../responder.ts'

const methods: ReadonlyMap<unknown, string> = new Map([
  ['range', '/etcdserverpb.KV/Range'],
  ['arranged-range', '/etcdserverpb.KV/Range'],
  ['txn', '/etcdserverpb.KV/Txn'],
  ['compact', '/etcdserverpb.KV/Compact'],
  ['lease-grant', '/etcdserverpb.Lease/LeaseGrant'],
  ['lease-revoke', '/etcdserverpb.Lease/LeaseRevoke'],
  ['lease-keep-alive', '/etcdserverpb.Lease/LeaseKeepAlive'],
])

/** Returns a function to call with the request's result. */
export function countNativeCall(observer: GrpcObserver, requestType: unknown): (result: unknown) => void {
  const path = methods.get(requestType) ?? ''
  const startedMs = observer.onStart(path) ?? undefined
  return (result) => {
    const isError = result instanceof StoreError || result instanceof NotLeader
    observer.onEnd(path, isError ? grpcStatusOf(result).code : grpcCodes.ok, startedMs)
  }
}
