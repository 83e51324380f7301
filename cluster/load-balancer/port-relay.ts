/** Relays one TCP or UDP port of the host into the cluster. */
import { sleep } from '../../platform/clock.ts'
import { type Address, type ByteConnection, type DatagramPort, NetworkError } from '../../platform/network.ts'
import type { Component, Platform } from '../../platform/platform.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import { splice } from './splice.ts'
import { permits, type PublishedPort } from './published-ports.ts'

export type RelayPlatform = Pick<Platform, 'clock' | 'network' | 'log'>

/**
 * The timeouts of successive attempts to connect. Until a lost machine is noticed, nodes send a share of the
 * connections to its pods, and each attempt is a new draw.
 */
const dialTimeoutsMs = [250, 250, 250, 250, 500, 500, 500, 500, 1_000, 1_000, 2_000, 4_000]
const udpIdleMs = 30_000
/** If no reply has come for this long since a client's first datagram, new clients use the next target. */
const udpReplyMs = 500
/** The limit of UDP clients per port. Datagrams from further clients are dropped. */
const udpClientsMax = 256

/**
 * `current` returns the port's latest definition. TCP connections run in `connections`.
 * @throws NetworkError if the port cannot be opened
 */
export function openRelay(
  platform: RelayPlatform,
  current: () => PublishedPort,
  connections: TaskGroup,
): Promise<Component> {
  const { protocol, listen } = current()
  if (protocol === 'UDP') return relayDatagrams(platform, current)
  const dial = dialer(platform, current)
  return platform.network.listenBytes({
    address: listen,
    onConnection: (client) =>
      connections.run('connection', async (signal) => {
        const upstream = permits(current(), client.remote.host) ? await dial(signal) : undefined
        if (upstream) await splice(client, upstream, signal)
        else client.cancel()
      }),
  })
}

/** Tries the targets in turn, from the last one that accepted. Undefined if none does. */
function dialer(
  { network }: RelayPlatform,
  current: () => PublishedPort,
): (signal: AbortSignal) => Promise<ByteConnection | undefined> {
  let lastHost: string | undefined
  return async (signal) => {
    const targets = current().targets()
    const start = Math.max(
      0,
      targets.findIndex(({ host }) => host === lastHost),
    )
    const queue = [...targets.slice(start), ...targets.slice(0, start)]
    // Every target gets an attempt, since a node without a local endpoint may drop the connection.
    for (const timeoutMs of [...targets.map(() => 250), ...dialTimeoutsMs]) {
      const address = queue.shift()
      if (address === undefined || signal.aborted) break
      try {
        const connection = await network.dialBytes({ address, timeoutMs, signal })
        lastHost = address.host
        return connection
      } catch (error) {
        if (error instanceof NetworkError && error.code !== 'ECONNREFUSED') queue.push(address)
      }
    }
    return undefined
  }
}

interface Flow {
  readonly target: Address
  readonly port: Promise<DatagramPort>
  usedMs: number
}

/** Each client gets its own upstream port, so that replies can be routed back. */
async function relayDatagrams(
  { network, clock, log }: RelayPlatform,
  current: () => PublishedPort,
): Promise<Component> {
  const flows = new Map<string, Flow>()
  const tasks = new TaskGroup((error) => log.debug('cannot relay a datagram', { error }))
  let turn = 0
  let unansweredSinceMs: number | undefined
  const nextOf = (targets: readonly Address[]): Address | undefined => {
    const nowMs = clock.monotonicMs()
    unansweredSinceMs ??= nowMs
    if (nowMs - unansweredSinceMs > udpReplyMs) [turn, unansweredSinceMs] = [turn + 1, nowMs]
    return targets[turn % targets.length]
  }
  const open = (client: Address, target: Address, key: string): Flow => {
    const onDatagram = (bytes: Uint8Array, from: Address): void => {
      if (from.host !== target.host || from.port !== target.port) return
      flow.usedMs = clock.monotonicMs()
      unansweredSinceMs = undefined
      front.send(bytes, client)
    }
    const port = network.openDatagrams({ address: { host: '0.0.0.0', port: 0 }, onDatagram })
    const flow: Flow = { target, port, usedMs: clock.monotonicMs() }
    tasks.run('flow', async (signal) => {
      const leftMs = (): number => flow.usedMs + udpIdleMs - clock.monotonicMs()
      try {
        await port
        while (leftMs() > 0) await sleep(clock, leftMs(), signal)
      } finally {
        if (flows.get(key) === flow) flows.delete(key)
        await (await port).close()
      }
    })
    return flow
  }
  const front = await network.openDatagrams({
    address: current().listen,
    onDatagram: (bytes, from) => {
      const key = `${from.host} ${from.port}`
      const targets = current().targets()
      const known = flows.get(key)
      if (!permits(current(), from.host) || (!known && flows.size >= udpClientsMax)) return
      const isCurrent =
        known && targets.some(({ host, port }) => host === known.target.host && port === known.target.port)
      const target = isCurrent ? known.target : nextOf(targets)
      if (target === undefined) return
      const flow = isCurrent ? known : open(from, target, key)
      flows.set(key, flow)
      flow.usedMs = clock.monotonicMs()
      const copied = bytes.slice()
      tasks.run('datagram', async () => (await flow.port).send(copied, target))
    },
  })
  return { close: () => front.close().then(() => tasks.close()) }
}
