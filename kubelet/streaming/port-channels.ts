/**
 * The legacy WebSocket port-forward protocol, which the JavaScript and Python clients use. For the n-th port
 * in `?ports=80&ports=443`, channel 2n carries data and channel 2n + 1 carries errors. Each channel starts
 * with the port as a little-endian uint16. There is one connection per port, for the lifetime of the
 * WebSocket.
 * Source: kubelet `portforward/websocket.go`.
 */
import type { PodConnection } from '../network/pod-network.ts'
import { forwardingProblem, type PortForwardOptions } from './port-forward.ts'
import type { WebSocket } from '../../lib/platform/connections/web-socket.ts'
import { fromBase64, toBase64 } from '../../lib/platform/encoding/base64.ts'

const textProtocol = 'v4.base64.channel.k8s.io'
/** In order of preference. A client that offers no subprotocol uses the binary one. */
export const portChannelProtocols = ['v4.channel.k8s.io', textProtocol, ''] as const

const dialTimeoutMs = 10_000
const portsMax = 100

/** Returns undefined if the query has no ports or an invalid one. */
export function portsOf(query: URLSearchParams): readonly number[] | undefined {
  const ports = [...query.getAll('port'), ...query.getAll('ports')]
    .flatMap((text) => text.split(','))
    .map(Number)
  const areValid = ports.every((port) => Number.isInteger(port) && port > 0 && port < 65_536)
  return areValid && ports.length > 0 && ports.length <= portsMax ? ports : undefined
}

/** Serves a client until it disconnects. */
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

/** Copies from the pod to the client until either side closes. */
async function pump(pod: PodConnection, send: (bytes: Uint8Array) => Promise<void>): Promise<void> {
  try {
    for (let bytes = await pod.read(); bytes !== undefined; bytes = await pod.read()) await send(bytes)
  } catch {
    // This protocol has no way to signal that a connection was closed.
  }
}
