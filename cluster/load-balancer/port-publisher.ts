/**
 * Serves NodePorts, the ports of LoadBalancer Services and hostPorts on an address of the host. The kernel
 * rules exist only in the nodes' namespaces, so this process relays each connection. A port that cannot be
 * opened is reported as an event on its Service or pod, and retried.
 */
import { nodes } from '../../api/core/node.ts'
import { pods } from '../../api/core/pod.ts'
import { services } from '../../api/core/service.ts'
import { endpointSlices } from '../../api/discovery/endpoint-slice.ts'
import type { Node, Pod, Service } from '../../api/persisted.ts'
import type { EndpointSlice } from '../../api/types.ts'
import { type EventRecorder, type Informer, type Informers, WorkQueue } from '../../client/index.ts'
import { messageOf } from '../../platform/assert.ts'
import { NetworkError } from '../../platform/network.ts'
import type { Component } from '../../platform/platform.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import { openRelay, type RelayPlatform } from './port-relay.ts'
import { addressOf, nameOf, type PublishedPort, publishedPorts } from './published-ports.ts'

export interface PublisherConfig {
  /** Started by the caller. */
  readonly informers: Informers
  readonly events: EventRecorder
  /** The address to listen on. */
  readonly host: string
  /** This machine's node, if the others are on other machines. */
  readonly nodeName?: string | undefined
}

const retryMs = 10_000
/** Events expire after an hour. */
const repeatEventMs = 1_800_000

export function startPortPublisher(platform: RelayPlatform, config: PublisherConfig): Component {
  const publisher = new PortPublisher(platform, config)
  publisher.start()
  return { close: () => publisher.close() }
}

class PortPublisher {
  readonly #platform: RelayPlatform
  readonly #config: PublisherConfig
  readonly #tasks: TaskGroup
  readonly #queue: WorkQueue
  readonly #services: Informer<Service>
  readonly #nodes: Informer<Node>
  /** By node, so that the pods of simulated nodes cost nothing. */
  readonly #pods = new Map<string, Informer<Pod>>()
  readonly #open = new Map<string, { port: PublishedPort; relay?: Component }>()
  /** When each current problem was last reported, by owner and message. */
  #reported = new Map<string, number>()

  constructor(platform: RelayPlatform, config: PublisherConfig) {
    this.#platform = platform
    this.#config = config
    this.#tasks = new TaskGroup((error, name) =>
      platform.log.warn(`published ports: ${name} ended`, { error }),
    )
    this.#queue = new WorkQueue({ clock: platform.clock, name: 'published-ports' })
    this.#services = config.informers.for(services)
    this.#nodes = config.informers.for(nodes)
  }

  start(): void {
    const queue = this.#queue
    const touch = () => queue.add('all')
    this.#services.onChange({ add: touch, update: touch, delete: touch })
    this.#nodes.onChange({ add: (node) => this.#watchPods(node), update: (_, node) => this.#watchPods(node) })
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
    for (const { relay } of this.#open.values()) await relay?.close()
  }

  #watchPods(node: Node): void {
    const { name } = node.metadata
    if (this.#pods.has(name) || !addressOf(node) || name !== (this.#config.nodeName ?? name)) return
    const informer = this.#config.informers.for(pods, { fieldSelector: `spec.nodeName=${name}` })
    const touch = ({ spec }: Pod): void => {
      const containers = [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])]
      if (containers.some(({ ports }) => ports?.some(({ hostPort }) => hostPort))) this.#queue.add('all')
    }
    informer.onChange({ add: touch, update: (_, pod) => touch(pod), delete: touch })
    this.#pods.set(name, informer)
  }

  async #sync(): Promise<void> {
    const wanted = publishedPorts({
      host: this.#config.host,
      services: this.#services.list(),
      pods: [...this.#pods.values()].flatMap((informer) => informer.list()),
      nodeAddresses: () => this.#nodeAddresses(),
      slicesOf: (service) => this.#slicesOf(service),
    })
    // Only a load balancer without NodePorts needs the watch of EndpointSlices.
    if (this.#services.list().some(({ spec }) => spec?.allocateLoadBalancerNodePorts === false))
      this.#config.informers.for(endpointSlices)
    const holders = new Map(wanted.toReversed().map((port) => [nameOf(port), port]))
    for (const [name, { relay }] of this.#open) {
      if (holders.has(name)) continue
      this.#open.delete(name)
      await relay?.close()
    }
    const reported = new Map<string, number>()
    for (const port of wanted) {
      const holder = holders.get(nameOf(port)) ?? port
      const problem = holder === port ? await this.#listen(port) : conflict(port, holder)
      if (problem !== undefined) this.#report(port, problem, reported)
    }
    this.#reported = reported
  }

  /** Returns the reason for a failure. */
  async #listen(port: PublishedPort): Promise<string | undefined> {
    const known = this.#open.get(nameOf(port))
    const isNew = known?.port.owner.metadata.uid !== port.owner.metadata.uid
    const entry = known ?? { port }
    entry.port = port
    try {
      entry.relay ??= await openRelay(this.#platform, () => entry.port, this.#tasks)
    } catch (error) {
      return reasonOf(error, port)
    }
    this.#open.set(nameOf(port), entry)
    if (isNew && port.kind !== 'NodePort')
      this.#config.events.event(port.owner, 'Normal', 'PortPublished', `${this.#subject(port)} is served`)
    return undefined
  }

  #report(port: PublishedPort, problem: string, reported: Map<string, number>): void {
    const message = `${this.#subject(port)} is not served: ${problem}. Until then, ${port.alternative}`
    const key = `${port.owner.metadata.uid} ${message}`
    const [nowMs, lastMs] = [this.#platform.clock.monotonicMs(), this.#reported.get(key)]
    const isDue = lastMs === undefined || nowMs - lastMs > repeatEventMs
    reported.set(key, isDue ? nowMs : lastMs)
    if (isDue) this.#config.events.event(port.owner, 'Warning', `${port.kind}Taken`, message)
  }

  #subject(port: PublishedPort): string {
    const { nodeName } = this.#config
    return nodeName === undefined ? nameOf(port) : `${nameOf(port)} on the machine of ${nodeName}`
  }

  /**
   * This machine's node comes first, because it fails only together with this process. A node that is not
   * Ready may have outdated rules, and is used only if there is no other.
   */
  #nodeAddresses(): readonly string[] {
    const isOwn = ({ metadata }: Node) => Number(metadata.name === this.#config.nodeName)
    const all = this.#nodes.list().filter(addressOf)
    const ready = all.filter(({ status }) =>
      status?.conditions?.some((one) => one.type === 'Ready' && one.status === 'True'),
    )
    return (ready.length > 0 ? ready : all)
      .toSorted((one, other) => isOwn(other) - isOwn(one))
      .flatMap((node) => addressOf(node) ?? [])
  }

  #slicesOf({ metadata: { namespace, name } }: Service): readonly EndpointSlice[] {
    return this.#config.informers
      .for(endpointSlices)
      .list()
      .filter(
        ({ metadata }) =>
          metadata.namespace === namespace && metadata.labels?.['kubernetes.io/service-name'] === name,
      )
  }
}

function conflict(port: PublishedPort, { kind, owner }: PublishedPort): string | undefined {
  const { namespace, name, ownerReferences } = owner.metadata
  const controller = ownerReferences?.[0]?.uid
  // The pods of a DaemonSet all have the same hostPort, and any of them will do.
  if (kind === 'HostPort' && controller && controller === port.owner.metadata.ownerReferences?.[0]?.uid)
    return undefined
  return `the ${kind === 'HostPort' ? 'pod' : 'Service'} ${namespace}/${name} has it. Give one of them another port`
}

function reasonOf(error: unknown, { listen }: PublishedPort): string {
  const code = error instanceof NetworkError ? error.code : undefined
  if (code === 'EADDRINUSE') return 'another program uses the port. Stop it, or choose another port'
  if (code !== 'EACCES') return messageOf(error)
  // The advice for port 443 must not undo that for port 80.
  const command = `sudo sysctl net.ipv4.ip_unprivileged_port_start=${Math.min(listen.port, 80)}`
  return `the port is privileged. Choose one above 1023, or run "${command}"`
}
