/**
 * Pod networking with CNI plugins. A sandbox is a set of namespaces pinned by bind mounts, so it needs no
 * pause process. `unshare` creates them, and the plugins add an interface.
 *
 * The plugins run in the kubelet's network namespace, which is the node's. A sandbox's record is written
 * first and removed last. Neither it nor the plugins' files are synced, so `collect` repairs
 * what a power cut leaves.
 *
 * Source: CNI spec 1.0.0; plugins `bridge`, `host-local`, `portmap`.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { canonicalPath } from '../../lib/platform/host/canonical-path.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Files } from '../../lib/platform/files.ts'
import { isMountPoint, mountPointsUnder, unmountUnder } from '../../lib/platform/host/mounts.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type Network, NetworkError } from '../../lib/platform/network.ts'
import { ProcessError, type Processes } from '../../lib/platform/processes.ts'
import { isContainerId } from '../state/ids.ts'
import { allocateHostId, createUserNamespace } from '../runtime/oci/user-namespace.ts'
import { readState } from '../state/state-files.ts'
import { checkHealth, type HealthRequest } from './grpc-health.ts'
import { httpGet } from './http-get.ts'
import {
  type PodConnection,
  type PodHttpRequest,
  type PodHttpResponse,
  type PodNetwork,
  type PodSandbox,
  SandboxNetworkError,
  type SandboxRequest,
} from './pod-network.ts'

export interface CniNetworkOptions {
  readonly clock: Clock
  readonly files: Files
  readonly processes: Processes
  readonly network: Network
  readonly rootDir: string
  /** Searched in order. */
  readonly pluginDirs: readonly string[]
  /** Where the plugins look for iptables. */
  readonly programDirs: readonly string[]
  /** One CIDR per IP family, comma-separated. */
  readonly podCidr: string
  readonly bridge: string
  readonly mtu: number | undefined
  /** Connects to 127.0.0.1 inside the network namespace at `networkPath`. */
  readonly connectInside: (networkPath: string, port: number) => Promise<PodConnection>
}

export interface StoredSandbox {
  readonly version: 1
  readonly request: SandboxRequest
  readonly ip: string
  readonly otherIp?: string | undefined
  readonly createdAtMs: number
  /** The first host ID of the sandbox's user namespace. */
  readonly hostId?: number | undefined
}

/** A plugin's result, which is passed to the next plugin in the chain. */
interface CniResult {
  readonly cniVersion?: string
  readonly ips?: readonly { readonly address: string }[]
}

const laterFields = { runtimeHandler: '' } as const

/** Ubuntu 22.04 has plugins 0.9, which predate version 1.0.0. Newer plugins accept both. */
const cniVersion = '0.4.0'
const networkName = 'skedia'
const interfaceName = 'eth0'
const pluginTimeoutMs = 60_000

export function createCniNetwork(options: CniNetworkOptions): PodNetwork {
  return new CniNetwork(options)
}

function isRefused(error: unknown): boolean {
  return error instanceof NetworkError && error.code === 'ECONNREFUSED'
}

/**
 * Whether the nat table still has a sandbox's hostPort rules: the jumps from PREROUTING and OUTPUT to the
 * chain of the `portmap` plugin, and the sandbox's entry in that chain.
 */
function hasHostPortRules(rules: string, sandboxId: string): boolean {
  const needed = [
    'PREROUTING .*-j CNI-HOSTPORT-DNAT',
    'OUTPUT .*-j CNI-HOSTPORT-DNAT',
    `CNI-HOSTPORT-DNAT .*${sandboxId}`,
  ]
  return needed.every((rule) => new RegExp(`^-A ${rule}`, 'm').test(rules))
}

class CniNetwork implements PodNetwork {
  readonly #options: CniNetworkOptions
  readonly #files: Files
  #setUps = 0
  #hasListed = false
  /** By id, the intact sandboxes that have hostPorts. */
  readonly #mapped = new Map<string, StoredSandbox>()
  /**
   * The restore of hostPort rules that is in progress. A teardown waits for it, because the restore could
   * otherwise rewrite the rules of the removed sandbox.
   */
  #restoring: Promise<unknown> = Promise.resolve()

  constructor(options: CniNetworkOptions) {
    this.#options = options
    this.#files = options.files
    this.#files.makeDirectory(this.#directory, { mode: 0o700 })
  }

  problem(): string | undefined {
    for (const plugin of ['bridge', 'host-local']) {
      if (this.#plugin(plugin) !== undefined) continue
      return `CNI plugin ${plugin} is not in ${this.#options.pluginDirs.join(', ')}: install containernetworking-plugins`
    }
    return undefined
  }

  async setUp(request: SandboxRequest): Promise<PodSandbox> {
    const createdAtMs = this.#options.clock.wallMs()
    const hostId = request.hasUserNamespace === true ? this.#freeHostId(request.id) : undefined
    const pending: StoredSandbox = { version: 1, request, ip: '', createdAtMs, hostId }
    this.#store(pending)
    this.#setUps += 1
    try {
      await this.#makeNamespaces(pending)
      const [ip = '', otherIp] = request.usesHostNetwork ? [] : await this.#attach(request)
      const stored: StoredSandbox = { ...pending, ip, otherIp }
      this.#store(stored)
      if (request.hostPorts.length > 0) this.#mapped.set(request.id, stored)
      return this.#sandboxOf(stored, true)
    } catch (error) {
      throw new SandboxNetworkError(`failed to set up the sandbox's network: ${messageOf(error)}`, {
        cause: error,
      })
    } finally {
      this.#setUps -= 1
    }
  }

  async tearDown(sandboxId: string): Promise<void> {
    if (this.#mapped.delete(sandboxId)) await Promise.allSettled([this.#restoring])
    const stored = this.#read(sandboxId)
    if (stored?.request.usesHostNetwork === false) await this.#detach(stored.request)
    for (const path of [this.#networkPath(sandboxId), this.#ipcPath(sandboxId), this.#userPath(sandboxId)]) {
      if (!this.#files.exists(path)) continue
      await unmountUnder(this.#options, path)
      this.#files.remove(path)
    }
    this.#files.remove(`${this.#directory}/${sandboxId}.json`)
  }

  async collect(): Promise<void> {
    const files = this.#files
    const idOf = (name: string): string => name.replace(/\..*/, '')
    for (const name of files.list(this.#directory).filter((one) => isContainerId(idOf(one))))
      if (name.endsWith('.new')) files.remove(`${this.#directory}/${name}`)
      else if (this.#read(idOf(name)) === undefined) await this.tearDown(idOf(name))
    // The `host-local` plugin reserves an address by creating a file with that name, which holds the
    // sandbox's id and the interface name. CNI DEL cannot release a reservation whose file a power cut has
    // truncated, so such files are removed here.
    const reservations = `${this.#options.rootDir}/ipam/${networkName}`
    for (const address of files.exists(reservations) ? files.list(reservations) : []) {
      if (!/^[\da-f]*[.:][\da-f.:]*$/.test(address)) continue
      const [id = '', name] = files.readText(`${reservations}/${address}`).split(/\s+/)
      const isComplete = name === interfaceName
      if (!isComplete && this.#setUps > 0) throw new Error(`${address} may be being reserved`)
      const stored = isContainerId(id) ? this.#read(id) : undefined
      const isInUse = stored && (isComplete || this.#isIntact(stored, new Set(mountPointsUnder(files, '/'))))
      if (!isInUse) files.remove(`${reservations}/${address}`)
    }
  }

  async restoreHostPorts(): Promise<void> {
    for (const program of ['iptables', 'ip6tables']) {
      const isOwn = (address: string): boolean => address.includes(':') === (program === 'ip6tables')
      const sandboxes = [...this.#mapped.values()].filter((one) =>
        [one.ip, one.otherIp ?? one.ip].some(isOwn),
      )
      const command = this.#options.programDirs
        .map((path) => `${path}/${program}`)
        .find((path) => this.#files.exists(path))
      if (sandboxes.length === 0 || command === undefined) continue
      const args = ['--wait', '--table', 'nat', '--list-rules']
      const { stdout } = await this.#options.processes.run({ command, args, timeoutMs: pluginTimeoutMs })
      for (const stored of sandboxes) {
        if (hasHostPortRules(stdout, stored.request.id) || !this.#mapped.has(stored.request.id)) continue
        this.#restoring = this.#call('ADD', 'portmap', stored.request, this.#resultOf(stored))
        await this.#restoring
      }
    }
  }

  async list(): Promise<readonly PodSandbox[]> {
    const mounts = new Set(mountPointsUnder(this.#files, '/'))
    const all = this.#readAll()
    // Only the first list adopts sandboxes. A later one could find one that is being torn down.
    for (const stored of this.#hasListed ? [] : all)
      if (stored.request.hostPorts.length > 0 && this.#isIntact(stored, mounts))
        this.#mapped.set(stored.request.id, stored)
    this.#hasListed = true
    return all.map((stored) => this.#sandboxOf(stored, this.#isIntact(stored, mounts)))
  }

  async get(request: PodHttpRequest): Promise<PodHttpResponse> {
    return await httpGet(this.#options, request)
  }

  async checkHealth(request: HealthRequest): Promise<void> {
    await checkHealth(this.#options.network, request)
  }

  async dial(target: Parameters<PodNetwork['dial']>[0]): Promise<PodConnection> {
    const { host, port, timeoutMs, signal, inside } = target
    const { network, connectInside } = this.#options
    try {
      return await network.dialBytes({ address: { host, port }, timeoutMs, signal })
    } catch (error) {
      if (inside === undefined || !isRefused(error)) throw error
      const { networkPath } = inside.namespaces
      if (networkPath !== undefined) return await connectInside(networkPath, port)
      return await network.dialBytes({ address: { host: '127.0.0.1', port }, timeoutMs, signal })
    }
  }

  get #directory(): string {
    return `${this.#options.rootDir}/sandboxes`
  }

  #networkPath(id: string): string {
    return `${this.#directory}/${id}.net`
  }

  #ipcPath(id: string): string {
    return `${this.#directory}/${id}.ipc`
  }

  #userPath(id: string): string {
    return `${this.#directory}/${id}.user`
  }

  #freeHostId(id: string): number {
    const subuid = this.#files.exists('/etc/subuid') ? this.#files.readText('/etc/subuid') : ''
    return allocateHostId(
      subuid,
      id,
      this.#readAll()
        .map(({ hostId }) => hostId)
        .filter(isDefined),
    )
  }

  #plugin(name: string): string | undefined {
    return this.#options.pluginDirs
      .map((directory) => `${directory}/${name}`)
      .find((path) => this.#files.exists(path))
  }

  #store(stored: StoredSandbox): void {
    this.#files.write(`${this.#directory}/${stored.request.id}.json`, JSON.stringify(stored))
  }

  #readAll(): readonly StoredSandbox[] {
    return this.#files
      .list(this.#directory)
      .filter((name) => name.endsWith('.json'))
      .map((name) => this.#read(name.slice(0, -'.json'.length)))
      .filter((stored) => stored !== undefined)
  }

  #read(id: string): StoredSandbox | undefined {
    const stored = readState<StoredSandbox>(this.#files, `${this.#directory}/${id}.json`)
    // Sandboxes stored by earlier releases lack some fields.
    return stored && { ...stored, request: { ...laterFields, ...stored.request } }
  }

  #isIntact({ request, ip }: StoredSandbox, mounts: ReadonlySet<string>): boolean {
    const isMounted = (path: string): boolean => mounts.has(canonicalPath(this.#files, path))
    if (!request.usesHostIpc && !isMounted(this.#ipcPath(request.id))) return false
    return request.usesHostNetwork || (ip !== '' && isMounted(this.#networkPath(request.id)))
  }

  #sandboxOf({ request, ip, otherIp, createdAtMs, hostId }: StoredSandbox, isReady: boolean): PodSandbox {
    return {
      id: request.id,
      podUid: request.podUid,
      podNamespace: request.podNamespace,
      podName: request.podName,
      ip,
      ...(otherIp === undefined ? {} : { otherIp }),
      createdAtMs,
      isReady,
      namespaces: {
        ...(request.usesHostNetwork ? {} : { networkPath: this.#networkPath(request.id) }),
        ...(request.usesHostIpc ? {} : { ipcPath: this.#ipcPath(request.id) }),
        ...(hostId === undefined ? {} : { user: { path: this.#userPath(request.id), hostId } }),
        usesHostIpc: request.usesHostIpc,
        usesHostPid: request.usesHostPid,
        runtimeHandler: request.runtimeHandler,
      },
    }
  }

  async #makeNamespaces({ request, hostId }: StoredSandbox): Promise<void> {
    if (hostId !== undefined) {
      const user = { path: this.#userPath(request.id), hostId }
      const owned = { networkPath: this.#networkPath(request.id), ipcPath: this.#ipcPath(request.id) }
      for (const path of [user.path, ...Object.values(owned)]) this.#files.write(path, '')
      return await createUserNamespace(this.#options.processes, user, owned)
    }
    const flags: string[] = []
    if (!request.usesHostNetwork) flags.push(`--net=${this.#networkPath(request.id)}`)
    if (!request.usesHostIpc) flags.push(`--ipc=${this.#ipcPath(request.id)}`)
    if (flags.length === 0) return
    for (const flag of flags) this.#files.write(flag.slice(flag.indexOf('=') + 1), '')
    const inside = request.usesHostNetwork ? ['true'] : ['ip', 'link', 'set', 'lo', 'up']
    await this.#options.processes.run({
      command: 'unshare',
      args: [...flags, ...inside],
      timeoutMs: pluginTimeoutMs,
    })
  }

  /** Returns the pod's IPs in the order of the node's CIDRs. */
  async #attach(request: SandboxRequest): Promise<readonly string[]> {
    const bridged = await this.#call('ADD', 'bridge', request, undefined)
    const addresses = (bridged?.ips ?? []).map(({ address }) => address.replace(/\/.*$/, ''))
    if (addresses.length === 0) throw new Error('CNI plugin bridge returned no IP address')
    if (request.hostPorts.length > 0) await this.#call('ADD', 'portmap', request, bridged)
    return addresses
  }

  /** Rebuilds the part of the `bridge` plugin's result that `portmap` reads. */
  #resultOf({ ip, otherIp }: StoredSandbox): CniResult {
    const ranges = this.#options.podCidr.split(',')
    const ips = [ip, otherIp ?? []].flat().map((address, index) => ({
      version: address.includes(':') ? '6' : '4',
      address: `${address}/${ranges[index]?.split('/')[1]}`,
    }))
    return { cniVersion, ips }
  }

  async #detach(request: SandboxRequest): Promise<void> {
    for (const plugin of request.hostPorts.length > 0 ? ['portmap', 'bridge'] : ['bridge'])
      await this.#call('DEL', plugin, request, undefined)
  }

  async #call(
    command: 'ADD' | 'DEL',
    plugin: string,
    request: SandboxRequest,
    previous: CniResult | undefined,
  ): Promise<CniResult | undefined> {
    const path = this.#plugin(plugin)
    if (path === undefined)
      throw new Error(
        `CNI plugin ${plugin} is not in ${this.#options.pluginDirs.join(', ')}: install containernetworking-plugins`,
      )
    const networkPath = this.#networkPath(request.id)
    try {
      const { stdout } = await this.#options.processes.run({
        command: path,
        args: [],
        env: {
          CNI_COMMAND: command,
          CNI_CONTAINERID: request.id,
          // After a reboot the path is an ordinary file, on which DEL would fail
          // before it releases the address.
          CNI_NETNS: isMountPoint(this.#files, networkPath) ? networkPath : '',
          CNI_IFNAME: interfaceName,
          CNI_PATH: this.#options.pluginDirs.join(':'),
          CNI_ARGS: `IgnoreUnknown=1;K8S_POD_NAMESPACE=${request.podNamespace};K8S_POD_NAME=${request.podName}`,
          PATH: this.#options.programDirs.join(':'),
        },
        input: JSON.stringify(this.#configuration(plugin, request, previous)),
        timeoutMs: pluginTimeoutMs,
      })
      return stdout.trim() === '' ? undefined : (JSON.parse(stdout) as CniResult) // unsafe: the CNI spec's result
    } catch (error) {
      const response = error instanceof ProcessError ? (error.result?.stdout ?? '') : ''
      const [, message] = /"msg":\s*"((?:[^"\\]|\\.)*)"/.exec(response) ?? []
      throw new Error(`CNI plugin ${plugin} ${command}: ${message ?? messageOf(error)}`, { cause: error })
    }
  }

  #configuration(plugin: string, request: SandboxRequest, previous: CniResult | undefined): unknown {
    const common = {
      cniVersion,
      name: networkName,
      type: plugin,
      ...(previous === undefined ? {} : { prevResult: previous }),
    }
    if (plugin === 'portmap') {
      return {
        ...common,
        snat: true,
        capabilities: { portMappings: true },
        runtimeConfig: { portMappings: request.hostPorts },
      }
    }
    const { bridge, mtu, podCidr, rootDir } = this.#options
    return {
      ...common,
      bridge,
      isGateway: true,
      hairpinMode: true,
      ipMasq: false,
      ...(mtu === undefined ? {} : { mtu }),
      ipam: {
        type: 'host-local',
        dataDir: `${rootDir}/ipam`,
        ranges: podCidr.split(',').map((subnet) => [{ subnet }]),
        routes: [{ dst: '0.0.0.0/0' }, ...(podCidr.includes(':') ? [{ dst: '::/0' }] : [])],
      },
    }
  }
}
