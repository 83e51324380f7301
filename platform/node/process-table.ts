/** Reads the process table: from `/proc` on Linux (proc(5)), and through ps(1) elsewhere. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import type { FoundProcess } from '../processes.ts'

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
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // The command may hold spaces and parentheses: fields are counted after the last ')'.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return fields[0] === 'Z' ? undefined : { startTicks: Number(fields[19]), state: fields[0] ?? '' }
  } catch {
    return undefined // no such process
  }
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
