/** Relays one TCP or UDP port of the host into the cluster. */
import type { Timer } from '../../../lib/platform/clock.ts'
import {
  type Address,
  type ByteConnection,
  type DatagramPort,
  NetworkError,
} from '../../../lib/platform/network.ts'
import type { Component, Platform } from '../../../lib/platform/platform.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import type { EndpointChooser } from './endpoint-chooser.ts'
import { type PublishedEndpoint, permits, type PublishedPort } from './published-ports.ts'
import { splice } from './splice.ts'

export type RelayPlatform = Pick<Platform, 'clock' | 'network' | 'log'>

interface Route {
  /** Returns the port's latest definition. */
  readonly current: () => PublishedPort
  readonly chooser: EndpointChooser
}

/** The timeouts of further attempts to connect, after each endpoint has had one short attempt. */
const dialTimeoutsMs = [250, 250, 250, 250, 500, 500, 500, 500, 1_000, 1_000, 2_000, 4_000]
/** A client with session affinity waits longer for its own endpoint. */
const affinityTimeoutMs = 2_000
const udpIdleMs = 30_000
/** The limit of UDP flows per port. A further flow replaces the flow that has been idle longest. */
const udpFlowsMax = 256

/** Each TCP connection is a task of `connections`. @throws NetworkError if the port cannot be opened */
export function openPortRelay(
  platform: RelayPlatform,
  route: Route,
  connections: TaskGroup,
): Promise<Component> {
  const { protocol, listen } = route.current()
  if (protocol === 'UDP') return relayDatagrams(platform, route)
  return platform.network.listenBytes({
    address: listen,
    onConnection: (client) =>
      connections.run('connection', async (signal) => {
        const { host } = client.remote
        const upstream = permits(route.current(), host)
          ? await dial(platform, route, host, signal)
          : undefined
        if (upstream) await splice(client, upstream, signal)
        else client.cancel()
      }),
  })
}

/** Tries the endpoints in turn. Undefined if none accepts. */
async function dial(
  { network }: RelayPlatform,
  { current, chooser }: Route,
  client: string,
  signal: AbortSignal,
): Promise<ByteConnection | undefined> {
  const port = current()
  const queue = [...chooser.choose(port, client)]
  const firstRound = queue.map((_, at) => (at === 0 && port.affinitySeconds ? affinityTimeoutMs : 250))
  for (const timeoutMs of [...firstRound, ...dialTimeoutsMs]) {
    const endpoint = queue.shift()
    if (endpoint === undefined || signal.aborted) break
    try {
      return await network.dialBytes({ address: addressOf(endpoint), timeoutMs, signal })
    } catch (error) {
      if (error instanceof NetworkError && error.code !== 'ECONNREFUSED') queue.push(endpoint)
      const next = queue[0] && chooser.leave(port, client, { from: endpoint, to: queue[0] })
      if (next && next !== queue[0]) queue.unshift(next)
    }
  }
  return undefined
}

interface Flow {
  readonly endpoint: PublishedEndpoint
  readonly port: Promise<DatagramPort>
  usedMs: number
  timer?: Timer
}

/** Each client gets its own upstream port, so that replies can be routed back. */
async function relayDatagrams(
  { network, clock, log }: RelayPlatform,
  { current, chooser }: Route,
): Promise<Component> {
  const flows = new Map<string, Flow>()
  const tasks = new TaskGroup((error) => log.debug('cannot relay a datagram', { error }))
  const end = (key: string): void => {
    const flow = flows.get(key)
    flows.delete(key)
    flow?.timer?.cancel()
    if (flow) tasks.run('close', async () => (await flow.port).close())
  }
  const endIfIdle = (key: string, flow: Flow): void => {
    const leftMs = flow.usedMs + udpIdleMs - clock.monotonicMs()
    if (leftMs > 0) flow.timer = clock.setTimer(leftMs, () => endIfIdle(key, flow))
    else end(key)
  }
  const open = (client: Address, key: string): Flow | undefined => {
    end(key)
    const [endpoint] = chooser.choose(current(), client.host)
    if (endpoint === undefined) return undefined
    if (flows.size >= udpFlowsMax)
      end([...flows].reduce((one, other) => (other[1].usedMs < one[1].usedMs ? other : one))[0])
    const onDatagram = (bytes: Uint8Array, from: Address): void => {
      if (from.host !== endpoint.ip || from.port !== endpoint.port) return
      flow.usedMs = clock.monotonicMs()
      front.send(bytes, client)
    }
    const address = { host: endpoint.ip.includes(':') ? '::' : '0.0.0.0', port: 0 }
    const flow: Flow = {
      endpoint,
      port: network.openDatagrams({ address, onDatagram }),
      usedMs: clock.monotonicMs(),
    }
    flow.port.catch(() => flows.get(key) === flow && end(key))
    flows.set(key, flow)
    endIfIdle(key, flow)
    return flow
  }
  const front = await network.openDatagrams({
    address: current().listen,
    onDatagram: (bytes, from) => {
      if (!permits(current(), from.host)) return
      const key = `${from.host} ${from.port}`
      const known = flows.get(key)
      const flow = known && chooser.keeps(current(), known.endpoint) ? known : open(from, key)
      if (flow === undefined) return
      flow.usedMs = clock.monotonicMs()
      const copied = bytes.slice()
      tasks.run('datagram', async () => (await flow.port).send(copied, addressOf(flow.endpoint)))
    },
  })
  return {
    close: async () => {
      await front.close()
      for (const key of flows.keys()) end(key)
      await tasks.close()
    },
  }
}

function addressOf({ ip, port }: PublishedEndpoint): Address {
  return { host: ip, port }
}
