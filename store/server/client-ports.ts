/**
 * A member's listeners. Every client address serves the native protocol, etcd's gRPC and HTTP. Metrics
 * addresses serve only health and metrics.
 */
import {
  grpcCodes,
  type GrpcHandler,
  type GrpcObserver,
  type GrpcServerCall,
} from '../../lib/platform/grpc.ts'
import {
  type Address,
  asServerTls,
  type ClientListenOptions,
  formatAddress,
  type FrameConnection,
  type HttpHandler,
  type Listener,
  type Network,
  type ServerTls,
  type TlsIdentity,
} from '../../lib/platform/network.ts'
import { requestFrameBytesMax } from '../native-protocol.ts'

/** Allowance for gRPC overhead on top of the request size limit (etcd `grpcOverheadBytes`). */
export const grpcOverheadBytes = 512 * 1024

export interface ClientListener {
  /** Port 0 picks a free port. */
  readonly address: Address
  /** A `TlsIdentity` requires client certificates signed by its CA. `undefined` disables TLS. */
  readonly tls: TlsIdentity | ServerTls | undefined
  readonly isTlsOptional?: boolean
}

export interface ClientPortsOptions {
  readonly network: Network
  /** At least one. */
  readonly clients: readonly ClientListener[]
  readonly monitors: readonly ClientListener[]
  readonly onFrames: (connection: FrameConnection) => void
  readonly grpc: GrpcHandler
  readonly observer?: GrpcObserver
  readonly http: HttpHandler
  /** The handler for metrics ports. */
  readonly monitorHttp: HttpHandler
  readonly messageBytesMax: number
}

type Served = Pick<ClientListenOptions, 'onFrames' | 'grpc' | 'observer' | 'http'>

/** Handlers that reject native and gRPC clients on a metrics port. */
const nothing = {
  onFrames: (connection: FrameConnection) => connection.close(),
  grpc: (call: GrpcServerCall) =>
    call.finish({ code: grpcCodes.unimplemented, message: 'this port serves health and metrics only' }),
}

export interface ClientPorts {
  /** The bound address of the first client endpoint. */
  readonly address: Address
  close(): Promise<void>
}

function serverTls(tls: ClientListener['tls']): ServerTls | undefined {
  return tls === undefined || 'clientCertificates' in tls ? tls : asServerTls(tls, 'required')
}

/** As in etcd, an address that is listed with and without TLS serves both. */
function onePerAddress(endpoints: readonly ClientListener[]): Iterable<ClientListener> {
  const merged = new Map<string | number, ClientListener>()
  for (const [index, { address, tls }] of endpoints.entries()) {
    const key = address.port === 0 ? index : formatAddress(address)
    const known = merged.get(key)
    merged.set(key, { address, tls: tls ?? known?.tls, isTlsOptional: known?.isTlsOptional || !tls })
  }
  return merged.values()
}

/** @throws NetworkError if an address cannot be bound, after closing the other listeners */
export async function openClientPorts(options: ClientPortsOptions): Promise<ClientPorts> {
  const { network, onFrames, grpc, http, monitorHttp } = options
  const listeners: Listener[] = []
  const close = async () => {
    await Promise.all(listeners.map((listener) => listener.close()))
  }
  const { messageBytesMax, observer } = options
  const listen = async (endpoint: ClientListener, served: Served) => {
    const limits = { frameBytesMax: requestFrameBytesMax, messageBytesMax }
    listeners.push(
      await network.listenClients({ ...endpoint, tls: serverTls(endpoint.tls), ...limits, ...served }),
    )
  }
  try {
    for (const endpoint of onePerAddress(options.clients))
      await listen(endpoint, { onFrames, grpc, observer, http })
    for (const endpoint of options.monitors) await listen(endpoint, { ...nothing, http: monitorHttp })
  } catch (error) {
    await close()
    throw error
  }
  const [first] = listeners
  if (first === undefined) throw new Error('a member needs at least one client address')
  return { address: first.address, close }
}
