/** One cluster of store members, Skedia's or etcd's, as child processes, for tests, benchmarks and checks. */
import type { ChildProcess } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { ProcessAction } from '../../lib/faults/actions.ts'
import { defined } from '../../lib/platform/assert.ts'
import { type Address, formatAddress } from '../../lib/platform/network.ts'
import { end, startChild, untilListening } from './children.ts'

const faultPortTimeoutMs = 5_000

export type StoreProgram = 'etcd' | 'skedia'

export interface TlsFiles {
  readonly ca: string
  readonly certificate: string
  readonly key: string
  /** Whether the peer ports also use these certificates. */
  readonly isForPeers?: boolean
}

export interface StoreClusterOptions {
  /** Default: skedia. */
  readonly program?: StoreProgram
  /** Enables mutual TLS on the client ports. */
  readonly tls?: TlsFiles | undefined
  readonly dir: string
  /** Member n uses client port base + 2n, and the next port for peers. */
  readonly basePort: number
  /** Further flags for every member. */
  readonly flags?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  /** The members are named `s1`, `s2` and so on, unless another letter is given here. */
  readonly letter?: string
  /** The address of a member. Default: loopback. */
  readonly hostOf?: ((name: string) => string) | undefined
  /** Member n serves its health endpoint and fault port at `firstPort` + n. etcd has neither. */
  readonly health?: { readonly firstPort: number; readonly token: string } | undefined
  /** Ctrl-C does not reach the members, so that the caller can clean up first. */
  readonly isDetached?: boolean
}

export interface MemberStart {
  /** The whole cluster, including this member. Default: only this member. */
  readonly members?: readonly number[]
  /** The value of `--initial-cluster-state`. Default: new. */
  readonly state?: 'new' | 'existing'
  /** Default: the program of the whole cluster. */
  readonly program?: StoreProgram
  /** Runs Skedia, in place of `node bin/skedia.js`. */
  readonly command?: readonly string[]
  /** A command such as `nsenter`, to which the member's command line is appended. */
  readonly prefix?: readonly string[]
  readonly flags?: readonly string[]
}

export class RealStoreCluster {
  readonly dir: string
  readonly #options: StoreClusterOptions
  readonly #children = new Map<number, ChildProcess>()
  readonly #starts = new Map<number, MemberStart>()

  constructor(options: StoreClusterOptions) {
    this.dir = options.dir
    this.#options = options
  }

  nameOf(index: number): string {
    return `${this.#options.letter ?? 's'}${index + 1}`
  }

  clientAddress(index: number): Address {
    const { hostOf, basePort } = this.#options
    return { host: hostOf?.(this.nameOf(index)) ?? '127.0.0.1', port: basePort + 2 * index }
  }

  peerAddress(index: number): Address {
    const { host, port } = this.clientAddress(index)
    return { host, port: port + 1 }
  }

  clientUrl(index: number): string {
    return `${this.#options.tls ? 'https' : 'http'}://${formatAddress(this.clientAddress(index))}`
  }

  peerUrl(index: number): string {
    return `${this.#options.tls?.isForPeers ? 'https' : 'http'}://${formatAddress(this.peerAddress(index))}`
  }

  healthUrl(index: number): string {
    return `http://${this.clientAddress(index).host}:${defined(this.#options.health, 'a health port').firstPort + index}`
  }

  dataDir(index: number): string {
    return `${this.dir}/${this.nameOf(index)}`
  }

  pid(index: number): number {
    return this.#children.get(index)?.pid ?? 0
  }

  child(index: number): ChildProcess | undefined {
    return this.#children.get(index)
  }

  /** The contents of a member's log file. */
  log(index: number): string {
    return readFileSync(`${this.dir}/${this.nameOf(index)}.log`, 'utf8')
  }

  /** Reads a metric without labels from each of the first `count` members. */
  metrics(name: string, count: number): Promise<readonly number[]> {
    const line = new RegExp(`^${name} (\\S+)$`, 'm')
    const read = async (index: number) => {
      const response = await fetch(`${this.clientUrl(index)}/metrics`)
      return Number(line.exec(await response.text())?.[1])
    }
    return Promise.all(Array.from({ length: count }, (_, index) => read(index)))
  }

  /** Leaves the directory empty. */
  clear(): void {
    rmSync(this.dir, { recursive: true, force: true })
    mkdirSync(this.dir, { recursive: true })
  }

  /** Wipes the data directories and starts `count` members as a new cluster. */
  async start(count: number): Promise<void> {
    this.clear()
    const members = Array.from({ length: count }, (_, index) => index)
    await Promise.all(members.map((index) => this.serve(index, { members })))
  }

  /** Starts one member, and resolves with its client URL when it accepts connections. */
  async serve(index: number, how: MemberStart = {}): Promise<string> {
    this.spawn(index, how)
    await this.untilListening(index)
    return this.clientUrl(index)
  }

  /** Starts one member. Its output goes to `log`. */
  spawn(index: number, how: MemberStart = {}): ChildProcess {
    const { tls, flags = [], env = {}, health, isDetached } = this.#options
    const {
      members = [index],
      state = 'new',
      command = [process.execPath, 'bin/skedia.js'],
      prefix = [],
    } = how
    const isEtcd = (how.program ?? this.#options.program) === 'etcd'
    const name = this.nameOf(index)
    const tokenFile = `${this.dir}/token`
    if (health && !existsSync(tokenFile)) writeFileSync(tokenFile, health.token)
    const [path = '', ...args] = [
      ...prefix,
      ...(isEtcd ? ['etcd'] : [...command, 'store']),
      `--name=${name}`,
      `--data-dir=${this.dataDir(index)}`,
      `--listen-client-urls=${this.clientUrl(index)}`,
      `--advertise-client-urls=${this.clientUrl(index)}`,
      `--listen-peer-urls=${this.peerUrl(index)}`,
      `--initial-advertise-peer-urls=${this.peerUrl(index)}`,
      `--initial-cluster=${members.map((each) => `${this.nameOf(each)}=${this.peerUrl(each)}`).join(',')}`,
      `--initial-cluster-state=${state}`,
      '--initial-cluster-token=skedia-e2e',
      ...(tls ? tlsFlags(tls) : []),
      ...(health
        ? [`--fault-token-file=${tokenFile}`, `--healthz-bind-address=${new URL(this.healthUrl(index)).host}`]
        : []),
      ...flags,
      ...(how.flags ?? []),
    ]
    const child = startChild({ path, args, env, name, directory: this.dir, isDetached })
    this.#children.set(index, child)
    this.#starts.set(index, how)
    return child
  }

  /** Begins or ends a fault of the member `name`. The action `start` reuses the member's last options. */
  async act(action: ProcessAction, name: string): Promise<void> {
    const index = Number(name.slice(1)) - 1
    if (action === 'kill' || action === 'power-off') await this.stop(index, 'SIGKILL')
    else if (action === 'start') this.spawn(index, this.#starts.get(index))
    else if (action === 'pause' || action === 'resume')
      this.child(index)?.kill(action === 'pause' ? 'SIGSTOP' : 'SIGCONT')
    else await this.askFaultPort(index, action)
  }

  /** Returns the body of the response. @throws if the member refuses, or does not respond */
  async askFaultPort(index: number, action: string, request?: unknown): Promise<string> {
    const response = await fetch(`${this.healthUrl(index)}/${action}`, {
      method: 'POST',
      headers: { authorization: `Bearer ${this.#options.health?.token}` },
      body: JSON.stringify(request),
      signal: AbortSignal.timeout(faultPortTimeoutMs),
    })
    if (!response.ok)
      throw new Error(`${action} of ${this.nameOf(index)}: ${response.status} ${await response.text()}`)
    return response.text()
  }

  /** Stops a member and resolves with its exit code. */
  async stop(index: number, signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> {
    const child = this.#children.get(index)
    if (child === undefined) return null
    this.#children.delete(index)
    await end(child, signal)
    return child.exitCode
  }

  /** Waits until a member accepts connections. @throws on timeout, with the end of its log */
  async untilListening(index: number): Promise<void> {
    const child = this.#children.get(index)
    if (child === undefined) throw new Error(`${this.nameOf(index)} was not started`)
    await untilListening(child, this.clientAddress(index).port)
  }

  /** Stops all members and removes their data. */
  async close(): Promise<void> {
    await Promise.all([...this.#children.keys()].map((index) => this.stop(index, 'SIGKILL')))
    rmSync(this.dir, { recursive: true, force: true })
  }
}

function tlsFlags({ ca, certificate, key, isForPeers }: TlsFiles): readonly string[] {
  const files = (isForPeers ? ['', 'peer-'] : ['']).flatMap((role) => [
    `--${role}cert-file=${certificate}`,
    `--${role}key-file=${key}`,
    `--${role}trusted-ca-file=${ca}`,
  ])
  return [...files, '--client-cert-auth']
}
