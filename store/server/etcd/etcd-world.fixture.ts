/** A simulated cluster seen through etcd's API. */
import { defined } from '../../../lib/platform/assert.ts'
import { ClusterFixture, type FixtureMember } from '../../cluster.fixture.ts'
import * as kv from '../../etcd-protocol/kv.ts'
import type { Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import { EtcdTestCalls, type TestCall } from './etcd-calls.fixture.ts'

export const bytesOfText = (text: string): Uint8Array => new TextEncoder().encode(text)
export const textOfBytes = (value: Uint8Array | undefined): string => new TextDecoder().decode(value)

export class EtcdWorld {
  readonly cluster: ClusterFixture

  constructor(options: ConstructorParameters<typeof ClusterFixture>[0]) {
    this.cluster = new ClusterFixture(options)
  }

  async start(): Promise<FixtureMember> {
    await this.cluster.start()
    const leader = await this.cluster.waitForLeader()
    await this.cluster.waitUntilFormed()
    return leader
  }

  /** Returns a caller for the given member, by default the leader. */
  at(member?: FixtureMember): EtcdTestCalls {
    return new EtcdTestCalls({
      handle: () => defined((member ?? this.cluster.leader())?.member, 'running member').etcd,
      runUntil: (isDone) => this.cluster.world.runUntil(isDone, 60_000),
    })
  }

  put(key: string, value: string, more: Written<typeof kv.PutRequest> = {}) {
    return this.at().unary('/etcdserverpb.KV/Put', [kv.PutRequest, kv.PutResponse], {
      key: bytesOfText(key),
      value: bytesOfText(value),
      ...more,
    })
  }

  range(request: Written<typeof kv.EtcdRangeRequest>, member?: FixtureMember) {
    return this.at(member).unary(
      '/etcdserverpb.KV/Range',
      [kv.EtcdRangeRequest, kv.EtcdRangeResponse],
      request,
    )
  }

  deleteRange(request: Written<typeof kv.DeleteRangeRequest>) {
    const messages = [kv.DeleteRangeRequest, kv.DeleteRangeResponse] as const
    return this.at().unary('/etcdserverpb.KV/DeleteRange', messages, request)
  }

  txn(request: kv.WrittenTxnRequest) {
    return this.at().unary('/etcdserverpb.KV/Txn', [kv.EtcdTxnRequest, kv.EtcdTxnResponse], request)
  }

  compact(revision: number): Promise<TestCall> {
    return this.at().raw('/etcdserverpb.KV/Compact', kv.CompactionRequest.encode({ revision }))
  }
}
