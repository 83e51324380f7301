/** The gRPC client over real sockets. */
import { connect as connectTcp, isIP, Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { GrpcChannel } from '../../grpc.ts'
import { createGrpcChannel } from '../../connections/http2/grpc-channel.ts'
import { type Address, formatAddress, NetworkError, socketPathOf, type TlsIdentity } from '../../network.ts'
import { socketErrorCodeOf } from './bytes.ts'
import { watchPeer } from './silent-peers.ts'
import { shortPathOf } from './socket-path.ts'
import { clientContext } from './tls-rules.ts'
import { forwardEvents, transportOver } from './transport.ts'

const defaultKeepAliveMs = 10_000

function connectUnix(socketPath: string): Socket {
  try {
    const { path, release } = shortPathOf(socketPath)
    return connectTcp({ path }).once('close', release)
  } catch (error) {
    if (!(error instanceof Error)) throw error
    return new Socket().destroy(error)
  }
}

function connect(address: Address, tls: Partial<TlsIdentity> | undefined): Socket {
  const path = socketPathOf(address)
  if (path !== undefined) return connectUnix(path)
  if (tls === undefined) return connectTcp({ ...address, noDelay: true })
  return connectTls({
    ...address,
    ...clientContext(tls),
    ALPNProtocols: ['h2'],
    ...(isIP(address.host) === 0 ? { servername: address.host } : {}),
  }).setNoDelay(true)
}

export function grpcChannel(options: {
  readonly address: Address
  readonly tls?: Partial<TlsIdentity> | undefined
  readonly connectTimeoutMs: number
  readonly messageBytesMax: number
  readonly keepAliveMs?: number
}): GrpcChannel {
  const { address, tls, connectTimeoutMs } = options
  return createGrpcChannel({
    isSecure: tls !== undefined,
    authority: socketPathOf(address) === undefined ? formatAddress(address) : 'localhost',
    messageBytesMax: options.messageBytesMax,
    keepAliveMs: options.keepAliveMs ?? defaultKeepAliveMs,
    setTimer: (delayMs, callback) => {
      const timer = setTimeout(callback, delayMs)
      return { cancel: () => clearTimeout(timer) }
    },
    dial: ({ onOpen, onFailed }) => {
      const socket = connect(address, tls)
      const finish = () => {
        clearTimeout(timer)
        socket.off('error', onError)
      }
      const fail = (code: string, message: string, cause?: unknown) => {
        finish()
        socket.on('error', () => {})
        socket.destroy()
        onFailed(
          new NetworkError({
            code,
            message: `cannot connect to ${formatAddress(address)}: ${message}`,
            maybeDelivered: false,
            cause,
          }),
        )
      }
      const onError = (error: Error) => fail(socketErrorCodeOf(error), error.message, error)
      const timer = setTimeout(
        () => fail('ETIMEDOUT', `timed out after ${connectTimeoutMs} ms`),
        connectTimeoutMs,
      )
      socket.on('error', onError)
      socket.once(tls === undefined ? 'connect' : 'secureConnect', () => {
        finish()
        watchPeer(socket)
        forwardEvents(socket, onOpen(transportOver(socket)))
      })
      return {
        abort: () => {
          finish()
          socket.on('error', () => {})
          socket.destroy()
        },
      }
    },
  })
}
