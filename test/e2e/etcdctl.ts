/** Runs etcdctl commands for tests, in the foreground or the background. */
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'

const timeoutMs = 30_000
const candidates = ['/usr/bin/etcdctl', '/usr/local/bin/etcdctl']

export const etcdctlPath = candidates.find((path) => existsSync(path))

export interface CtlResult {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

export interface CtlOptions {
  /** Default: those of the constructor. */
  readonly endpoints?: readonly string[]
  /** Standard input. */
  readonly input?: string
  readonly timeoutMs?: number
}

/** A background command. */
export interface RunningCtl {
  readonly child: ChildProcess
  stdout(): string
  readonly ended: Promise<CtlResult>
}

export class Etcdctl {
  readonly #endpoints: readonly string[]

  constructor(endpoints: readonly string[]) {
    this.#endpoints = endpoints
  }

  begin(args: readonly string[], options: CtlOptions = {}): RunningCtl {
    const endpoints = options.endpoints ?? this.#endpoints
    const child = spawn(etcdctlPath ?? 'etcdctl', [`--endpoints=${endpoints.join(',')}`, ...args], {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: { PATH: '/usr/bin:/bin', ETCDCTL_API: '3' },
      timeout: options.timeoutMs ?? timeoutMs,
    })
    let stdout = ''
    let stderr = ''
    child.stdout.on('data', (chunk: Buffer) => (stdout += chunk.toString('utf8')))
    child.stderr.on('data', (chunk: Buffer) => (stderr += chunk.toString('utf8')))
    // A command may exit without reading its input. The exit code reports any failure.
    child.stdin.on('error', () => {})
    if (options.input !== undefined) child.stdin.end(options.input)
    const ended = new Promise<CtlResult>((resolve, reject) => {
      child.once('error', reject)
      child.once('close', (code) => resolve({ code, stdout, stderr }))
    })
    return { child, stdout: () => stdout, ended }
  }

  run(args: readonly string[], options: CtlOptions = {}): Promise<CtlResult> {
    return this.begin(args, { input: '', ...options }).ended
  }

  /** Returns standard output without the final newline. @throws if the command fails */
  async must(args: readonly string[], options: CtlOptions = {}): Promise<string> {
    const { code, stdout, stderr } = await this.run(args, options)
    if (code !== 0) throw new Error(`etcdctl ${args.join(' ')}: exit ${code}\n${stdout}${stderr}`)
    return stdout.trimEnd()
  }

  /** Returns the error output. @throws if the command succeeds */
  async mustFail(args: readonly string[], options: CtlOptions = {}): Promise<string> {
    const { code, stdout, stderr } = await this.run(args, options)
    if (code === 0) throw new Error(`etcdctl ${args.join(' ')} should have failed: ${stdout}`)
    return stderr
  }
}
