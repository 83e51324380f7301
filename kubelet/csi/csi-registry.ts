/**
 * CSI driver registration. A driver creates a socket in `plugins_registry`, where the kubelet queries its
 * name and endpoint. The driver's NodeGetInfo is published in the CSINode for the scheduler and the
 * controllers. Removing the socket deregisters the driver.
 *
 * Source: kubelet `pluginmanager`, `volume/csi/nodeinfomanager`.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { withAnnotation } from '../../lib/api/core/volume-binding.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import type { Node } from '../../lib/api/persisted.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import type { CSINode, CSINodeDriver } from '../../lib/api/types.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Network } from '../../lib/platform/network.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { DraPlugins } from '../devices/dra-plugins.ts'
import { CsiDriver, hostPathOf } from './csi-driver.ts'
import type { CsiHost } from './csi-host.ts'

const retryMs = 5000
const nodeIdAnnotation = 'csi.volume.kubernetes.io/nodeid'

export interface CsiRegistryOptions {
  readonly platform: {
    readonly clock: Clock
    readonly log: Log
    readonly network: Pick<Network, 'grpcChannel'>
  }
  readonly client: ComponentClient
  readonly nodeName: string
  readonly host: CsiHost
  readonly tasks: TaskGroup
  /** DRA drivers register in the same directory. */
  readonly deviceDrivers: Pick<DraPlugins, 'has' | 'add' | 'retain'>
}

/** A driver that is ready for calls. */
export interface RegisteredDriver {
  readonly name: string
  readonly driver: CsiDriver
  /** The capabilities of its node service. */
  readonly capabilities: ReadonlySet<string>
}

interface Registration extends RegisteredDriver {
  readonly info: CSINodeDriver
  readonly segments: Readonly<Record<string, string>>
}

export class CsiRegistry {
  readonly #options: CsiRegistryOptions
  /** By socket. */
  readonly #registrations = new Map<string, Registration>()
  #watch: { close(): void } | undefined
  #timer: Timer | undefined
  #isSyncing = false
  #isDirty = false
  #isWritten = false
  #lastFailure = ''

  constructor(options: CsiRegistryOptions) {
    this.#options = options
  }

  /** Registers existing drivers and watches for new ones until the task group closes. */
  start(): void {
    const { host, tasks } = this.#options
    this.#watch = host.watchSockets(() => this.#requestSync())
    tasks.signal.addEventListener('abort', () => this.#close(), { once: true })
    this.#requestSync()
  }

  /** Writes the CSINode again, which is deleted along with its Node. */
  republish(): void {
    this.#isWritten = false
    if (this.#watch !== undefined) this.#requestSync()
  }

  get(name: string): RegisteredDriver | undefined {
    return Array.from(this.#registrations.values()).find((one) => one.name === name)
  }

  #close(): void {
    this.#watch?.close()
    this.#timer?.cancel()
    for (const { driver } of this.#registrations.values()) driver.close()
  }

  #requestSync(): void {
    this.#isDirty = true
    if (this.#isSyncing) return
    this.#isSyncing = true
    const { tasks, platform } = this.#options
    tasks.run('storage drivers', async (signal) => {
      try {
        while (this.#isDirty && !signal.aborted) {
          this.#isDirty = false
          await this.#sync(signal)
        }
      } catch (error) {
        if (signal.aborted) return
        const level = messageOf(error) === this.#lastFailure ? 'debug' : 'warn'
        this.#lastFailure = messageOf(error)
        platform.log[level]('failed to register a CSI or DRA driver; retrying', { error: this.#lastFailure })
        this.#timer = platform.clock.setTimer(retryMs, () => this.#requestSync())
      } finally {
        this.#isSyncing = false
      }
    })
  }

  async #sync(signal: AbortSignal): Promise<void> {
    const sockets = this.#options.host.sockets()
    for (const [socket, { driver, name }] of this.#registrations) {
      if (sockets.includes(socket)) continue
      driver.close()
      this.#registrations.delete(socket)
      this.#isWritten = false
      this.#options.platform.log.info('CSI driver deregistered', { driver: name })
    }
    this.#options.deviceDrivers.retain(sockets)
    let failure: unknown
    for (const socket of sockets) {
      if (this.#registrations.has(socket) || this.#options.deviceDrivers.has(socket)) continue
      try {
        await this.#register(socket, signal)
      } catch (error) {
        failure = error
      }
    }
    if (!this.#isWritten) await this.#write(signal)
    if (failure !== undefined) throw failure
  }

  async #register(socket: string, signal: AbortSignal): Promise<void> {
    const { host, platform } = this.#options
    const { network, log } = platform
    const registrar = new CsiDriver({ network, rootDir: host.rootDir, endpoint: socket })
    try {
      const info = await registrar.call<PluginInfo>('GetInfo', {}, signal)
      const { type, name = '', endpoint = socket, supportedVersions = [] } = info
      if (type !== 'CSIPlugin') {
        const error =
          type === 'DRAPlugin'
            ? this.#options.deviceDrivers.add(
                socket,
                name,
                hostPathOf(host.rootDir, endpoint),
                supportedVersions,
              )
            : `unsupported plugin type ${type}: expected CSIPlugin or DRAPlugin`
        await registrar.call('NotifyRegistrationStatus', { pluginRegistered: !error, error }, signal)
        return
      }
      const driver = new CsiDriver({ network, rootDir: host.rootDir, endpoint })
      this.#registrations.set(socket, await describe(name, driver, signal))
      this.#isWritten = false
      await this.#write(signal)
      await registrar.call('NotifyRegistrationStatus', { pluginRegistered: true }, signal)
      log.info('CSI driver registered', { driver: name, endpoint })
    } finally {
      registrar.close()
    }
  }

  /** Updates the CSINode, and the topology labels on the Node. */
  async #write(signal: AbortSignal): Promise<void> {
    const { client, nodeName } = this.#options
    const all = Array.from(this.#registrations.values()).sort((a, b) => (a.name < b.name ? -1 : 1))
    const node = await client.resource(nodes).get(nodeName, { signal })
    const described = withDrivers(node, all)
    if (described !== node) await client.resource(nodes).update(described, { signal })
    const drivers = all.map(({ info }) => info)
    const resource = client.resource(csiNodes)
    try {
      let known = await resource.get(nodeName, { signal })
      // CSINode entries are immutable, so a changed one is removed first.
      const kept = (known.spec?.drivers ?? []).filter((entry) => drivers.some((one) => deepEqual(one, entry)))
      for (const next of [kept, drivers])
        if (!deepEqual(known.spec?.drivers ?? [], next))
          known = await resource.update({ ...known, spec: { drivers: next } }, { signal })
    } catch (error) {
      if (!isNotFound(error)) throw error
      await resource.create(newCsiNode(node, drivers), { signal })
    }
    this.#isWritten = true
  }
}

interface PluginInfo {
  readonly type?: string
  readonly name?: string
  readonly endpoint?: string
  readonly supportedVersions?: readonly string[]
}

interface NodeInfo {
  readonly nodeId?: string
  readonly maxVolumesPerNode?: number
  readonly accessibleTopology?: { readonly segments?: Readonly<Record<string, string>> }
}

/** Queries a driver's node info and capabilities. */
async function describe(name: string, driver: CsiDriver, signal: AbortSignal): Promise<Registration> {
  const info = await driver.call<NodeInfo>('NodeGetInfo', {}, signal)
  const response = await driver.call<CapabilityList>('NodeGetCapabilities', {}, signal)
  const segments = info.accessibleTopology?.segments ?? {}
  const topologyKeys = Object.keys(segments).sort()
  const count = info.maxVolumesPerNode ?? 0
  return {
    name,
    driver,
    capabilities: capabilityNames(response),
    segments,
    info: {
      name,
      nodeID: info.nodeId ?? '',
      ...(topologyKeys.length === 0 ? {} : { topologyKeys }),
      ...(count > 0 ? { allocatable: { count } } : {}),
    },
  }
}

export interface CapabilityList {
  readonly capabilities?: readonly { readonly rpc?: { readonly type?: string } }[]
}

export function capabilityNames({ capabilities = [] }: CapabilityList): ReadonlySet<string> {
  return new Set(capabilities.map(({ rpc }) => rpc?.type ?? ''))
}

/** Adds the drivers' node ids and topology to the Node. Returns the same object if nothing changes. */
function withDrivers(node: Node, registrations: readonly Registration[]): Node {
  const segments = Object.assign({}, ...registrations.map((one) => one.segments))
  const labels = { ...node.metadata.labels, ...segments }
  const ids = Object.fromEntries(registrations.map(({ name, info }) => [name, info.nodeID]))
  const text = registrations.length === 0 ? undefined : JSON.stringify(ids)
  const annotated = withAnnotation(node, nodeIdAnnotation, text)
  if (deepEqual(labels, node.metadata.labels ?? {})) return annotated
  return { ...annotated, metadata: { ...annotated.metadata, labels } }
}

function newCsiNode({ metadata }: Node, drivers: readonly CSINodeDriver[]): CSINode {
  const { name, uid } = metadata
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'CSINode',
    metadata: { name, ownerReferences: [{ apiVersion: 'v1', kind: 'Node', name, uid }] },
    spec: { drivers },
  }
}
