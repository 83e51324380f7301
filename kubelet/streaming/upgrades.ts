/**
 * Negotiates the protocol, SPDY/3.1 or WebSocket, for exec, attach, port-forward and logs. The protocols are
 * implemented in the other files of this directory.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import type { ByteSource, HttpRequest, HttpUpgrade } from '../../lib/platform/network.ts'
import { type CommandStreams, wantedStreams } from './command-streams.ts'
import { portChannelProtocols, portsOf, servePortChannels } from './port-channels.ts'
import {
  portForwardProtocol,
  type PortForwardOptions,
  servePortForward,
  tunnelProtocol,
} from './port-forward.ts'
import { connectionTransport, SpdySession } from './spdy-session.ts'
import { spdyCommandProtocols, SpdyStreams } from './spdy-streams.ts'
import { acceptHeaders, WebSocket } from '../../lib/platform/connections/web-socket.ts'
import { chooseProtocol, commandProtocols, WebSocketStreams } from './web-socket-streams.ts'
import { toBase64 } from '../../lib/platform/encoding/base64.ts'

export interface UpgradeRefusal {
  readonly status: number
  readonly message: string
}

const logProtocols = ['binary.k8s.io', 'base64.binary.k8s.io', ''] as const

function noneInCommon(offered: string | undefined, known: readonly string[]): UpgradeRefusal {
  const names = known.filter((name) => name !== '').join(', ')
  return { status: 400, message: `no subprotocol in common: offered ${offered ?? 'none'}, served ${names}` }
}

function spdyAccepted(protocol: string): Readonly<Record<string, string>> {
  return { connection: 'Upgrade', upgrade: 'SPDY/3.1', 'x-stream-protocol-version': protocol }
}

/** Upgrades an exec or attach request. `serve` runs once the client's streams are open. */
export function upgradeCommand(
  request: HttpRequest,
  options: {
    readonly query: URLSearchParams
    readonly clock: Clock
    /** Aborts when the kubelet stops. */
    readonly signal: AbortSignal
    readonly serve: (streams: CommandStreams) => Promise<void>
    /** Releases resources if the client never opens its streams. */
    readonly abandon: () => void
  },
): HttpUpgrade | UpgradeRefusal {
  const { query, clock, signal, serve, abandon } = options
  const wanted = wantedStreams(query)
  const run = async (opening: Promise<CommandStreams>, close: () => Promise<void>) => {
    let streams: CommandStreams
    try {
      streams = await opening
    } catch {
      abandon()
      return await close().catch(() => undefined)
    }
    await serve(streams)
  }
  const key = request.headers['sec-websocket-key']
  if (key !== undefined) {
    const offered = request.headers['sec-websocket-protocol']
    const protocol = chooseProtocol(offered, commandProtocols)
    if (protocol === undefined) return noneInCommon(offered, commandProtocols)
    return {
      status: 101,
      headers: acceptHeaders(key, protocol),
      serve: (connection) => {
        const socket = new WebSocket(connection)
        return run(WebSocketStreams.open(socket, protocol, wanted), () => socket.close())
      },
    }
  }
  const offered = request.headers['x-stream-protocol-version']
  const protocol = offered === undefined ? 'channel.k8s.io' : chooseProtocol(offered, spdyCommandProtocols)
  if (protocol === undefined) return noneInCommon(offered, spdyCommandProtocols)
  return {
    status: 101,
    headers: spdyAccepted(protocol),
    serve: (connection) => {
      const session = new SpdySession(connectionTransport(connection))
      const opening = SpdyStreams.open(session, { protocol, wanted, clock, signal })
      return run(opening, () => session.close())
    },
  }
}

/** Upgrades a port-forward request to SPDY, SPDY over WebSocket, or the legacy WebSocket protocol. */
export function upgradePortForward(
  request: HttpRequest,
  query: URLSearchParams,
  options: PortForwardOptions,
): HttpUpgrade | UpgradeRefusal {
  const key = request.headers['sec-websocket-key']
  if (key === undefined) {
    const offered = request.headers['x-stream-protocol-version']
    if (offered !== undefined && chooseProtocol(offered, [portForwardProtocol]) === undefined)
      return noneInCommon(offered, [portForwardProtocol])
    return {
      status: 101,
      headers: spdyAccepted(portForwardProtocol),
      serve: (connection) => servePortForward(new SpdySession(connectionTransport(connection)), options),
    }
  }
  const offered = request.headers['sec-websocket-protocol']
  const known = [tunnelProtocol, ...portChannelProtocols]
  const protocol = chooseProtocol(offered, known)
  if (protocol === undefined) return noneInCommon(offered, known)
  const headers = acceptHeaders(key, protocol)
  if (protocol === tunnelProtocol) {
    return {
      status: 101,
      headers,
      serve: (connection) => servePortForward(new SpdySession(new WebSocket(connection)), options),
    }
  }
  const ports = portsOf(query)
  if (ports === undefined)
    return {
      status: 400,
      message: 'query parameter "ports" is required, for example ports=80&ports=443',
    }
  return {
    status: 101,
    headers,
    serve: (connection) => servePortChannels(new WebSocket(connection), { ...options, ports, protocol }),
  }
}

/** Upgrades a log request to WebSocket. */
export function upgradeLog(request: HttpRequest, log: ByteSource): HttpUpgrade | UpgradeRefusal {
  const key = request.headers['sec-websocket-key']
  if (key === undefined)
    return { status: 400, message: 'logs are served over WebSocket or without an upgrade' }
  const offered = request.headers['sec-websocket-protocol']
  const protocol = chooseProtocol(offered, logProtocols)
  if (protocol === undefined) return noneInCommon(offered, logProtocols)
  return {
    status: 101,
    headers: acceptHeaders(key, protocol),
    serve: async (connection) => {
      const socket = new WebSocket(connection)
      // The client sends no data, so the read only detects a disconnect.
      const gone = socket.read().then(
        () => log.cancel(),
        () => log.cancel(),
      )
      for (let bytes = await log.read(); bytes !== undefined; bytes = await log.read())
        await (protocol === 'base64.binary.k8s.io' ? socket.writeText(toBase64(bytes)) : socket.write(bytes))
      await socket.close()
      await gone
    },
  }
}
