/**
 * Carries TCP and UDP into another network namespace through a Unix socket. An unprivileged process cannot
 * create a route into a namespace, but both sides see the same file system.
 *
 * The client sends `tcp <host> <port>\n` and waits for `OK\n` or an error code; the stream follows. After
 * `udp <host> <port>\n`, each line is one datagram in base64. File permissions are the only access control.
 * A request for TCP may end with a range of source ports, such as `61000-61499`.
 */
import { createSocket } from 'node:dgram'
import { rmSync } from 'node:fs'
import { BlockList, createConnection, createServer, isIP, type Socket } from 'node:net'
import { createInterface } from 'node:readline'
import {
  type Address,
  type DatagramPort,
  formatAddress,
  type Network,
  NetworkError,
  type PortRange,
} from '../../network.ts'
import type { Component } from '../../platform.ts'
import { redirect, type HostFilter } from './agent-redirect.ts'
import { closeServer, socketErrorCodeOf, listen, trackSockets, wrapSocket } from './bytes.ts'
import { createHttpClient } from './http-client.ts'
import { watchPeer } from './silent-peers.ts'
import { shortPathOf } from './socket-path.ts'
import { dialFrom } from './source-ports.ts'

export interface Tunnel {
  readonly socketPath: string
  /** The destinations that are reached through the tunnel. */
  readonly cidrs: readonly string[]
}

const udpOpenTimeoutMs = 5_000

/** Returns `network` with HTTP/1.1, TCP and UDP to the tunnel's CIDRs redirected. */
export function withTunnel(network: Network, { socketPath, cidrs }: Tunnel): Network {
  const ranges = new BlockList()
  const familyOf = (host: string): 'ipv4' | 'ipv6' => (isIP(host) === 6 ? 'ipv6' : 'ipv4')
  for (const [first = '', length] of cidrs.map((cidr) => cidr.split('/')))
    ranges.addSubnet(first, Number(length), familyOf(first))
  const isRouted: HostFilter = (host) => isIP(host) !== 0 && ranges.check(host, familyOf(host))
  return {
    ...network,
    httpClient: (options) =>
      createHttpClient(options, (agent) =>
        redirect(agent, isRouted, (address) =>
          open(socketPath, 'tcp', { ...address, from: options.sourcePorts }, options.connectTimeoutMs),
        ),
      ),
    dialBytes: async (options) =>
      isRouted(options.address.host)
        ? wrapSocket(await open(socketPath, 'tcp', options.address, options.timeoutMs))
        : network.dialBytes(options),
    openDatagrams: async (options) =>
      redirectDatagrams(await network.openDatagrams(options), socketPath, isRouted, options.onDatagram),
  }
}

/** Serves the far end. Replaces a socket file that an earlier server left. */
export async function serveTunnel(socketPath: string): Promise<Component> {
  const server = createServer({ allowHalfOpen: true }, (client) => {
    client.on('error', () => client.destroy())
    onFirstLine(client, (line) => {
      const [, protocol, host = '', port, first, last] =
        /^(tcp|udp) (\S+) (\d+)(?: (\d{1,5})-(\d{1,5}))?$/.exec(line) ?? []
      const address = { host, port: Number(port) }
      const from = first ? { first: Number(first), last: Number(last) } : undefined
      if (isIP(host) === 0 || address.port < 1 || address.port > 65_535) client.end('EINVAL\n')
      else if (protocol === 'udp') forwardDatagrams(client, address)
      else
        dialFrom(from, { ...address, noDelay: true, allowHalfOpen: true }).then(
          (target) => forwardStream(client, target),
          (error: unknown) => client.end(`${socketErrorCodeOf(error)}\n`),
        )
    })
  })
  const clients = trackSockets(server)
  rmSync(socketPath, { force: true })
  const { path, release } = shortPathOf(socketPath)
  await listen(server, { host: path, port: 0 })
  return { close: () => closeServer(server, clients).then(release) }
}

function forwardStream(client: Socket, target: Socket): void {
  let isConnected = false
  const onConnect = (): void => {
    isConnected = true
    watchPeer(target)
    client.write('OK\n')
    client.pipe(target).pipe(client)
  }
  target.on('error', (error) =>
    isConnected ? client.destroy() : client.end(`${socketErrorCodeOf(error)}\n`),
  )
  client.on('close', () => (isConnected ? target.destroySoon() : target.destroy()))
  if (client.destroyed) target.destroy()
  else if (target.connecting) target.on('connect', onConnect)
  else onConnect()
}

function forwardDatagrams(client: Socket, { host, port }: Address): void {
  const target = createSocket(isIP(host) === 6 ? 'udp6' : 'udp4', (bytes) => writeDatagram(client, bytes))
  target.on('error', () => {}) // UDP may lose datagrams
  client.on('end', () => client.destroy()).on('close', () => target.close())
  client.write('OK\n')
  onDatagrams(client, (bytes) => target.send(bytes, port, host))
}

/** @throws NetworkError with the code that a direct connection would have had */
function open(
  socketPath: string,
  protocol: 'tcp' | 'udp',
  { from, ...address }: Address & { readonly from?: PortRange | undefined },
  timeoutMs: number,
): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const { path, release } = shortPathOf(socketPath)
    const socket = createConnection({ path, allowHalfOpen: true }).once('close', release)
    const fail = (code: string): void => {
      clearTimeout(timer)
      socket.destroy()
      const message = `cannot connect to ${formatAddress(address)} through the tunnel: ${code}`
      reject(new NetworkError({ code, message, maybeDelivered: false }))
    }
    const timer = setTimeout(fail, timeoutMs, 'ETIMEDOUT')
    socket.on('error', (error) => fail(socketErrorCodeOf(error)))
    socket.write(`${protocol} ${address.host} ${address.port}${from ? ` ${from.first}-${from.last}` : ''}\n`)
    onFirstLine(socket, (line) => {
      clearTimeout(timer)
      if (line === 'OK') resolve(socket)
      else fail(line)
    })
  })
}

function redirectDatagrams(
  port: DatagramPort,
  socketPath: string,
  isRouted: HostFilter,
  onDatagram: (bytes: Uint8Array, from: Address) => void,
): DatagramPort {
  const flows = new Map<string, Promise<Socket | undefined>>()
  const openFlow = async (to: Address): Promise<Socket | undefined> => {
    const socket = await open(socketPath, 'udp', to, udpOpenTimeoutMs).catch(() => undefined)
    const forget = (): void => {
      flows.delete(formatAddress(to))
    }
    if (socket === undefined) forget()
    else
      onDatagrams(socket.on('end', () => socket.destroy()).on('close', forget), (bytes) =>
        onDatagram(bytes, to),
      )
    return socket
  }
  return {
    address: port.address,
    send: (bytes, to) => {
      if (!isRouted(to.host)) return port.send(bytes, to)
      const flow = flows.get(formatAddress(to)) ?? openFlow(to)
      flows.set(formatAddress(to), flow)
      void flow.then((socket) => socket && writeDatagram(socket, bytes))
    },
    close: async () => {
      for (const flow of flows.values()) (await flow)?.destroy()
      await port.close()
    },
  }
}

/** Drops the datagram if the reader is behind. */
function writeDatagram(socket: Socket, bytes: Uint8Array): void {
  if (!socket.writableNeedDrain) socket.write(`${Buffer.from(bytes).toString('base64')}\n`)
}

function onDatagrams(socket: Socket, handler: (bytes: Uint8Array) => void): void {
  createInterface({ input: socket })
    .on('line', (line) => handler(Buffer.from(line, 'base64')))
    .on('error', () => socket.destroy())
}

/** Leaves the socket paused. The line is one short write, which a Unix socket never splits. */
function onFirstLine(socket: Socket, handler: (line: string) => void): void {
  socket.once('data', (chunk: Buffer) => {
    socket.pause()
    const end = chunk.indexOf('\n')
    socket.unshift(chunk.subarray(end + 1))
    handler(chunk.toString('latin1', 0, end))
  })
}
