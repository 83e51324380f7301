/**
 * A real cluster for one test file, with its own name, state directory and ports. It is created with the
 * `skedia` command. Leftovers of an aborted run are purged first.
 */
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { openStoreOf } from '../../cluster/state/store/open-store.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ChildProcess } from '../../lib/platform/processes.ts'
import '../../lib/platform/testing/show-warnings.ts'
import type { StoreClient } from '../../store/client/index.ts'

export interface CliResult {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

/** Applies to each test and to each file. */
export const testTimeoutMs = 300_000

/**
 * Within these bounds, the pause between probes is as long as the last probe took. A probe that runs a
 * command would otherwise occupy a core.
 */
const pollMs = { min: 100, max: 1000 }

/** A member or process in `skedia status -o json`. */
export interface StatusRow {
  readonly name: string
  readonly pid: number | null
  readonly ready?: boolean
  readonly leading?: boolean | null
  readonly role?: string
  readonly term?: number | null
}

export interface StatusOutput {
  readonly members: readonly StatusRow[]
  readonly processes: readonly StatusRow[]
  readonly quorum: boolean
  readonly toleratesLosing: number
  readonly leader: string | null
  readonly problems: readonly ReportedProblem[]
}

export class E2eCluster {
  readonly name: string
  readonly stateHome: string
  readonly platform: Platform
  readonly #basePort: number | undefined
  readonly #commandTimeoutMs: number

  /** Without a `basePort`, `skedia up` chooses free ports. */
  constructor(name: string, basePort: number | undefined, commandTimeoutMs = 120_000) {
    this.#commandTimeoutMs = commandTimeoutMs
    this.name = `e2e-${name}`
    this.stateHome = `${tmpdir()}/skedia-e2e-${process.getuid?.() ?? 0}`
    this.#basePort = basePort
    this.platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
    mkdirSync(this.stateHome, { recursive: true })
  }

  get dir(): string {
    return `${this.stateHome}/skedia/${this.name}`
  }

  get kubeconfig(): string {
    return `${this.dir}/kubeconfig`
  }

  /** `cluster.json`. */
  get file(): { readonly id: string; readonly runtime: { readonly kind: string; readonly reason?: string } } {
    return parseJsonOutput(readFileSync(`${this.dir}/cluster.json`, 'utf8'))
  }

  /** The server URL in the kubeconfig. */
  get endpoint(): string {
    const server = /server: (\S+)/.exec(readFileSync(this.kubeconfig, 'utf8'))?.[1]
    if (server === undefined) throw new Error(`no server in ${this.kubeconfig}`)
    return server
  }

  get hasRealPods(): boolean {
    return this.file.runtime.kind === 'runc'
  }

  /** The caller closes the client. */
  openStore(): StoreClient {
    const text = readFileSync(`${this.dir}/cluster.json`, 'utf8')
    return openStoreOf(this.platform, { dir: this.dir, cluster: parseJsonOutput(text) })
  }

  get #env(): Readonly<Record<string, string>> {
    const inherited = Object.entries(process.env)
      .filter(([, value]) => value !== undefined)
      .map(([key, value]) => [key, value])
    return {
      ...Object.fromEntries(inherited),
      // Advice then begins with `npx skedia`, however the test was started.
      npm_config_user_agent: 'npm',
      XDG_STATE_HOME: this.stateHome,
      KUBECONFIG: this.kubeconfig,
    }
  }

  /** Starts a long-running program with this cluster's environment. */
  spawn(command: string, args: readonly string[]): Promise<ChildProcess> {
    return this.platform.processes.spawn({ command, args, env: this.#env })
  }

  /** Runs a program with this cluster's environment; never throws for an exit code. */
  async run(command: string, args: readonly string[]): Promise<CliResult> {
    const result = await this.platform.processes.run({
      command,
      args,
      env: this.#env,
      timeoutMs: this.#commandTimeoutMs,
      allowFailure: true,
    })
    return { code: result.code ?? -1, stdout: result.stdout, stderr: result.stderr }
  }

  /** The `skedia` command on this cluster. */
  skedia(command: string, ...args: readonly string[]): Promise<CliResult> {
    return this.run(process.execPath, ['bin/skedia.js', command, ...args, '--name', this.name])
  }

  /** As `skedia`. @throws when it does not exit with 0 */
  async mustSkedia(command: string, ...args: readonly string[]): Promise<string> {
    const result = await this.skedia(command, ...args)
    if (result.code !== 0)
      throw new Error(
        `skedia ${command} ${args.join(' ')}: exit ${result.code}\n${result.stdout}${result.stderr}`,
      )
    return result.stdout
  }

  /** Purges any leftovers and creates the cluster. Returns the last object of `up --json`. */
  async create(...flags: readonly string[]): Promise<{ readonly type: string; readonly readyMs: number }> {
    await this.purge()
    // Tests with real pods inspect the host's network and runc state, which a rootless cluster does not use.
    const runtime = process.getuid?.() === 0 ? [] : ['--runtime', 'fake']
    const ports = this.#basePort === undefined ? [] : ['--base-port', `${this.#basePort}`]
    return this.up(...ports, ...runtime, ...flags)
  }

  /** Starts the cluster in the background. @throws when it is not Ready */
  async up(...flags: readonly string[]): Promise<{ readonly type: string; readonly readyMs: number }> {
    const stdout = await this.mustSkedia('up', '--detach', '--json', ...flags)
    return parseJsonOutput(stdout.trim().split('\n').at(-1) ?? '{}')
  }

  async status(): Promise<StatusOutput> {
    const { stdout } = await this.skedia('status', '-o', 'json')
    return parseJsonOutput(stdout)
  }

  async purge(): Promise<void> {
    if (existsSync(`${this.dir}/cluster.json`)) await this.mustSkedia('down', '--purge')
    this.platform.files.removeTree(this.dir)
  }

  /** By name: the supervisor first, then its watchdog and the other processes. */
  pids(): ReadonlyMap<string, number> {
    const read = (name: string) => readFileSync(`${this.dir}/run/${name}.json`, 'utf8')
    const children: readonly { name: string; pid: number }[] = parseJsonOutput(read('processes'))
    const supervisor = { name: 'supervisor', pid: parseJsonOutput<{ pid: number }>(read('supervisor')).pid }
    return new Map([supervisor, ...children].map(({ name, pid }) => [name, pid]))
  }

  killEverything(signal = 'SIGKILL'): void {
    for (const pid of this.pids().values()) this.platform.processes.kill(pid, signal)
  }

  /**
   * Polls until `probe` returns a value. Errors are retried.
   * @throws on timeout, with the last error and the cluster's status
   */
  async waitFor<T>(what: string, timeoutMs: number, probe: () => Promise<T | undefined | false>): Promise<T> {
    const { clock } = this.platform
    const deadlineMs = clock.monotonicMs() + timeoutMs
    let last = 'nothing'
    for (;;) {
      const startMs = clock.monotonicMs()
      try {
        const found = await probe()
        if (found !== undefined && found !== false) return found
      } catch (error) {
        last = error instanceof Error ? error.message : String(error)
      }
      if (clock.monotonicMs() > deadlineMs) {
        const status = await this.skedia('status')
        throw new Error(
          `${what}: not within ${timeoutMs} ms; last: ${last}\n${status.stdout}${status.stderr}`,
        )
      }
      await sleep(clock, Math.min(pollMs.max, Math.max(pollMs.min, clock.monotonicMs() - startMs)))
    }
  }
}

/** Parses Skedia's own JSON without validating its type. */
export function parseJsonOutput<T>(text: string): T {
  return JSON.parse(text) as T
}
