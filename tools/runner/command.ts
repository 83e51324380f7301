/**
 * Runs one command with a deadline.
 *
 * Output goes to a file, because a pipe stays open while any descendant holds it. The command has its own
 * process group, which is killed when the command exits.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { cpuSecondsOf, setDeadline } from './deadline.ts'

/** On SIGALRM, tap reports what it was waiting for. It gets this long to do so. */
const reportMs = 1000

export interface RunnerCommand {
  readonly program: string
  readonly args: readonly string[]
  /** Added to this process's environment. */
  readonly env?: Readonly<Record<string, string>>
  readonly timeoutSeconds: number
  readonly logPath: string
  /** Kills the command. */
  readonly signal?: AbortSignal
}

export interface CommandExit {
  /** Why the command failed, or undefined if it exited with 0. */
  readonly failure: string | undefined
  readonly output: string
  readonly seconds: number
}

/** @throws when the program cannot be started */
export async function runProgram(command: RunnerCommand): Promise<CommandExit> {
  const { logPath, timeoutSeconds, signal } = command
  mkdirSync(dirname(logPath), { recursive: true })
  const log = openSync(logPath, 'w')
  const startedMs = performance.now()
  const env = { ...process.env, ...command.env }
  const child = spawn(command.program, command.args, { env, detached: true, stdio: ['ignore', log, log] })
  closeSync(log)
  const kill = (): void => killGroup(child.pid)
  let failure: string | undefined
  let killTimer: NodeJS.Timeout | undefined
  const cancelDeadline = setDeadline(
    timeoutSeconds,
    () => cpuSecondsOf(child.pid),
    (seconds) => {
      failure = `killed after ${seconds} s`
      child.kill('SIGALRM')
      killTimer = setTimeout(kill, reportMs)
    },
  )
  signal?.addEventListener('abort', kill)
  try {
    await once(child, 'exit')
  } finally {
    cancelDeadline()
    clearTimeout(killTimer)
    signal?.removeEventListener('abort', kill)
    kill()
  }
  if (child.exitCode !== 0) failure ??= `exit ${child.exitCode ?? child.signalCode}`
  return { failure, output: readFileSync(logPath, 'utf8'), seconds: (performance.now() - startedMs) / 1000 }
}

function killGroup(leader: number | undefined): void {
  if (leader === undefined) return
  try {
    process.kill(-leader, 'SIGKILL')
  } catch {
    // The group is already empty.
  }
}
