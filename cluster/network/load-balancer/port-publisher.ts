/**
 * The host's side of Services. It relays NodePorts, the ports of LoadBalancer Services and hostPorts from an
 * address of the host, and keeps the rules for the load balancers' own addresses. A port that cannot be
 * opened is reported as an event on its Service or pod, and retried.
 *
 * Until its informers have synced, a new process serves the ports that its predecessor saved.
 */
import { nodes } from '../../../lib/api/core/node.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import { endpointSlices } from '../../../lib/api/discovery/endpoint-slice.ts'
import { networkPolicies } from '../../../lib/api/networking/network-policy.ts'
import type { EndpointSlice, NetworkPolicy, Node, Pod, Service } from '../../../lib/api/persisted.ts'
import { type EventRecorder, type Informer, type Informers, WorkQueue } from '../../../lib/client/index.ts'
import { isBalancerNode } from '../../../controllers/cloud/index.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { LastKnown } from '../../../lib/platform/host/last-known.ts'
import { NetworkError } from '../../../lib/platform/network.ts'
import type { Component, Platform } from '../../../lib/platform/platform.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { policyPodOf } from '../../../addons/proxy/index.ts'
import { BalancerAddresses, type BalancerPlatform } from './balancer-addresses.ts'
import { type Affinities, EndpointChooser } from './endpoint-chooser.ts'
import { hasIngressBlock } from './entry-nodes.ts'
import { openPortRelay, type RelayPlatform } from './port-relay.ts'
import {
  addressOf,
  areReplicas,
  type Balancer,
  balancersOf,
  isPublished,
  isReady,
  publishedPortName,
  type PortClaim,
  portClaims,
  type PublishedPort,
} from './published-ports.ts'
import { SilentNodes } from './silent-nodes.ts'

export interface PublisherConfig {
  /** The caller starts the informers. */
  readonly informers: Informers
  readonly events: EventRecorder
  /** The address to listen on. */
  readonly host: string
  /** This machine's node, if the other nodes are on other machines. */
  readonly nodeName?: string | undefined
  /** The range of the load balancers' addresses, if the host can route to pods. */
  readonly balancerCidr?: string | undefined
  /** See `IngressView`. Without this address, NetworkPolicies are not watched. */
  readonly bridgeAddress?: string | undefined
  readonly stateFile?: string | undefined
}

export interface Publisher extends Component {
  /** Why changes to load balancers do not reach the kernel. Undefined if they do. */
  failure(): string | undefined
}

type PublisherPlatform = RelayPlatform & BalancerPlatform & Pick<Platform, 'files'>

/** The content of the state file. */
interface Served {
  readonly host: string
  readonly ports: readonly PublishedPort[]
  readonly balancers: readonly Balancer[]
  readonly affinities: Affinities
}

const minSyncMs = 100
const retryMs = 10_000
/** The Event of a lasting problem is repeated this often, because Events expire after an hour. */
const repeatEventMs = 1_800_000

export function startPortPublisher(platform: PublisherPlatform, config: PublisherConfig): Publisher {
  const publisher = new PortPublisher(platform, config)
  publisher.start()
  return publisher
}

class PortPublisher implements Publisher {
  readonly #platform: PublisherPlatform
  readonly #config: PublisherConfig
  readonly #tasks: TaskGroup
  readonly #queue: WorkQueue
  readonly #lastKnown: LastKnown<Served>
  readonly #chooser: EndpointChooser
  readonly #addresses: BalancerAddresses | undefined
  readonly #services: Informer<Service>
  readonly #nodes: Informer<Node>
  /** EndpointSlices are watched only after the first Service has been published. */
  #slices: Informer<EndpointSlice> | undefined
  #policies: Informer<NetworkPolicy> | undefined
  /**
   * Whether a NetworkPolicy has an `ipBlock` for ingress. Then the pods of all real nodes matter, and not
   * only this machine's pods with hostPorts.
   */
  #hasIngressBlocks = false
  /** One informer for each real node, so that the pods of simulated nodes cost nothing. */
  readonly #pods = new Map<string, Informer<Pod>>()
  readonly #open = new Map<string, { port: PublishedPort; relay?: Component }>()
  /** When each current event was last reported, by owner and message. */
  #reported = new Map<string, number>()

  constructor(platform: PublisherPlatform, config: PublisherConfig) {
    const { clock, log } = platform
    this.#platform = platform
    this.#config = config
    this.#tasks = new TaskGroup((error, name) => log.warn(`published ports: ${name} ended`, { error }))
    this.#queue = new WorkQueue({ clock, name: 'published-ports' })
    this.#lastKnown = new LastKnown(platform, config.stateFile, 1)
    const silent = new SilentNodes(platform, this.#tasks, () => this.#addresses?.loop.touch())
    this.#chooser = new EndpointChooser(clock, silent, () => this.#queue.add('all'))
    this.#addresses = config.balancerCidr
      ? new BalancerAddresses(platform, config.balancerCidr, silent)
      : undefined
    this.#services = config.informers.for(services).stale
    this.#nodes = config.informers.for(nodes).stale
  }

  start(): void {
    const queue = this.#queue
    const addresses = this.#addresses
    this.#follow(this.#services, (service) => isPublished(service) && service)
    this.#follow(
      this.#nodes,
      (node) => addressOf(node) && `${addressOf(node)} ${isReady(node)} ${isBalancerNode(node)}`,
    )
    this.#tasks.signal.addEventListener('abort', () => queue.close(), { once: true })
    if (addresses) this.#tasks.run('load balancers', (signal) => addresses.loop.run(signal))
    queue.add('all')
    this.#tasks.run('sync', async (signal) => {
      await this.#resume()
      for (let key = await queue.next(); key !== undefined; key = await queue.next()) {
        do await this.#config.informers.waitForSync(signal)
        while (this.#addWatches())
        await this.#sync()
        await sleep(this.#platform.clock, minSyncMs, signal)
        queue.done(key)
      }
    })
  }

  failure(): string | undefined {
    return this.#addresses?.loop.failure
  }

  async close(): Promise<void> {
    await this.#tasks.close()
    this.#addresses?.close()
    for (const { relay } of this.#open.values()) await relay?.close()
  }

  /** Syncs whenever `factsOf(object)` changes. `factsOf` returns a falsy value for an irrelevant object. */
  #follow<T>(informer: Informer<T>, factsOf: (object: T) => unknown): Informer<T> {
    const touchIf = (isRelevant: unknown): void => {
      if (isRelevant) this.#queue.add('all')
    }
    informer.onChange({
      add: (object) => touchIf(factsOf(object)),
      update: (previous, next) => touchIf(factsOf(previous) !== factsOf(next)),
      delete: (object) => touchIf(factsOf(object)),
    })
    return informer
  }

  /** Creates the informers that the current nodes and Services need. Returns whether any informer is new. */
  #addWatches(): boolean {
    const { informers, nodeName, bridgeAddress } = this.#config
    this.#hasIngressBlocks = this.#policies?.list().some(hasIngressBlock) ?? false
    const names = this.#nodes
      .list()
      .filter((node) => addressOf(node))
      .map((node) => node.metadata.name)
      .filter((name) => !this.#pods.has(name) && (this.#hasIngressBlocks || name === (nodeName ?? name)))
    for (const name of names) {
      const informer = informers.for(pods, { fieldSelector: `spec.nodeName=${name}` }).stale
      this.#pods.set(
        name,
        this.#follow(informer, (pod) =>
          hasHostPort(pod) ? pod : this.#hasIngressBlocks && JSON.stringify(policyPodOf(pod)),
        ),
      )
    }
    if (this.#slices || !this.#services.list().some(isPublished)) return names.length > 0
    this.#slices = this.#follow(
      informers.for(endpointSlices).stale,
      (slice) => this.#isOfPublished(slice) && slice,
    )
    if (bridgeAddress) this.#policies = this.#follow(informers.for(networkPolicies).stale, (policy) => policy)
    return true
  }

  #isOfPublished({ metadata: { namespace, labels } }: EndpointSlice): boolean {
    const service = this.#services.get(namespace, labels?.['kubernetes.io/service-name'] ?? '')
    return service !== undefined && isPublished(service)
  }

  /** Serves what the previous process saved. If a port cannot be opened, the first sync reports the error. */
  async #resume(): Promise<void> {
    const saved = this.#lastKnown.read()
    if (saved?.host !== this.#config.host) return
    this.#chooser.adopt(saved.affinities)
    this.#addresses?.set(saved.balancers)
    for (const port of saved.ports) await this.#listen(port)
  }

  async #sync(): Promise<void> {
    const { host, balancerCidr, bridgeAddress, nodeName } = this.#config
    const all = [...this.#pods.values()].flatMap((informer) => informer.list())
    const policies = this.#policies?.list() ?? []
    const view = {
      host,
      services: this.#services.list().filter(isPublished),
      slices: this.#slices?.list().filter((slice) => this.#isOfPublished(slice)) ?? [],
      nodes: this.#nodes.list(),
      pods: all.filter(({ spec }) => nodeName === undefined || spec.nodeName === nodeName),
      ingress: bridgeAddress && this.#hasIngressBlocks ? { bridgeAddress, policies, pods: all } : undefined,
    }
    const published = Array.from(this.#open.values(), ({ port }) => port)
    const claims = portClaims(view, published)
    const balancers = balancerCidr ? balancersOf(view, balancerCidr) : []
    const holders = new Map(claims.toReversed().map((claim) => [publishedPortName(claim.port), claim]))
    const ports = Array.from(holders.values(), ({ port }) => port)
    this.#lastKnown.write({ host, ports, balancers, affinities: this.#chooser.affinities })
    this.#addresses?.set(balancers)
    for (const [name, { relay }] of this.#open) {
      if (holders.has(name)) continue
      this.#open.delete(name)
      await relay?.close()
    }
    const reported = new Map<string, number>()
    for (const claim of claims) {
      const holder = holders.get(publishedPortName(claim.port)) ?? claim
      if (holder === claim) this.#report(claim, await this.#listen(claim.port), reported)
      else if (!claim.isLeaving && !areReplicas(claim.port, holder.port))
        this.#report(claim, conflictWith(holder), reported)
    }
    this.#reported = reported
  }

  /** Opens a port, or updates the definition of an open one. If that fails, returns the reason. */
  async #listen(port: PublishedPort): Promise<string | undefined> {
    const entry = this.#open.get(publishedPortName(port)) ?? { port }
    entry.port = port
    try {
      entry.relay ??= await openPortRelay(
        this.#platform,
        { current: () => entry.port, chooser: this.#chooser },
        this.#tasks,
      )
    } catch (error) {
      return reasonOf(error, port)
    }
    this.#open.set(publishedPortName(port), entry)
    return undefined
  }

  #report(
    { port, owner, alternative }: PortClaim,
    problem: string | undefined,
    reported: Map<string, number>,
  ): void {
    const { events, nodeName } = this.#config
    const subject =
      nodeName === undefined
        ? publishedPortName(port)
        : `${publishedPortName(port)} on the machine of ${nodeName}`
    const message = problem
      ? `${subject} is not served: ${problem}. Until then, ${alternative}`
      : `${subject} is served`
    const key = `${owner.metadata.uid} ${message}`
    const nowMs = this.#platform.clock.monotonicMs()
    const lastMs = this.#reported.get(key)
    const isDue = lastMs === undefined || (problem !== undefined && nowMs - lastMs > repeatEventMs)
    reported.set(key, isDue ? nowMs : lastMs)
    if (problem) this.#queue.addAfter('all', retryMs)
    if (isDue && problem) events.event(owner, 'Warning', `${port.kind}Taken`, message)
    else if (isDue && port.kind !== 'NodePort') events.event(owner, 'Normal', 'PortPublished', message)
  }
}

function hasHostPort({ spec }: Pod): boolean {
  const containers = [...(spec.initContainers ?? []), ...spec.containers]
  return containers.some(({ ports }) => ports?.some(({ hostPort }) => hostPort))
}

function conflictWith({ port, owner: { metadata } }: PortClaim): string {
  const kind = port.kind === 'HostPort' ? 'pod' : 'Service'
  return `the ${kind} ${metadata.namespace}/${metadata.name} has it. Give one of them another port`
}

function reasonOf(error: unknown, { listen }: PublishedPort): string {
  const code = error instanceof NetworkError ? error.code : undefined
  if (code === 'EADDRINUSE') return 'another program uses the port. Stop it, or choose another port'
  if (code !== 'EACCES') return messageOf(error)
  // Never advise a threshold above 80. Otherwise following the advice for port 443 would make port 80
  // privileged again.
  const command = `sudo sysctl net.ipv4.ip_unprivileged_port_start=${Math.min(listen.port, 80)}`
  return `the port is privileged. Choose one above 1023, or run "${command}"`
}
