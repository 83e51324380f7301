/** UDP over `node:dgram`. */
import { createSocket } from 'node:dgram'
import { isIPv6 } from 'node:net'
import { type DatagramPort, formatAddress, type Network, NetworkError } from '../../network.ts'
import { socketErrorCodeOf } from './bytes.ts'

type DatagramOptions = Parameters<Network['openDatagrams']>[0] & {
  /** Receives errors thrown by the handler. */
  readonly onError: (error: unknown) => void
}

/** @throws NetworkError naming the address */
export function openDatagrams(options: DatagramOptions): Promise<DatagramPort> {
  const { address, isShared = false, onDatagram, onError } = options
  const socket = createSocket({ type: isIPv6(address.host) ? 'udp6' : 'udp4', reuseAddr: isShared })
  socket.on('message', (bytes, { address: host, port }) => {
    try {
      onDatagram(bytes, { host, port })
    } catch (error) {
      onError(error)
    }
  })
  return new Promise((resolve, reject) => {
    socket.once('error', (error) => {
      socket.close()
      const message = `cannot open UDP ${formatAddress(address)}: ${error.message}`
      reject(
        new NetworkError({ code: socketErrorCodeOf(error), message, maybeDelivered: false, cause: error }),
      )
    })
    socket.bind({ address: address.host, port: address.port }, () => {
      socket.removeAllListeners('error')
      socket.on('error', () => {}) // a failed send is just a lost datagram
      let closed: Promise<void> | undefined
      resolve({
        address: { host: address.host, port: socket.address().port },
        send: (bytes, to) => {
          if (closed === undefined) socket.send(bytes, to.port, to.host, () => {})
        },
        close: () => {
          closed ??= new Promise((done) => socket.close(() => done()))
          return closed
        },
      })
    })
  })
}
