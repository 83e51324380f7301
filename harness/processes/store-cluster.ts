/** One cluster of store members, Skedia's or etcd's, as the child processes of a test or benchmark. */
import type { ChildProcess } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import type { Address } from '../../platform/network.ts'
import { end, start, untilListening } from './children.ts'
import { type MemberLocation, memberFlags } from './member-flags.ts'

export type StoreProgram = 'etcd' | 'skedia'

export interface TlsFiles {
  readonly ca: string
  readonly certificate: string
  readonly key: string
  /** Whether the peer ports use them too. */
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
}

export interface MemberStart {
  /** The whole cluster, including this member. Default: only this member. */
  readonly members?: readonly number[]
  /** Default: new. */
  readonly state?: 'new' | 'existing'
  /** Default: the cluster's. */
  readonly program?: StoreProgram
  /** Runs Skedia, in place of `node bin/skedia.js`. */
  readonly command?: readonly string[]
  readonly flags?: readonly string[]
}

export class StoreCluster {
  readonly dir: string
  readonly #options: StoreClusterOptions
  readonly #children = new Map<number, ChildProcess>()

  constructor(options: StoreClusterOptions) {
    this.dir = options.dir
    this.#options = options
  }

  clientAddress(index: number): Address {
    return { host: '127.0.0.1', port: this.#options.basePort + 2 * index }
  }

  peerAddress(index: number): Address {
    return { host: '127.0.0.1', port: this.#options.basePort + 2 * index + 1 }
  }

  clientUrl(index: number): string {
    return `${this.#options.tls ? 'https' : 'http'}://127.0.0.1:${this.clientAddress(index).port}`
  }

  peerUrl(index: number): string {
    return `${this.#options.tls?.isForPeers ? 'https' : 'http'}://127.0.0.1:${this.peerAddress(index).port}`
  }

  dataDir(index: number): string {
    return `${this.dir}/s${index + 1}`
  }

  pid(index: number): number {
    return this.#children.get(index)?.pid ?? 0
  }

  child(index: number): ChildProcess | undefined {
    return this.#children.get(index)
  }

  /** A member's output. */
  log(index: number): string {
    return readFileSync(`${this.dir}/s${index + 1}.log`, 'utf8')
  }

  /** A metric without labels, of each of the first `count` members. */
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
    const { tls, flags = [], env = {} } = this.#options
    const { members = [index], state = 'new', command = [process.execPath, 'bin/skedia.js'] } = how
    const isEtcd = (how.program ?? this.#options.program) === 'etcd'
    const member = this.#location(index)
    const [path = '', ...args] = [
      ...(isEtcd ? ['etcd'] : [...command, 'store']),
      ...memberFlags(
        member,
        members.map((each) => this.#location(each)),
      ),
      `--initial-cluster-state=${state}`,
      '--initial-cluster-token=skedia-e2e',
      ...(tls ? tlsFlags(tls) : []),
      ...flags,
      ...(how.flags ?? []),
    ]
    const child = start({ path, args, env, name: member.name, directory: this.dir })
    this.#children.set(index, child)
    return child
  }

  signal(index: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#children.get(index)?.kill(signal)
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
    if (child === undefined) throw new Error(`s${index + 1} was not started`)
    await untilListening(child, this.clientAddress(index).port)
  }

  /** Stops all members and removes their data. */
  async close(): Promise<void> {
    await Promise.all([...this.#children.keys()].map((index) => this.stop(index, 'SIGKILL')))
    rmSync(this.dir, { recursive: true, force: true })
  }

  #location(index: number): MemberLocation {
    const urls = { clientUrl: this.clientUrl(index), peerUrl: this.peerUrl(index) }
    return { name: `s${index + 1}`, dataDir: this.dataDir(index), ...urls }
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
