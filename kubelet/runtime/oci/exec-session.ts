/**
 * Runs commands in containers with `runc exec`. It needs raw bytes, so it uses `node:child_process` directly.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { Writable } from 'node:stream'
import { type Clock, withDeadline } from '../../../lib/platform/clock.ts'
import { type ExecResult, execOutputMax, type ExecSession, RuntimeError } from '../oci-runtime.ts'
import { monitorArguments, type ExecMonitorOptions } from './exec-monitor.ts'

export interface ExecCommand extends Omit<ExecMonitorOptions, 'lingerSeconds'> {
  readonly runtime: string
  readonly runtimeRoot: string
  readonly id: string
  /** From `writeProcessFile`. It is removed when the command ends. */
  readonly processFile: string
  /** Only for messages. */
  readonly command: readonly string[]
  readonly hasStdin: boolean
}

type Chunk = { readonly stream: 'stdout' | 'stderr'; readonly bytes: Uint8Array }

export function openExecSession(options: ExecCommand): ExecSession {
  const child = start(options, 2)
  const sizes = child.stdio[3]?.on('error', () => {}) // the command has ended
  const chunks = new ChunkPump(child)
  const exited = exitOf(child).then((code) => ({ code, failure: takeFailure(options) }))
  return {
    read: () => chunks.read(),
    // A write error is ignored, because a command need not read its input.
    write: (bytes) =>
      new Promise((resolve) => {
        if (child.stdin === null || child.stdin.destroyed) resolve()
        else child.stdin.write(bytes, () => resolve())
      }),
    endInput: () => {
      child.stdin?.end()
    },
    resize: ({ width, height }) => {
      if (sizes instanceof Writable) sizes.write(Buffer.from(Uint16Array.of(height, width, 0, 0).buffer))
    },
    exitCode: async () => {
      const { code, failure } = await exited
      if (code === 0 || failure === undefined) return code
      throw new RuntimeError('E_RUNTIME_EXEC', `error executing command in container: OCI runtime ${failure}`)
    },
    close: () => abandon(child, 'SIGHUP'),
  }
}

/**
 * Runs the command of a probe or hook, and collects the start of its output.
 * @throws RuntimeError if it cannot be started, or on timeout or abort, after killing its process group
 */
export async function runExec(
  clock: Clock,
  options: Omit<ExecCommand, 'hasTty' | 'hasStdin'>,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
): Promise<ExecResult> {
  const child = start({ ...options, hasTty: false, hasStdin: false }, 0)
  const texts = [child.stdout, child.stderr].map((source) => {
    const collected = { text: '' }
    source?.setEncoding('utf8').on('data', (text: string) => {
      if (collected.text.length < execOutputMax) collected.text += text
    })
    return collected
  })
  const exited = exitOf(child)
  try {
    const exitCode = await withDeadline(
      { clock, timeoutMs, attempted: 'exec', parent: signal },
      (deadline) => {
        return new Promise<number>((resolve, reject) => {
          deadline.throwIfAborted()
          deadline.addEventListener('abort', () => reject(deadline.reason), { once: true })
          void exited.then(resolve)
        })
      },
    )
    const failure = takeFailure(options)
    if (exitCode !== 0 && failure !== undefined)
      throw new RuntimeError('E_RUNTIME_START', `OCI runtime ${failure}`)
    return {
      exitCode,
      output: texts
        .map(({ text }) => text)
        .join('')
        .slice(0, execOutputMax),
    }
  } catch (error) {
    if (error instanceof RuntimeError) throw error
    child.once('exit', () => takeFailure(options))
    abandon(child, 'SIGTERM')
    const cause = signal?.aborted ? 'was cancelled' : `timed out after ${timeoutMs} ms`
    throw new RuntimeError('E_RUNTIME_EXEC', `command ${JSON.stringify(options.command)} ${cause}`)
  }
}

/**
 * Reads the runtime's log, and removes the command's files. The runtime's exit code cannot tell its own
 * failure from the command's.
 */
function takeFailure({
  pidFile,
  processFile,
}: Pick<ExecCommand, 'pidFile' | 'processFile'>): string | undefined {
  const logFile = `${pidFile}.log`
  try {
    rmSync(processFile, { force: true })
    const log = readFileSync(logFile, 'utf8')
    rmSync(logFile)
    const message = /"msg":("exec(?:[^"\\]|\\.)*")/.exec(log)?.[1]
    return message === undefined ? undefined : String(JSON.parse(message))
  } catch {
    return undefined // the container has been removed, or the runtime keeps no log
  }
}

function exitOf(child: ChildProcess): Promise<number> {
  return new Promise((resolve) => {
    child.once('error', () => resolve(127))
    child.once('abandoned', () => resolve(137))
    child.once('close', (code, signal) => resolve(code ?? (signal === null ? 1 : 137)))
  })
}

/**
 * Signals the command and releases its streams. It does not wait for an exit, because the command may ignore
 * the signal.
 */
function abandon(child: ChildProcess, signal: NodeJS.Signals): void {
  if (child.exitCode === null && child.signalCode === null) child.kill(signal)
  for (const stream of child.stdio) stream?.destroy()
  child.unref()
  child.emit('abandoned')
}

function start(options: ExecCommand, lingerSeconds: number): ChildProcess {
  const { runtime, runtimeRoot, id, processFile, hasTty, hasStdin } = options
  const exec = [
    runtime,
    '--root',
    runtimeRoot,
    '--log',
    `${options.pidFile}.log`,
    '--log-format',
    'json',
    'exec',
    '--process',
    processFile,
  ]
  return spawn('env', ['LC_ALL=C', 'perl', ...monitorArguments({ ...options, lingerSeconds }, exec, id)], {
    stdio: hasTty ? ['pipe', 'pipe', 'pipe', 'pipe'] : [hasStdin ? 'pipe' : 'ignore', 'pipe', 'pipe'],
  })
}

/** Merges stdout and stderr in arrival order, with backpressure. */
class ChunkPump {
  readonly #chunks: Chunk[] = []
  readonly #child: ChildProcess
  #waiting: ((chunk: Chunk | undefined) => void) | undefined
  #openStreams = 0

  constructor(child: ChildProcess) {
    this.#child = child
    for (const name of ['stdout', 'stderr'] as const) {
      const source = child[name]
      if (source === null) continue
      this.#openStreams += 1
      source.on('data', (bytes: Uint8Array) => this.#push({ stream: name, bytes: new Uint8Array(bytes) }))
      source.once('close', () => this.#closeOne())
    }
    child.stdin?.on('error', () => {}) // EPIPE: the exit code reports any failure
  }

  read(): Promise<Chunk | undefined> {
    const chunk = this.#chunks.shift()
    if (chunk !== undefined) {
      if (this.#chunks.length === 0) this.#setPaused(false)
      return Promise.resolve(chunk)
    }
    if (this.#openStreams === 0) return Promise.resolve(undefined)
    return new Promise((resolve) => {
      this.#waiting = resolve
    })
  }

  #push(chunk: Chunk): void {
    const waiting = this.#waiting
    this.#waiting = undefined
    if (waiting !== undefined) {
      waiting(chunk)
      return
    }
    this.#chunks.push(chunk)
    this.#setPaused(true)
  }

  #setPaused(isPaused: boolean): void {
    for (const source of [this.#child.stdout, this.#child.stderr]) {
      if (isPaused) source?.pause()
      else source?.resume()
    }
  }

  #closeOne(): void {
    this.#openStreams -= 1
    if (this.#openStreams > 0) return
    this.#waiting?.(undefined)
    this.#waiting = undefined
  }
}
