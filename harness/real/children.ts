/** Child processes for tests and benchmarks, with log files, guaranteed cleanup and CPU accounting. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { messageOf } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'

const ticksPerSecond = 100

/**
 * User and system CPU time of a process (`/proc/<pid>/stat`, see proc(5)).
 * @throws Error with the process's last output if it has exited
 */
export function cpuMicroseconds(pid: number): number {
  if (process.platform !== 'linux') throw new Error('measuring CPU time needs Linux')
  let text: string
  try {
    text = readFileSync(`/proc/${pid}/stat`, 'utf8')
  } catch (cause) {
    throw new Error(`process ${pid} ended while it was measured${outputTailOf(pid)}`, { cause })
  }
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  return (Number(fields[11]) + Number(fields[12])) * (1_000_000 / ticksPerSecond)
}

export interface ChildCommand {
  readonly path: string
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  /** Output goes to `<directory>/<name>.log`. */
  readonly name: string
  readonly directory: string
  /** Gives the child a process group of its own, which Ctrl-C does not reach. */
  readonly isDetached?: boolean | undefined
}

const running = new Set<ChildProcess>()
const outputs = new Map<number, string>()
const outputTailBytes = 2000

function outputTailOf(pid: number): string {
  const path = outputs.get(pid)
  return path === undefined
    ? ''
    : `; the end of its output:\n${readFileSync(path, 'utf8').slice(-outputTailBytes)}`
}

process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

/** Starts a process that is killed when this one exits. */
export function startChild(command: ChildCommand): ChildProcess {
  mkdirSync(command.directory, { recursive: true })
  const path = `${command.directory}/${command.name}.log`
  const output = openSync(path, 'a')
  const child = spawn(command.path, [...command.args], {
    stdio: ['pipe', output, output],
    env: { ...process.env, ...command.env },
    detached: command.isDetached ?? false,
  })
  closeSync(output)
  running.add(child)
  if (child.pid !== undefined) outputs.set(child.pid, path)
  child.on('exit', () => running.delete(child))
  return child
}

/** Each program is a path, or a name on the PATH. @throws Error that names the missing programs */
export function requirePrograms(...programs: readonly string[]): void {
  const directories = (process.env['PATH'] ?? '').split(':')
  const missing = programs
    .map((program) => {
      if (program.includes('/')) return existsSync(program) ? undefined : program
      return directories.some((directory) => existsSync(`${directory}/${program}`))
        ? undefined
        : `${program} on the PATH`
    })
    .filter(isDefined)
  if (missing.length > 0) throw new Error(`cannot find ${missing.join(', ')}`)
}

export function pidOf(child: ChildProcess): number {
  if (child.pid === undefined) throw new Error(`${child.spawnfile} could not be started`)
  return child.pid
}

/** Signals a process and waits for it to exit. */
export async function end(child: ChildProcess, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const gone = new Promise<void>((resolve) => child.once('exit', () => resolve()))
  child.kill(signal)
  await gone
}

/**
 * Polls a condition every `everyMs`.
 * @throws Error naming `what` after `timeoutMs`
 */
export async function pollUntil(
  what: string,
  condition: () => Promise<boolean> | boolean,
  { timeoutMs = 60_000, everyMs = 20 } = {},
): Promise<void> {
  const endMs = performance.now() + timeoutMs
  while (!(await condition())) {
    if (performance.now() > endMs) throw new Error(`timed out after ${timeoutMs} ms waiting for: ${what}`)
    await delay(everyMs)
  }
}

const idleWindowMs = 300
/** The children are idle if together they use less than this fraction of a core, as heartbeats do. */
const idleShare = 0.4

/** Waits until all child processes are nearly idle, so that compactions and flushes have finished. */
export async function untilCalm(): Promise<void> {
  const used = () =>
    [...running].reduce((sum, { pid }) => sum + (pid === undefined ? 0 : cpuMicroseconds(pid)), 0)
  let before = used()
  await pollUntil('the benchmark processes are idle', async () => {
    await delay(idleWindowMs)
    const after = used()
    const isIdle = after - before < idleShare * idleWindowMs * 1000
    before = after
    return isIdle
  })
}

export function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1')
    const done = (isUp: boolean) => {
      socket.destroy()
      resolve(isUp)
    }
    socket.on('connect', () => done(true))
    socket.on('error', () => done(false))
  })
}

/**
 * Waits until `port` accepts connections.
 * @throws Error with the process's last output if it exits or times out
 */
export async function untilListening(child: ChildProcess, port: number): Promise<void> {
  try {
    await pollUntil(`port ${port} opens`, () => {
      if (!running.has(child)) throw new Error(`the process for port ${port} has exited`)
      return isListening(port)
    })
  } catch (cause) {
    throw new Error(`${messageOf(cause)}${outputTailOf(pidOf(child))}`, { cause })
  }
}

/**
 * Reserves `count` ports for `run` by listening on the first. Otherwise a concurrent run would measure this
 * one's servers.
 * @throws Error if a port is unavailable
 */
export async function withPorts(first: number, count: number, run: () => Promise<void>): Promise<void> {
  const ports = Array.from({ length: count }, (_, i) => first + i)
  const areUsed = await Promise.all(ports.map(isListening))
  const used = ports.find((_, i) => areUsed[i])
  if (used !== undefined) {
    throw new Error(
      `port ${used} is in use, perhaps by another benchmark: wait for it to finish, or use --port`,
    )
  }
  const claim = createServer((socket) => socket.destroy()).listen(first, '127.0.0.1')
  await once(claim, 'listening')
  try {
    await run()
  } finally {
    claim.close()
  }
}
