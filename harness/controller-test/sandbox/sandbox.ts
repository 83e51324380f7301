/**
 * Where a controller's process runs, for one run at a time. On Linux, unprivileged user namespaces give it
 * the paths of its volumes and a network of its own, so that parallel runs can listen on the same ports. This
 * is not a security boundary: the process still sees the user's files.
 */
import { closeSync, existsSync, mkdirSync, mkdtempSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { removeTree } from '../../../lib/platform/node/remove-tree.ts'
import { quoted } from '../../../lib/platform/encoding/shell-words.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { createNodeProcesses } from '../../../lib/platform/node/processes.ts'
import type { ChildProcess } from '../../../lib/platform/processes.ts'
import type { Launch } from '../../../cluster/library/clients/program.ts'
import { type RelayAddress, openSandboxRelay, type Relay } from './relay.ts'
import { type MountPoint, rootScript } from './root-script.ts'
import type { AgentConfig, Unreachable } from './sandbox-agent.ts'

export interface SandboxOptions {
  /** `none` only provides the directory of files. */
  readonly namespaces: 'none' | 'mounts' | 'mounts and network'
  readonly mounts: readonly MountPoint[]
  /** The program's ports that the apiserver calls. */
  readonly servedPorts: readonly number[]
  /** Ports on the machine's loopback address, by the port that the program dials. */
  readonly stubs: Readonly<Record<number, number>>
}

const loopback = '127.0.0.1'
/** Unlikely to be one of the program's own. */
const innerApiPort = 16_443
/** Where `kubernetes.default.svc` leads. */
const apiService = { host: '10.96.0.1', port: 443 }
const resolverFile = { path: '/etc/resolv.conf', isFile: true }
const hostsFile = { path: '/etc/hosts', isFile: true }
/** A webhook call's default timeout. */
const restartMsMax = 10_000
const probeTimeoutMs = 30_000

/** Why this machine offers no namespaces, or undefined if it does. */
export async function namespaceProblem(): Promise<string | undefined> {
  if (process.platform !== 'linux') return 'they need Linux'
  const script = 'mount -t tmpfs tmpfs /tmp && ip link set lo up && nsenter --version && hostname pod'
  const args = ['--map-root-user', '--mount', '--uts', '--net', '--root=/', 'sh', '-c', script]
  return createNodeProcesses()
    .run({ command: 'unshare', args, timeoutMs: probeTimeoutMs })
    .then(() => undefined, messageOf)
}

export class ControllerSandbox {
  readonly #options: SandboxOptions
  readonly #directory: string
  readonly #hostPorts = new Map<number, number>()
  readonly #relays: Relay[] = []
  #agent: ChildProcess | undefined
  /** Undefined until the first run. */
  #run: { readonly gatewayPort: number; readonly onUnreachable: (target: Unreachable) => void } | undefined

  private constructor(options: SandboxOptions, directory: string) {
    this.#options = options
    this.#directory = directory
  }

  static async open(options: SandboxOptions): Promise<ControllerSandbox> {
    const sandbox = new ControllerSandbox(options, mkdtempSync(join(tmpdir(), 'skedia-')))
    try {
      await sandbox.#start()
      return sandbox
    } catch (error) {
      await sandbox.close()
      throw error
    }
  }

  /** Holds each mount's content, at the mount's path. */
  get filesRoot(): string {
    return join(this.#directory, 'files')
  }

  get hasMounts(): boolean {
    return this.#options.namespaces !== 'none'
  }

  /** The apiserver's port, as the program sees it. */
  get apiPort(): number {
    return this.#hasNetwork ? innerApiPort : this.#gatewayPort
  }

  get #gatewayPort(): number {
    return this.#run?.gatewayPort ?? 0
  }

  get #hasNetwork(): boolean {
    return this.#options.namespaces === 'mounts and network'
  }

  /** The port on the machine that leads to one of `servedPorts`. */
  hostPortOf(port: number): number {
    return this.#hostPorts.get(port) ?? port
  }

  /** Connects the sandbox to the cluster of the next run. */
  attach(kubeconfig: string, onUnreachable: (target: Unreachable) => void): void {
    const address = /(?<=https:\/\/127\.0\.0\.1:)\d+/
    this.#run = { gatewayPort: Number(address.exec(kubeconfig)?.[0]), onUnreachable }
    const text = kubeconfig.replace(address, String(this.apiPort))
    writeFileSync(join(this.#directory, 'kubeconfig'), text, { mode: 0o600 })
  }

  launch(inner: Pick<Launch, 'command' | 'environment'>, hostname?: string): Launch {
    const launch = { ...inner, kubeconfigPath: join(this.#directory, 'kubeconfig') }
    if (this.#agent === undefined) return launch
    const namespaces = ['--user', '--mount', '--uts', ...(this.#hasNetwork ? ['--net'] : [])]
    const enter = [
      'nsenter',
      `--target=${this.#agent.pid}`,
      ...namespaces,
      '--preserve-credentials',
      '--root',
      '--wd',
    ]
    const name = hostname?.slice(0, 63)
    const rename = name === undefined ? [] : ['sh', '-c', 'hostname "$0"; exec "$@"', name]
    const hosts = existsSync(hostsFile.path) ? readFileSync(hostsFile.path, 'utf8') : `${loopback} localhost`
    writeFileSync(join(this.filesRoot, hostsFile.path), name ? `${hosts}\n${loopback} ${name}\n` : hosts)
    return { ...launch, wrapper: [...enter, ...rename] }
  }

  async close(): Promise<void> {
    this.#agent?.kill('SIGKILL')
    await this.#agent?.exited
    for (const relay of this.#relays.splice(0)) relay.close()
    // Removing the tree is safe, because the bind mounts never existed in this process's mount namespace.
    removeTree(this.#directory)
  }

  async #start(): Promise<void> {
    const mounts = [...this.#options.mounts, hostsFile, ...(this.#hasNetwork ? [resolverFile] : [])]
    mkdirSync(join(this.filesRoot, 'tmp'), { recursive: true })
    for (const { path, isFile } of mounts) {
      const source = join(this.filesRoot, path)
      mkdirSync(isFile ? dirname(source) : source, { recursive: true })
      if (isFile) writeFileSync(source, path === resolverFile.path ? `nameserver ${loopback}\n` : '')
    }
    for (const port of this.#hasNetwork ? [] : new Set(this.#options.servedPorts))
      await this.#serve(port, { host: loopback, port }, restartMsMax)
    if (!this.hasMounts) return
    const root = join(this.#directory, 'root')
    mkdirSync(root)
    const agent = [process.execPath, fileURLToPath(new URL('./sandbox-agent.js', import.meta.url))]
    const hasStubs = Object.keys(this.#options.stubs).length > 0
    const network = ['ip link set lo up', 'ip route add local 10.0.0.0/8 dev lo']
    const script = [
      ...(this.#hasNetwork ? network : []),
      ...rootScript(root, this.filesRoot, mounts),
      `exec ${['unshare', `--root=${root}`, `--wd=${resolve()}`, ...agent].map(quoted).join(' ')}`,
    ]
    await this.#spawnAgent(script, {
      relays: this.#hasNetwork ? await this.#openRelays() : [],
      network: this.#hasNetwork ? { apiserverAddress: apiService.host, hasStubs } : undefined,
    })
  }

  /** Opens the outer end of each relay, and returns the inner ones. */
  async #openRelays(): Promise<AgentConfig['relays']> {
    const { stubs, servedPorts } = this.#options
    const socket = (name: string): RelayAddress => ({ path: join(this.#directory, name) })
    const inner: AgentConfig['relays'][number][] = []
    for (const port of [innerApiPort, ...Object.keys(stubs).map(Number)]) {
      const to = socket(`out-${port}`)
      this.#relays.push(
        await openSandboxRelay(to, () => ({ host: loopback, port: stubs[port] ?? this.#gatewayPort })),
      )
      inner.push({ from: { host: '0.0.0.0', port }, to })
    }
    // Relay the API's Service address only if its port is free. A listener on that one address would keep a
    // stub or a webhook server from listening on all addresses.
    if (!(apiService.port in stubs) && !servedPorts.includes(apiService.port))
      inner.push({ from: apiService, to: socket(`out-${innerApiPort}`) })
    for (const port of new Set(servedPorts)) {
      const from = socket(`in-${port}`)
      await this.#serve(port, from)
      inner.push({ from, to: { host: loopback, port }, patienceMs: restartMsMax })
    }
    return inner
  }

  async #serve(port: number, target: RelayAddress, patienceMs?: number): Promise<void> {
    const relay = await openSandboxRelay({ host: loopback, port: 0 }, () => target, patienceMs)
    this.#relays.push(relay)
    this.#hostPorts.set(port, relay.port)
  }

  async #spawnAgent(script: readonly string[], config: AgentConfig): Promise<void> {
    const scriptPath = join(this.#directory, 'start.sh')
    const configPath = join(this.#directory, 'agent.json')
    writeFileSync(scriptPath, script.join('\n'))
    writeFileSync(configPath, JSON.stringify(config))
    const flags = ['--map-root-user', '--mount', '--uts', ...(this.#hasNetwork ? ['--net'] : [])]
    const descriptor = openSync(configPath, 'r')
    const agent = await createNodeProcesses()
      .spawn({ command: 'unshare', args: [...flags, 'sh', '-e', scriptPath], descriptors: [descriptor] })
      .finally(() => closeSync(descriptor))
    this.#agent = agent
    const output: string[] = []
    await new Promise<void>((resolve, reject) => {
      agent.onLine = (line) => {
        if (line === 'ready') resolve()
        else if (line.startsWith('{')) this.#run?.onUnreachable(JSON.parse(line))
        else output.push(line)
      }
      void agent.exited.then(() =>
        reject(new Error(`cannot set up the controller's namespaces: ${output.join('\n')}`)),
      )
    })
  }
}
