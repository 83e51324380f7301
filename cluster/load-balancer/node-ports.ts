/**
 * Serves NodePorts on the host's loopback, so that `curl localhost:30080` works. The kernel rules exist only
 * in the nodes' namespaces, so this process forwards each connection to a node. A busy port is reported as an
 * event on the Service and retried.
 */
import { nodes } from '../../api/core/node.ts'
import { services } from '../../api/core/service.ts'
import type { Service } from '../../api/persisted.ts'
import type { Node } from '../../api/types.ts'
import { type EventRecorder, type Informer, type Informers, WorkQueue } from '../../client/index.ts'
import { messageOf } from '../../platform/assert.ts'
import type { Address, ByteConnection, DatagramPort } from '../../platform/network.ts'
import type { Component, Platform } from '../../platform/platform.ts'
import { isLoopback } from '../../platform/resolver-file.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import { copy } from './load-balancer.ts'

export interface NodePortsConfig {
  /** Started by the caller. */
  readonly informers: Informers
  readonly events: EventRecorder
  readonly host: string
}

type NodePortPlatform = Pick<Platform, 'clock' | 'network' | 'log'>

export interface WantedPort {
  readonly protocol: 'TCP' | 'UDP'
  readonly port: number
  readonly service: Service
}

const dialTimeoutMs = 500
const retryMs = 10_000
const udpIdleMs = 30_000
/** The limit of UDP clients per port. Datagrams from further clients are dropped. */
const udpClientsMax = 256

/** Keyed like `TCP/30080`. SCTP cannot be forwarded. Pure. */
export function wantedPorts(all: readonly Service[]): ReadonlyMap<string, WantedPort> {
  const found = new Map<string, WantedPort>()
  for (const service of all) {
    for (const { protocol = 'TCP', nodePort } of service.spec?.ports ?? []) {
      if (nodePort && (protocol === 'TCP' || protocol === 'UDP'))
        found.set(`${protocol}/${nodePort}`, { protocol, port: nodePort, service })
    }
  }
  return found
}

export function startNodePorts(platform: NodePortPlatform, config: NodePortsConfig): Component {
  const nodePorts = new NodePorts(platform, config)
  nodePorts.start()
  return { close: () => nodePorts.close() }
}

class NodePorts {
  readonly #platform: NodePortPlatform
  readonly #config: NodePortsConfig
  readonly #tasks: TaskGroup
  readonly #services: Informer<Service>
  readonly #nodes: Informer<Node>
  readonly #open = new Map<string, { close(): Promise<void> }>()
  /** For each busy port, the uid of the Service that got the event. */
  readonly #reported = new Map<string, string>()
  /** By port: the node that accepted the last connection. */
  readonly #lastNode = new Map<number, string>()

  constructor(platform: NodePortPlatform, config: NodePortsConfig) {
    this.#platform = platform
    this.#config = config
    this.#tasks = new TaskGroup((error, name) => platform.log.warn(`node ports: ${name} ended`, { error }))
    this.#services = config.informers.for(services)
    this.#nodes = config.informers.for(nodes)
  }

  start(): void {
    const queue = new WorkQueue({ clock: this.#platform.clock, name: 'node-ports' })
    const touch = () => queue.add('all')
    this.#services.onChange({ add: touch, update: touch, delete: touch })
    this.#tasks.signal.addEventListener('abort', () => queue.close(), { once: true })
    this.#tasks.run('sync', async () => {
      for (let key = await queue.next(); key !== undefined; key = await queue.next()) {
        await this.#sync()
        queue.done(key)
        if (this.#reported.size > 0) queue.addAfter(key, retryMs)
      }
    })
  }

  async close(): Promise<void> {
    await this.#tasks.close()
    await Promise.all([...this.#open.values()].map((port) => port.close()))
  }

  async #sync(): Promise<void> {
    const wanted = wantedPorts(this.#services.list())
    for (const [key, port] of this.#open) {
      if (wanted.has(key)) continue
      this.#open.delete(key)
      await port.close()
    }
    for (const key of this.#reported.keys()) if (!wanted.has(key)) this.#reported.delete(key)
    for (const [key, want] of wanted) if (!this.#open.has(key)) await this.#listen(key, want)
  }

  async #listen(key: string, want: WantedPort): Promise<void> {
    const { service, port, protocol } = want
    const address = { host: this.#config.host, port }
    try {
      this.#open.set(
        key,
        protocol === 'TCP' ? await this.#listenTcp(address) : await this.#listenUdp(address),
      )
      this.#reported.delete(key)
    } catch (error) {
      const { uid } = service.metadata
      if (this.#reported.get(key) === uid) return
      this.#reported.set(key, uid)
      const text = `${address.host}:${port} is not served: ${messageOf(error)}; use a node's address instead`
      this.#config.events.event(service, 'Warning', 'NodePortTaken', text)
    }
  }

  #listenTcp(address: Address) {
    return this.#platform.network.listenBytes({
      address,
      onConnection: (client) => this.#tasks.run('connection', () => this.#pass(client, address.port)),
    })
  }

  async #pass(client: ByteConnection, port: number): Promise<void> {
    for (const host of this.#hosts(port)) {
      try {
        const address = { host, port }
        const upstream = await this.#platform.network.dialBytes({ address, timeoutMs: dialTimeoutMs })
        this.#lastNode.set(port, host)
        const close = () => {
          client.cancel()
          upstream.cancel()
        }
        this.#tasks.signal.addEventListener('abort', close, { once: true })
        await Promise.all([copy(client, upstream, close), copy(upstream, client, close)])
        this.#tasks.signal.removeEventListener('abort', close)
        close()
        return
      } catch {
        // This node has no endpoint for the port. Try the next one.
      }
    }
    client.cancel()
  }

  /** Node addresses, starting with the last one that worked. Loopback addresses would loop back here. */
  #hosts(port: number): readonly string[] {
    const last = this.#lastNode.get(port)
    const hosts = this.#nodes
      .list()
      .flatMap(({ status }) => status?.addresses?.find(({ type }) => type === 'InternalIP')?.address ?? [])
      .filter((host) => !isLoopback(host))
    return last !== undefined && hosts.includes(last)
      ? [last, ...hosts.filter((host) => host !== last)]
      : hosts
  }

  /** Each client gets its own upstream port, so that replies can be routed back. */
  async #listenUdp(address: Address): Promise<{ close(): Promise<void> }> {
    const clients = new Map<string, Promise<DatagramPort>>()
    const { network, clock } = this.#platform
    const open = async (client: Address, key: string): Promise<DatagramPort> => {
      const port = await network.openDatagrams({
        address: { host: '0.0.0.0', port: 0 },
        onDatagram: (bytes) => front.send(bytes, client),
      })
      clock.setTimer(udpIdleMs, () => {
        clients.delete(key)
        void port.close()
      })
      return port
    }
    const front = await network.openDatagrams({
      address,
      onDatagram: (bytes, from) => {
        const key = `${from.host} ${from.port}`
        const [host] = this.#hosts(address.port)
        if (host === undefined || (!clients.has(key) && clients.size >= udpClientsMax)) return
        const port = clients.get(key) ?? open(from, key)
        clients.set(key, port)
        const copied = bytes.slice()
        this.#tasks.run('datagram', async () => (await port).send(copied, { host, port: address.port }))
      },
    })
    return {
      close: async () => {
        await front.close()
        for (const port of clients.values()) await (await port).close()
      },
    }
  }
}
