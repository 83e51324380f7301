/** Runs jobs in parallel, in order as far as cores and lanes allow. */

export interface PoolJob {
  /** The number of cores to reserve. */
  readonly cores: number
  /** Jobs in the same lane share ports or addresses, and run sequentially. */
  readonly lane?: string
  /** Only single-threaded jobs run beside it. */
  readonly needsQuiet?: boolean
  readonly isSingleThreaded?: boolean
}

export async function runPool<Job extends PoolJob>(
  jobs: readonly Job[],
  cores: number,
  run: (job: Job) => Promise<void>,
): Promise<void> {
  const waiting = new Set(jobs)
  const running = new Map<Job, Promise<void>>()
  while (waiting.size + running.size > 0) {
    const others = [...running.keys()]
    const next = [...waiting].find((job) => others.every((other) => canRunTogether(job, other)))
    const busy = others.reduce((sum, job) => sum + job.cores, 0)
    if (next === undefined || (busy > 0 && busy + next.cores > cores)) {
      await Promise.race(running.values())
      continue
    }
    waiting.delete(next)
    running.set(
      next,
      run(next).finally(() => running.delete(next)),
    )
  }
}

function canRunTogether(one: PoolJob, other: PoolJob): boolean {
  if (one.lane !== undefined && one.lane === other.lane) return false
  return !disturbs(one, other) && !disturbs(other, one)
}

function disturbs(job: PoolJob, neighbour: PoolJob): boolean {
  return neighbour.needsQuiet === true && job.isSingleThreaded !== true
}
