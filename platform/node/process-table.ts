/** Reads the process table: from `/proc` on Linux (proc(5)), and through ps(1) elsewhere. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

/**
 * The start time in an unspecified unit, for comparison only. Undefined for a missing process or a zombie.
 */
export function processStartTicks(pid: number, platform: string = process.platform): number | undefined {
  return platform === 'linux' ? startByProc(pid) : startByPs(pid)
}

/** Clock ticks since boot: field 22 of `stat`. */
function startByProc(pid: number): number | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // The command may hold spaces and parentheses: fields are counted after the last ')'.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return fields[0] === 'Z' ? undefined : Number(fields[19])
  } catch {
    return undefined // no such process
  }
}

/** Seconds since the epoch. @throws if ps cannot run, because a live lock holder must not be assumed dead */
function startByPs(pid: number): number | undefined {
  const args = ['-o', 'stat=', '-o', 'lstart=', '-p', String(pid)]
  const { stdout, error } = spawnSync('/bin/ps', args, { encoding: 'utf8', env: { LC_ALL: 'C', TZ: 'UTC' } })
  if (error !== undefined) throw error
  const [state = '', ...date] = stdout.trim().split(/\s+/)
  return state === '' || state.startsWith('Z') ? undefined : Date.parse(`${date.join(' ')} UTC`) / 1000
}
