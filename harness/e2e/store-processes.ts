/**
 * Single store members as child processes of a test, ours and etcd's, told apart by nothing but their program:
 * both take the same flags, and `etcdctl` speaks to both.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { existsSync, mkdirSync, openSync, rmSync } from 'node:fs'
import { sleep } from '../../platform/clock.ts'
import type { Powers } from '../../platform/powers.ts'

const readyTimeoutMs = 30_000
const commandTimeoutMs = 60_000

/** What a command said and how it ended. */
export interface Ran {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export interface MemberWish {
  readonly program: 'etcd' | 'skedia'
  readonly name: string
  readonly dataDir: string
  readonly clientPort: number
  readonly peerPort: number
  /** `name=url,…`; default: it alone. */
  readonly initialCluster?: string
  readonly flags?: readonly string[]
}

/** Whether etcd and etcdctl are installed. */
export function hasEtcd(): boolean {
  return existsSync('/usr/bin/etcd') && existsSync('/usr/bin/etcdctl')
}

/** Runs programs in a directory of their own. */
export class StoreProcesses {
  readonly dir: string
  readonly #powers: Powers
  readonly #children = new Set<ChildProcess>()

  constructor(powers: Powers, dir: string) {
    this.#powers = powers
    this.dir = dir
    rmSync(dir, { recursive: true, force: true })
    mkdirSync(dir, { recursive: true })
  }

  /** Starts a member; resolves when it serves. Ends with `stop` or `close`. */
  async start(wish: MemberWish): Promise<{ readonly endpoint: string; stop(): Promise<void> }> {
    const endpoint = `127.0.0.1:${wish.clientPort}`
    const peerUrl = `http://127.0.0.1:${wish.peerPort}`
    const args = [
      `--name=${wish.name}`,
      `--data-dir=${wish.dataDir}`,
      `--listen-client-urls=http://${endpoint}`,
      `--advertise-client-urls=http://${endpoint}`,
      `--listen-peer-urls=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${wish.initialCluster ?? `${wish.name}=${peerUrl}`}`,
      ...(wish.flags ?? []),
    ]
    const log = openSync(`${this.dir}/${wish.program}-${wish.name}.log`, 'a')
    const child =
      wish.program === 'etcd'
        ? spawn('/usr/bin/etcd', args, { stdio: ['ignore', log, log] })
        : spawn(process.execPath, ['bin/skedia.js', 'store', ...args], { stdio: ['ignore', log, log] })
    this.#children.add(child)
    await this.#untilListening(wish.clientPort)
    return { endpoint, stop: () => this.#stop(child) }
  }

  async #untilListening(port: number): Promise<void> {
    const { clock, network } = this.#powers
    const deadlineMs = clock.monotonicMs() + readyTimeoutMs
    for (;;) {
      try {
        const connection = await network.dialBytes({ address: { host: '127.0.0.1', port }, timeoutMs: 500 })
        connection.cancel()
        return
      } catch (error) {
        if (clock.monotonicMs() > deadlineMs) throw error
        await sleep(clock, 100)
      }
    }
  }

  async #stop(child: ChildProcess): Promise<void> {
    this.#children.delete(child)
    if (child.exitCode !== null || child.signalCode !== null) return
    const gone = new Promise((resolve) => child.once('exit', resolve))
    child.kill('SIGTERM')
    await gone
  }

  /** Waits until the member's cluster has agreed on what it understands; until then auth is refused. */
  async untilCapable(endpoint: string): Promise<void> {
    const { clock, network } = this.#powers
    const [host = '', port] = endpoint.split(':')
    const channel = network.grpcChannel({
      address: { host, port: Number(port) },
      connectTimeoutMs: 5_000,
      messageBytesMax: 1024 * 1024,
    })
    const deadlineMs = clock.monotonicMs() + readyTimeoutMs
    try {
      for (;;) {
        const refusal = await channel
          .unary('/etcdserverpb.Auth/AuthDisable', new Uint8Array(0), { timeoutMs: 5_000 })
          .then(
            () => undefined,
            (error: unknown) => error,
          )
        if (refusal === undefined) return
        if (clock.monotonicMs() > deadlineMs) throw refusal
        await sleep(clock, 50)
      }
    } finally {
      channel.close()
    }
  }

  /** `etcdctl` with these arguments. */
  etcdctl(endpoint: string, ...args: readonly string[]): Promise<Ran> {
    return run('/usr/bin/etcdctl', [`--endpoints=${endpoint}`, ...args])
  }

  /** `skedia` with these arguments. */
  skedia(...args: readonly string[]): Promise<Ran> {
    return run(process.execPath, ['bin/skedia.js', ...args])
  }

  /** Every key with its value, revisions and version, as etcdctl's JSON has them. */
  async keys(endpoint: string, ...flags: readonly string[]): Promise<unknown> {
    const { stdout } = await this.etcdctl(endpoint, ...flags, 'get', '', '--prefix', '-w', 'json')
    const { kvs }: { kvs?: unknown } = JSON.parse(stdout)
    return kvs
  }

  /** Ends all members and removes their data. */
  async close(): Promise<void> {
    await Promise.all([...this.#children].map((child) => this.#stop(child)))
    rmSync(this.dir, { recursive: true, force: true })
  }
}

function run(program: string, args: readonly string[]): Promise<Ran> {
  const env = { ...process.env, ETCDCTL_API: '3' }
  return new Promise((resolve) => {
    execFile(program, args, { env, timeout: commandTimeoutMs }, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === 'number' ? error.code : -1
      resolve({ code, stdout, stderr })
    })
  })
}
