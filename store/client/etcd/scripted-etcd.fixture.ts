/** Simulated etcd members with scripted responses. */
import type { GrpcServerCall } from '../../../lib/platform/grpc.ts'
import { grpcCodes } from '../../../lib/platform/grpc.ts'
import { type SimProcess, SimWorld } from '../../../lib/platform/sim/index.ts'
import { StatusResponse } from '../../etcd-protocol/maintenance.ts'
import type { Read, Written } from '../../../lib/platform/encoding/protobuf/message.ts'
import { EtcdWatchRequest, WatchResponse } from '../../etcd-protocol/watch.ts'
import type { StoreClient } from '../store-client.ts'
import { createEtcdClient } from './etcd-client.ts'

export const port = 2379

/** One watch stream that the client has opened. */
export interface ScriptedStream {
  readonly member: string
  readonly requests: Read<typeof EtcdWatchRequest>[]
  readonly metadata: Readonly<Record<string, string>>
  send(response: Written<typeof WatchResponse>): void
  sendBytes(bytes: Uint8Array): void
  end(message: string): void
}

export class ScriptedEtcd {
  readonly world = new SimWorld(1n)
  readonly streams: ScriptedStream[] = []
  /** The calls received, such as `m1 KV/Txn`. */
  readonly calls: string[] = []
  /** Handles calls other than status and watch. */
  onCall: (call: GrpcServerCall, member: string) => void = (call) =>
    call.finish({ code: grpcCodes.unimplemented, message: 'not scripted' })
  /** Handles range calls. Defaults to `onCall`. */
  onRange: ((call: GrpcServerCall, message: Uint8Array) => void) | undefined
  /** Called for each message of a watch stream. */
  onWatch: (request: Read<typeof EtcdWatchRequest>, stream: ScriptedStream) => void = () => {}
  version = '3.5.21'
  refusesStatus = false
  raftTerm = 2
  clusterIds: Readonly<Record<string, string>> = {}
  readonly processes = new Map<string, SimProcess>()

  async start(names: readonly string[]): Promise<void> {
    for (const name of names) await this.startMember(name)
  }

  async startMember(name: string): Promise<void> {
    const process = this.world.startProcess({ name, machine: this.world.machine(name) })
    this.processes.set(name, process)
    const listening = process.platform.network.listenClients({
      address: { host: name, port },
      tls: undefined,
      frameBytesMax: 1024,
      onFrames: () => {},
      http: { request: () => Promise.resolve({ status: 404, headers: {} }) },
      grpc: (call) => this.#call(call, name),
      messageBytesMax: 64 * 1024 * 1024,
    })
    await this.settle(listening)
  }

  client(names: readonly string[]): StoreClient {
    const { platform } = this.world.startProcess({ name: 'client', machine: this.world.machine('client') })
    return createEtcdClient(platform, { endpoints: names.map((host) => ({ host, port })) })
  }

  #call(call: GrpcServerCall, member: string): void {
    const path = call.path.replace('/etcdserverpb.', '')
    if (path === 'Watch/Watch') {
      this.#watch(call, member)
      return
    }
    call.onMessage = (message) => {
      if (path === 'Maintenance/Status') {
        if (this.refusesStatus)
          return call.finish({ code: grpcCodes.permissionDenied, message: 'etcdserver: permission denied' })
        const clusterId = this.clusterIds[member] ?? '00000000000000c1'
        call.reply(
          StatusResponse.encode({
            header: { clusterId },
            version: this.version,
            raftTerm: this.raftTerm,
            leader: '0000000000000001',
          }),
        )
        return
      }
      this.calls.push(`${member} ${path}`)
      if (path === 'KV/Range' && this.onRange) this.onRange(call, message)
      else this.onCall(call, member)
    }
  }

  #watch(call: GrpcServerCall, member: string): void {
    const stream: ScriptedStream = {
      member,
      requests: [],
      metadata: call.metadata,
      send: (response) => call.send(WatchResponse.encode(response)),
      sendBytes: (bytes) => call.send(bytes),
      end: (message) => call.finish({ code: grpcCodes.unavailable, message }),
    }
    this.streams.push(stream)
    call.onMessage = (bytes) => {
      const request = EtcdWatchRequest.decode(bytes)
      stream.requests.push(request)
      this.onWatch(request, stream)
    }
  }

  /** Runs the world until the promise settles. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    return await this.world.settle(promise, 60_000, 1)
  }
}
