/** Runs individual Skedia or etcd members for a test, with the same flags, and etcdctl against them. */
import { type ChildProcess, execFile } from 'node:child_process'
import { mkdirSync, rmSync } from 'node:fs'
import { sleep } from '../../platform/clock.ts'
import type { Platform } from '../../platform/platform.ts'
import { end, untilListening } from './children.ts'
import { type StoreProgram, startMember } from './store-member.ts'

const readyTimeoutMs = 30_000
const commandTimeoutMs = 60_000

/** A command's output and exit code. */
export interface CommandOutput {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export interface MemberOptions {
  readonly program: StoreProgram
  readonly name: string
  readonly dataDir: string
  readonly clientPort: number
  readonly peerPort: number
  /** `name=url,…`; defaults to this member only. */
  readonly initialCluster?: string
  readonly flags?: readonly string[]
}

/** Runs programs in a directory of their own. */
export class StoreProcesses {
  readonly dir: string
  readonly #platform: Platform
  readonly #children = new Set<ChildProcess>()

  constructor(platform: Platform, dir: string) {
    this.#platform = platform
    this.dir = dir
    rmSync(dir, { recursive: true, force: true })
    mkdirSync(dir, { recursive: true })
  }

  /** Starts a member and waits until it serves. It runs until `stop` or `close`. */
  async start(options: MemberOptions): Promise<{ readonly endpoint: string; stop(): Promise<void> }> {
    const endpoint = `127.0.0.1:${options.clientPort}`
    const peerUrl = `http://127.0.0.1:${options.peerPort}`
    const child = startMember(options.program, {
      ...options,
      clientUrl: `http://${endpoint}`,
      peerUrl,
      logDir: this.dir,
    })
    this.#children.add(child)
    await untilListening(child, options.clientPort)
    return { endpoint, stop: () => end(child, 'SIGTERM') }
  }

  /** Waits until the cluster version is decided. Auth requests fail until then. */
  async untilCapable(endpoint: string): Promise<void> {
    const { clock, network } = this.#platform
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

  /** Runs etcdctl. */
  etcdctl(endpoint: string, ...args: readonly string[]): Promise<CommandOutput> {
    return run('etcdctl', [`--endpoints=${endpoint}`, ...args])
  }

  /** Runs an offline command with etcdutl, or with etcdctl if that is older than 3.5 and still has them. */
  etcdutl(...args: readonly string[]): Promise<CommandOutput> {
    return run('sh', ['-c', 'exec "$(command -v etcdutl || echo etcdctl)" "$@"', 'sh', ...args])
  }

  /** Runs the `skedia` command. */
  skedia(...args: readonly string[]): Promise<CommandOutput> {
    return run(process.execPath, ['bin/skedia.js', ...args])
  }

  /** Returns every key with its value, revisions and version, in etcdctl's JSON format. */
  async keys(endpoint: string, ...flags: readonly string[]): Promise<unknown> {
    const { stdout } = await this.etcdctl(endpoint, ...flags, 'get', '', '--prefix', '-w', 'json')
    const { kvs }: { kvs?: unknown } = JSON.parse(stdout)
    return kvs
  }

  /** Stops all members and removes their data. */
  async close(): Promise<void> {
    await Promise.all([...this.#children].map((child) => end(child, 'SIGTERM')))
    rmSync(this.dir, { recursive: true, force: true })
  }
}

function run(program: string, args: readonly string[]): Promise<CommandOutput> {
  const env = { ...process.env, ETCDCTL_API: '3' }
  return new Promise((resolve) => {
    execFile(program, args, { env, timeout: commandTimeoutMs }, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === 'number' ? error.code : -1
      resolve({ code, stdout, stderr })
    })
  })
}
