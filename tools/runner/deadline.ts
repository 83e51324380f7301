/** The deadline of a job, which a machine that is short of CPU extends. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { isDefined } from '../../lib/platform/narrowing.ts'

/** How many times its timeout a job can take at most. */
const stretchMax = 20
/** A job that gets less of a core than this is waiting, not computing. */
const shareMin = 0.02
const checksPerTimeout = 10
/** USER_HZ, the unit of proc_pid_stat(5). */
const ticksPerSecond = 100

/**
 * After `timeoutSeconds`, a job may go on while it computes, until it has had that much CPU time.
 * @returns a function that cancels the deadline
 */
export function setDeadline(
  timeoutSeconds: number,
  cpuSeconds: () => number,
  onExpiry: (seconds: number) => void,
): () => void {
  const periodSeconds = timeoutSeconds / checksPerTimeout
  let checks = 0
  let used = 0
  const timer = setInterval(() => {
    const before = used
    used = cpuSeconds()
    checks += 1
    const isStarved = used - before >= shareMin * periodSeconds && used < timeoutSeconds
    if (checks < checksPerTimeout * (isStarved ? stretchMax : 1)) return
    clearInterval(timer)
    onExpiry((timeoutSeconds * checks) / checksPerTimeout)
  }, periodSeconds * 1000)
  return () => clearInterval(timer)
}

/**
 * The CPU time of a process and its descendants, including those that were reaped. A simulation's workers
 * have process groups of their own. Always 0 without /proc.
 */
export function cpuSecondsOf(root: number | undefined): number {
  const all = (existsSync('/proc') ? readdirSync('/proc') : [])
    .filter(Number)
    .map((pid) => {
      try {
        const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
        const fields = stat
          .slice(stat.lastIndexOf(')') + 2)
          .split(' ')
          .map(Number)
        return { pid: Number(pid), parent: fields[1], ticks: fields.slice(11, 15) }
      } catch {
        return undefined // it has exited
      }
    })
    .filter(isDefined)
  const tree = new Set(all.filter(({ pid }) => pid === root))
  // A loop over a Set also visits the entries that are added during the loop.
  for (const { pid } of tree) {
    for (const other of all) if (other.parent === pid) tree.add(other)
  }
  return [...tree].flatMap(({ ticks }) => ticks).reduce((sum, one) => sum + one, 0) / ticksPerSecond
}
