/** Reads the process table: from `/proc` on Linux (proc(5)), and through ps(1) elsewhere. */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { isDefined } from '../narrowing.ts'
import type { ChildProcess, FoundProcess, LabelledProcess, ProcessExit } from '../processes.ts'

/** Holds a process's label, in base64url because ps(1) separates variables by spaces. */
export const labelVariable = 'SKEDIA_PROCESS_LABEL'

/**
 * The start time in an unspecified unit, for comparison only. Undefined for a missing process or a zombie.
 */
export function processStartTicks(pid: number, platform: string = process.platform): number | undefined {
  return findProcess(pid, platform)?.startTicks
}

export function findProcess(pid: number, platform: string = process.platform): FoundProcess | undefined {
  return platform === 'linux' ? findByProc(pid) : findByPs(pid)
}

/** Clock ticks since boot: field 22 of `stat`. */
function findByProc(pid: number): FoundProcess | undefined {
  try {
    const fields = readStat(pid)
    return hasEnded(fields) ? undefined : { startTicks: Number(fields[19]), state: fields[0] ?? '' }
  } catch {
    return undefined // no such process
  }
}

/** The fields from the third on. The second is the command, which may hold spaces and parentheses. */
function readStat(pid: number): readonly string[] {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ')
}

/**
 * Whether all threads of the process have exited. The state in `stat` describes only the main thread, but
 * files, locks and ports stay open until the last thread has exited.
 */
function hasEnded(fields: readonly string[]): boolean {
  const state = fields[0]
  const threadCount = Number(fields[17])
  return state === 'Z' && threadCount <= 1
}

/** Seconds since the epoch. @throws if ps cannot run, because a live lock holder must not be assumed dead */
function findByPs(pid: number): FoundProcess | undefined {
  const args = ['-o', 'stat=', '-o', 'lstart=', '-p', String(pid)]
  const { stdout, error } = spawnSync('/bin/ps', args, { encoding: 'utf8', env: { LC_ALL: 'C', TZ: 'UTC' } })
  if (error !== undefined) throw error
  const [state = '', ...date] = stdout.trim().split(/\s+/)
  return state === '' || state.startsWith('Z')
    ? undefined
    : { startTicks: Date.parse(`${date.join(' ')} UTC`) / 1000, state: state.slice(0, 1) }
}

/** Reads the environment with which each process started, which later changes do not affect. */
export function listLabelled(platform: string = process.platform): readonly LabelledProcess[] {
  const pattern = new RegExp(`(?:^|${platform === 'linux' ? '\0' : ' '})${labelVariable}=([\\w-]+)`)
  return (platform === 'linux' ? environmentsByProc() : environmentsByPs())
    .map(([pid, environment]) => {
      const encoded = pattern.exec(environment)?.[1]
      return encoded === undefined ? undefined : { pid, label: Buffer.from(encoded, 'base64url').toString() }
    })
    .filter(isDefined)
}

type ProcessEnvironment = readonly [pid: number, environment: string]

function environmentsByProc(): readonly ProcessEnvironment[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map((pid): ProcessEnvironment | undefined => {
      try {
        return [Number(pid), readFileSync(`/proc/${pid}/environ`, 'latin1')]
      } catch {
        return undefined // it has exited, or belongs to another user
      }
    })
    .filter(isDefined)
}

function environmentsByPs(): readonly ProcessEnvironment[] {
  const args = ['axeww', '-o', 'pid=', '-o', 'command=']
  const { stdout, error } = spawnSync('/bin/ps', args, { encoding: 'latin1', maxBuffer: Infinity })
  if (error !== undefined) throw error
  return stdout.split('\n').map((line) => [Number.parseInt(line, 10), line])
}

/** A handle for a process that is not a child, and whose exit must therefore be polled. */
export function adoptProcess(pid: number, pollMs: number): ChildProcess {
  let hasExited = false
  const kill = (signal: string | 0): boolean => {
    try {
      return !hasExited && process.kill(pid, signal)
    } catch {
      return false // ESRCH
    }
  }
  const exited = new Promise<ProcessExit>((resolve) => {
    const timer = setInterval(() => {
      if (kill(0) && !isZombie(pid)) return
      hasExited = true
      clearInterval(timer)
      resolve({ code: undefined, signal: undefined })
    }, pollMs)
  })
  return { pid, exited, kill, onLine: () => {} }
}

/**
 * A process that has ended can remain a zombie, because the first process of a container often does not reap
 * orphans.
 */
function isZombie(pid: number): boolean {
  try {
    return hasEnded(readStat(pid))
  } catch {
    return false // not Linux, or out of file descriptors
  }
}
