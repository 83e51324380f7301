/**
 * Detects that the cluster's processes wait for a CPU far longer than they run, from Linux's scheduler
 * statistics. Such a machine is slow in ways that look like failures. Other systems report no shortage.
 */
import type { Platform } from '../../platform/platform.ts'
import type { Problem } from '../messages/problem.ts'

interface Sample {
  readonly atMs: number
  /** By process id: the milliseconds that its main thread has run, and has waited to run. */
  readonly times: ReadonlyMap<number, readonly [runMs: number, waitMs: number]>
}

/** A shorter window shows mostly noise. */
const windowMinMs = 2_000
/** A process is starved if it waits for this part of the window, and gets at most this part of a core. */
const waitShareMin = 0.25
const runShareMax = 0.05

export class CpuShortage {
  readonly #platform: Pick<Platform, 'clock' | 'files'>
  #previous: Sample | undefined
  #share: number | undefined

  constructor(platform: Pick<Platform, 'clock' | 'files'>) {
    this.#platform = platform
  }

  /** The part of a core that a starved process got when it wanted one. Undefined without a shortage. */
  get share(): number | undefined {
    return this.#share
  }

  sample(pids: readonly number[]): void {
    const [previous, atMs] = [this.#previous, this.#platform.clock.monotonicMs()]
    if (previous && atMs - previous.atMs < windowMinMs) return
    const times = new Map(pids.flatMap((pid) => this.#read(pid)))
    this.#previous = { atMs, times }
    if (previous === undefined) return
    const shares = [...times].flatMap(([pid, [runMs, waitMs]]) => {
      const [ranMs, waitedMs] = previous.times.get(pid) ?? [0, 0]
      const share = (runMs - ranMs) / (runMs - ranMs + waitMs - waitedMs)
      return waitMs - waitedMs >= waitShareMin * (atMs - previous.atMs) && share <= runShareMax ? share : []
    })
    this.#share = shares.length > 0 ? Math.max(...shares) : undefined
  }

  #read(pid: number): readonly (readonly [number, readonly [number, number]])[] {
    try {
      const [runNs = 0, waitNs = 0] = this.#platform.files
        .readText(`/proc/${pid}/schedstat`)
        .split(' ')
        .map(Number)
      return [[pid, [runNs / 1e6, waitNs / 1e6]]]
    } catch {
      return [] // it has exited, or this is not Linux
    }
  }
}

export function cpuProblem(share: number): Problem {
  return {
    code: 'cpu-shortage',
    severity: 'warning',
    message: `this machine is short of CPU: a busy process gets ${(100 * share).toFixed(1)} % of a core, so everything is slow`,
    fixes: [{ command: 'top', why: 'find what else uses the CPU, or raise the limit of this container' }],
  }
}
