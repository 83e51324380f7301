/** Adapts `node:net` sockets to pull-based byte connections. */
import { createConnection, createServer, type Server, type Socket } from 'node:net'
import {
  type Address,
  type ByteConnection,
  type Listener,
  NetworkError,
  formatAddress,
  socketPathOf,
} from '../../network.ts'
import { descriptorOf } from './kernel-sockets.ts'
import { watchPeer } from './silent-peers.ts'

export function socketErrorCodeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : 'EIO'
}

export function remoteOf(socket: Socket): Address {
  return { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
}

/** Wraps a socket. `head` holds bytes that were read before (an upgraded connection). */
export function wrapSocket(socket: Socket, head?: Uint8Array): ByteConnection {
  const chunks: Uint8Array[] = head !== undefined && head.length > 0 ? [head] : []
  let wake: (() => void) | undefined
  let hasEnded = false
  let failure: Error | undefined
  const signal = () => {
    wake?.()
    wake = undefined
  }
  socket.pause()
  socket.on('data', (chunk: Buffer) => {
    chunks.push(chunk)
    // Pause only if no reader is waiting. A reader that keeps up then avoids a pause and a resume for each
    // chunk.
    if (wake === undefined) socket.pause()
    signal()
  })
  socket.on('end', () => {
    hasEnded = true
    signal()
  })
  socket.on('error', (error) => {
    // After the peer's end of the stream, an error concerns only writes.
    if (!hasEnded) failure = error
    signal()
  })
  socket.on('close', () => {
    hasEnded = true
    signal()
  })
  return {
    remote: remoteOf(socket),
    read: async () => {
      while (true) {
        const chunk = chunks.shift()
        if (chunk !== undefined) return chunk
        if (failure)
          throw new NetworkError({
            code: socketErrorCodeOf(failure),
            message: failure.message,
            maybeDelivered: true,
            cause: failure,
          })
        if (hasEnded) return undefined
        await new Promise<void>((resolve) => {
          wake = resolve
          socket.resume()
        })
      }
    },
    write: (bytes) =>
      new Promise((resolve, reject) => {
        socket.write(bytes, (error) => {
          if (error)
            reject(
              new NetworkError({
                code: socketErrorCodeOf(error),
                message: error.message,
                maybeDelivered: true,
                cause: error,
              }),
            )
          else resolve()
        })
      }),
    end: () => {
      socket.end()
    },
    cancel: () => {
      socket.destroy()
    },
  }
}

/** Starts a server and returns its port. @throws NetworkError naming the address */
export function listen(server: Server, address: Address, descriptor?: number): Promise<Address> {
  return new Promise((resolve, reject) => {
    server.once('error', (error) =>
      reject(
        new NetworkError({
          code: socketErrorCodeOf(error),
          message: `cannot listen on ${formatAddress(address)}: ${error.message}`,
          maybeDelivered: false,
          cause: error,
        }),
      ),
    )
    const path = socketPathOf(address)
    if (path === undefined) server.prependListener('connection', (socket) => watchPeer(socket))
    const ownAddress = path === undefined ? { host: address.host, port: address.port } : { path }
    server.listen(descriptor === undefined ? ownAddress : { fd: descriptor }, () => {
      const bound = server.address()
      resolve({ host: address.host, port: typeof bound === 'object' && bound ? bound.port : address.port })
    })
  })
}

/** Stops listening and destroys open sockets. */
export function closeServer(server: Server, sockets: ReadonlySet<Socket>): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve())
    for (const socket of sockets) socket.destroy()
  })
}

/** Tracks a server's open sockets. */
export function trackSockets(server: Server): ReadonlySet<Socket> {
  const sockets = new Set<Socket>()
  server.on('connection', (socket: Socket) => {
    sockets.add(socket)
    socket.on('close', () => sockets.delete(socket))
  })
  return sockets
}

export async function listenBytes(options: {
  readonly address: Address
  readonly descriptor?: number | undefined
  readonly onConnection: (connection: ByteConnection) => void
}): Promise<Listener> {
  const server = createServer({ noDelay: true, allowHalfOpen: true, pauseOnConnect: true }, (socket) =>
    options.onConnection(wrapSocket(socket)),
  )
  const sockets = trackSockets(server)
  const address = await listen(server, options.address, options.descriptor)
  return { address, descriptor: descriptorOf(server), close: () => closeServer(server, sockets) }
}

export function dialBytes(options: {
  readonly address: Address
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}): Promise<ByteConnection> {
  const { address, timeoutMs, signal } = options
  return new Promise((resolve, reject) => {
    const socket = createConnection({ ...address, noDelay: true, allowHalfOpen: true })
    const fail = (code: string, message: string, cause?: unknown) => {
      finish()
      socket.destroy()
      reject(
        new NetworkError({
          code,
          message: `cannot connect to ${formatAddress(address)}: ${message}`,
          maybeDelivered: false,
          cause,
        }),
      )
    }
    const onError = (error: Error) => fail(socketErrorCodeOf(error), error.message, error)
    const onAbort = () => fail('EABORTED', 'aborted', signal?.reason)
    const timer = setTimeout(() => fail('ETIMEDOUT', `timed out after ${timeoutMs} ms`), timeoutMs)
    const finish = () => {
      clearTimeout(timer)
      socket.off('error', onError)
      signal?.removeEventListener('abort', onAbort)
    }
    socket.once('error', onError)
    signal?.addEventListener('abort', onAbort, { once: true })
    socket.once('connect', () => {
      finish()
      watchPeer(socket)
      resolve(wrapSocket(socket))
    })
  })
}
