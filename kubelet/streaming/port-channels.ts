/**
 * Port-forward in the older WebSocket form, which the clients in JavaScript and Python speak:
 * `?ports=80&ports=443`, and for the n-th of them channel 2n with its data and 2n + 1 with errors. Each
 * channel begins with the port as two bytes, low one first. One connection to a port, which lives as long as
 * the WebSocket.
 * Source: kubelet `portforward/websocket.go`.
 */
import type { PodConnection } from '../network/pod-network.ts'
import { fromBase64, toBase64 } from './base64.ts'
import { forwardingProblem, type PortForwardOptions } from './port-forward.ts'
import type { WebSocket } from '../../platform/web-socket.ts'

const textProtocol = 'v4.base64.channel.k8s.io'
/** Best first; a client that names none speaks the binary one. */
export const portChannelProtocols = ['v4.channel.k8s.io', textProtocol, ''] as const

const dialTimeoutMs = 10_000
const portsMax = 100

/** The ports of a query; undefined when there is none or one is no port. */
export function portsOf(query: URLSearchParams): readonly number[] | undefined {
  const ports = query
    .getAll('ports')
    .flatMap((text) => text.split(','))
    .map(Number)
  const areValid = ports.every((port) => Number.isInteger(port) && port > 0 && port < 65_536)
  return areValid && ports.length > 0 && ports.length <= portsMax ? ports : undefined
}

/** Serves one client until it goes. */
export async function servePortChannels(
  socket: WebSocket,
  options: PortForwardOptions & { readonly ports: readonly number[]; readonly protocol: string },
): Promise<void> {
  const { ports, protocol, dial, tasks } = options
  const isText = protocol === textProtocol
  const send = (channel: number, bytes: Uint8Array): Promise<void> =>
    isText
      ? socket.writeText(`${String.fromCharCode('0'.charCodeAt(0) + channel)}${toBase64(bytes)}`)
      : socket.writeTo(channel, bytes)
  const pods: (PodConnection | undefined)[] = await Promise.all(
    ports.map(async (port, index) => {
      const greeting = Uint8Array.of(port & 0xff, port >> 8)
      await send(2 * index, greeting)
      await send(2 * index + 1, greeting)
      try {
        return await dial(port, dialTimeoutMs)
      } catch (error) {
        await send(2 * index + 1, new TextEncoder().encode(forwardingProblem(port, error)))
        return undefined
      }
    }),
  )
  for (const [index, pod] of pods.entries())
    if (pod) tasks.run('port-forward', () => pump(pod, (bytes) => send(2 * index, bytes)))
  try {
    for (let message = await socket.read(); message !== undefined; message = await socket.read()) {
      const channel = (message[0] ?? 0) - (isText ? '0'.charCodeAt(0) : 0)
      const rest = message.subarray(1)
      if (channel % 2 === 0)
        await pods[channel / 2]?.write(isText ? fromBase64(new TextDecoder().decode(rest)) : rest)
    }
  } finally {
    for (const pod of pods) pod?.cancel()
    await socket.close()
  }
}

/** From the pod to the client, until either is done. */
async function pump(pod: PodConnection, send: (bytes: Uint8Array) => Promise<void>): Promise<void> {
  try {
    for (let bytes = await pod.read(); bytes !== undefined; bytes = await pod.read()) await send(bytes)
  } catch {
    // A connection that is cut has ended, which this form of the protocol can't tell.
  }
}
