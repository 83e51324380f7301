/** Memory of processes as the kernel counts it (`/proc/<pid>/smaps_rollup`, see proc(5)). */
import { readFileSync } from 'node:fs'

export interface Memory {
  /** Proportional set size: shared pages are divided between processes, so values can be summed. */
  readonly pssMb: number
  readonly rssMb: number
}

/** @throws if the process has exited */
export function memoryOf(pid: number): Memory {
  const text = readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8')
  const megabytes = (field: string) =>
    Number(new RegExp(`^${field}: +(\\d+) kB`, 'm').exec(text)?.[1] ?? 0) / 1024
  return { pssMb: megabytes('Pss'), rssMb: megabytes('Rss') }
}
