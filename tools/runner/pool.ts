/** Runs jobs in parallel, in order as far as cores and lanes allow. */

export interface PoolJob {
  /** The number of cores to reserve. */
  readonly cores: number
  /** Jobs in the same lane share ports or addresses, and run sequentially. */
  readonly lane?: string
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
    const next = [...waiting].find(({ lane }) => !lane || others.every((other) => other.lane !== lane))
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
