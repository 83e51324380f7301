/** One cluster of store members, Skedia's or etcd's, as the child processes of a test. */
import type { ChildProcess } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import type { Address } from '../../platform/network.ts'
import { end, untilListening } from './children.ts'
import { type StoreProgram, startMember } from './store-member.ts'

export interface TlsFiles {
  readonly ca: string
  readonly certificate: string
  readonly key: string
}

export interface StoreClusterOptions {
  /** Default: skedia. */
  readonly program?: StoreProgram
  /** Enables mutual TLS on the client ports. */
  readonly tls?: TlsFiles
  readonly dir: string
  /** Member n uses client port base + 2n, and the next port for peers. */
  readonly basePort: number
  /** Further flags for every member. */
  readonly flags?: readonly string[]
}

export class StoreCluster {
  readonly #options: StoreClusterOptions
  readonly #children = new Map<number, ChildProcess>()

  constructor(options: StoreClusterOptions) {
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
    return `http://127.0.0.1:${this.peerAddress(index).port}`
  }

  dataDir(index: number): string {
    return `${this.#options.dir}/s${index + 1}`
  }

  pid(index: number): number {
    return this.#children.get(index)?.pid ?? 0
  }

  child(index: number): ChildProcess | undefined {
    return this.#children.get(index)
  }

  /** A member's output. */
  log(index: number): string {
    return readFileSync(`${this.#options.dir}/s${index + 1}.log`, 'utf8')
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

  /** Wipes the data directories and starts `count` members as a new cluster. */
  async start(count: number): Promise<void> {
    rmSync(this.#options.dir, { recursive: true, force: true })
    const members = Array.from({ length: count }, (_, index) => index)
    for (const index of members) this.spawn(index, { members, state: 'new' })
    await Promise.all(members.map((index) => this.untilListening(index)))
  }

  /** Starts one member. `members` lists the whole cluster, including this one. */
  spawn(
    index: number,
    cluster: {
      readonly members: readonly number[]
      readonly state: 'new' | 'existing'
      readonly flags?: readonly string[]
    },
  ): ChildProcess {
    const { program = 'skedia', dir, tls, flags = [] } = this.#options
    const child = startMember(program, {
      name: `s${index + 1}`,
      dataDir: this.dataDir(index),
      clientUrl: this.clientUrl(index),
      peerUrl: this.peerUrl(index),
      initialCluster: cluster.members.map((each) => `s${each + 1}=${this.peerUrl(each)}`).join(','),
      logDir: dir,
      flags: [
        `--initial-cluster-state=${cluster.state}`,
        '--initial-cluster-token=skedia-e2e',
        ...(tls
          ? [
              `--cert-file=${tls.certificate}`,
              `--key-file=${tls.key}`,
              `--trusted-ca-file=${tls.ca}`,
              '--client-cert-auth',
            ]
          : []),
        ...flags,
        ...(cluster.flags ?? []),
      ],
    })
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
    rmSync(this.#options.dir, { recursive: true, force: true })
  }
}
