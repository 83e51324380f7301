/**
 * Processes of tests and benchmarks: started with their output in a file, ended for certain, metered by the
 * kernel.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { messageOf } from '../../platform/assert.ts'

const ticksPerSecond = 100

/**
 * Microseconds of processor time that a process has used, user and system (`/proc/<pid>/stat`, see proc(5)).
 * @throws Error with the last that it said, when it is gone
 */
export function cpuMicroseconds(pid: number): number {
  let text: string
  try {
    text = readFileSync(`/proc/${pid}/stat`, 'utf8')
  } catch (cause) {
    throw new Error(`process ${pid} ended while it was measured${lastWordsOf(pid)}`, { cause })
  }
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  return (Number(fields[11]) + Number(fields[12])) * (1_000_000 / ticksPerSecond)
}

export interface Command {
  readonly path: string
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  /** Output goes to `<directory>/<name>.log`. */
  readonly name: string
  readonly directory: string
}

const running = new Set<ChildProcess>()
const outputs = new Map<number, string>()
const lastWordsBytes = 2000

function lastWordsOf(pid: number): string {
  const path = outputs.get(pid)
  return path === undefined
    ? ''
    : `; the end of its output:\n${readFileSync(path, 'utf8').slice(-lastWordsBytes)}`
}

process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

/** Starts a process that ends with this one. */
export function start(command: Command): ChildProcess {
  mkdirSync(command.directory, { recursive: true })
  const path = `${command.directory}/${command.name}.log`
  const output = openSync(path, 'a')
  const child = spawn(command.path, [...command.args], {
    stdio: ['pipe', output, output],
    env: { ...process.env, ...command.env },
  })
  closeSync(output)
  running.add(child)
  if (child.pid !== undefined) outputs.set(child.pid, path)
  child.on('exit', () => running.delete(child))
  return child
}

export function pidOf(child: ChildProcess): number {
  if (child.pid === undefined) throw new Error(`${child.spawnfile} could not be started`)
  return child.pid
}

/** Ends a process and resolves when it is gone. */
export async function end(child: ChildProcess, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const gone = new Promise<void>((resolve) => child.once('exit', () => resolve()))
  child.kill(signal)
  await gone
}

/**
 * Asks again every `everyMs` until it is so.
 * @throws Error naming `what` when it is not within `timeoutMs`
 */
export async function until(
  what: string,
  isSo: () => Promise<boolean>,
  { timeoutMs = 60_000, everyMs = 20 } = {},
): Promise<void> {
  const endMs = performance.now() + timeoutMs
  while (!(await isSo())) {
    if (performance.now() > endMs) throw new Error(`${what}: not within ${timeoutMs} ms`)
    await delay(everyMs)
  }
}

const calmWindowMs = 300
/** Of one core, for all processes together: ticks and heartbeats take less. */
const calmShare = 0.4

/**
 * Resolves when what a load left behind (compactions, flushes) is done: all that was started here is nearly
 * idle.
 */
export async function untilCalm(): Promise<void> {
  const used = () =>
    [...running].reduce((sum, { pid }) => sum + (pid === undefined ? 0 : cpuMicroseconds(pid)), 0)
  let before = used()
  await until('the processes of the bench come to rest', async () => {
    await delay(calmWindowMs)
    const now = used()
    const isCalm = now - before < calmShare * calmWindowMs * 1000
    before = now
    return isCalm
  })
}

/** Whether somebody listens. */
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
 * Resolves when `port` accepts connections.
 * @throws Error with the process's last output when it ends first, or is late
 */
export async function untilListening(child: ChildProcess, port: number): Promise<void> {
  try {
    await until(`port ${port} opens`, () => {
      if (!running.has(child)) throw new Error(`the process for port ${port} has ended`)
      return isListening(port)
    })
  } catch (cause) {
    throw new Error(`${messageOf(cause)}${lastWordsOf(pidOf(child))}`, { cause })
  }
}

/**
 * Runs what needs `count` ports from `first` on: this process listens on the first, its servers take the
 * others. Without it a second run would measure the first one's servers, which answer in place of its own.
 * @throws Error when a port is in use, or cannot be listened on
 */
export async function withPorts(first: number, count: number, run: () => Promise<void>): Promise<void> {
  const ports = Array.from({ length: count }, (_, i) => first + i)
  const areUsed = await Promise.all(ports.map(isListening))
  const used = ports.find((_, i) => areUsed[i])
  if (used !== undefined) {
    throw new Error(
      `port ${used} is in use, perhaps by another run of the bench: wait for its end, or choose others with --port`,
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
