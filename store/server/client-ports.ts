/**
 * The ports of a member: what listens for clients serves the native protocol, etcd's gRPC and HTTP alike,
 * each on every address; what listens for monitoring serves health and metrics only.
 */
import { grpcCodes, type GrpcHandler, type GrpcObserver, type GrpcServerCall } from '../../platform/grpc.ts'
import {
  type Address,
  asServerTls,
  type ClientListenOptions,
  type FrameConnection,
  type HttpHandler,
  type Listener,
  type Network,
  type ServerTls,
  type TlsIdentity,
} from '../../platform/network.ts'
import { requestFrameBytesMax } from '../native-protocol.ts'

/** A gRPC message may be so much longer than the request that it carries (etcd `grpcOverheadBytes`). */
export const grpcOverheadBytes = 512 * 1024

export interface Endpoint {
  /** Port 0: any. */
  readonly address: Address
  /** A plain identity demands certificates of its authority. `undefined`: no TLS. */
  readonly tls: TlsIdentity | ServerTls | undefined
}

export interface ClientPortsOptions {
  readonly network: Network
  /** At least one. */
  readonly clients: readonly Endpoint[]
  readonly monitors: readonly Endpoint[]
  readonly onFrames: (connection: FrameConnection) => void
  readonly grpc: GrpcHandler
  readonly observer?: GrpcObserver
  readonly http: HttpHandler
  /** What is served to monitors. */
  readonly monitorHttp: HttpHandler
  readonly messageBytesMax: number
}

type Served = Pick<ClientListenOptions, 'onFrames' | 'grpc' | 'observer' | 'http'>

/** What a port of monitoring makes of clients. */
const nothing = {
  onFrames: (connection: FrameConnection) => connection.close(),
  grpc: (call: GrpcServerCall) =>
    call.finish({ code: grpcCodes.unimplemented, message: 'this port serves health and metrics only' }),
}

export interface ClientPorts {
  /** Where the first of the clients' endpoints listens. */
  readonly address: Address
  close(): Promise<void>
}

function serverTls(tls: Endpoint['tls']): ServerTls | undefined {
  return tls === undefined || 'clientCertificates' in tls ? tls : asServerTls(tls, 'required')
}

/** @throws NetworkError when an address cannot be listened on; none is left open then */
export async function openClientPorts(options: ClientPortsOptions): Promise<ClientPorts> {
  const { network, onFrames, grpc, http, monitorHttp } = options
  const listeners: Listener[] = []
  const close = async () => {
    await Promise.all(listeners.map((listener) => listener.close()))
  }
  const { messageBytesMax, observer } = options
  const listen = async ({ address, tls }: Endpoint, served: Served) => {
    const limits = { frameBytesMax: requestFrameBytesMax, messageBytesMax }
    listeners.push(await network.listenClients({ address, tls: serverTls(tls), ...limits, ...served }))
  }
  try {
    for (const endpoint of options.clients) await listen(endpoint, { onFrames, grpc, observer, http })
    for (const endpoint of options.monitors) await listen(endpoint, { ...nothing, http: monitorHttp })
  } catch (error) {
    await close()
    throw error
  }
  const [first] = listeners
  if (first === undefined) throw new Error('a member must listen somewhere')
  return { address: first.address, close }
}
