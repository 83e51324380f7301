/**
 * Closed-loop load: each client has one request in flight. After a warm-up it measures throughput, latency
 * and CPU time per process.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { cpuMicroseconds } from '../../../harness/real/children.ts'

export interface ClosedLoopOptions {
  readonly clients: number
  readonly seconds: number
  /** Default: 400. */
  readonly warmUpMs?: number
  /** One request of a client; `n` counts the requests of all clients. */
  readonly request: (n: number, client: number) => Promise<unknown>
  /** The processes to measure, by name. This process is added as `client`. */
  readonly pids: ReadonlyMap<string, number>
}

export interface LoadResult {
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
  readonly failed: number
  /** CPU microseconds per request, by process. */
  readonly cpuUs: Readonly<Record<string, number>>
}

const latenciesMax = 2_000_000

/** Failed requests are counted separately and do not stop the load. */
export async function closedLoop(load: ClosedLoopOptions): Promise<LoadResult> {
  const state = { isOver: false, isMeasuring: false, count: 0, failed: 0, next: 0 }
  // Preallocated, so that it is not copied during the measurement.
  const latencies = new Float64Array(latenciesMax)
  const one = async (client: number) => {
    while (!state.isOver) {
      const startMs = performance.now()
      const n = state.next
      state.next += 1
      try {
        await load.request(n, client)
      } catch {
        state.failed += 1
        continue
      }
      if (!state.isMeasuring) continue
      if (state.count < latenciesMax) latencies[state.count] = performance.now() - startMs
      state.count += 1
    }
  }
  const clients = Array.from({ length: load.clients }, (_, client) => one(client))
  await delay(load.warmUpMs ?? 400)
  const before = meter(load.pids)
  const startMs = performance.now()
  state.isMeasuring = true
  await delay(load.seconds * 1000)
  state.isMeasuring = false
  const elapsedMs = performance.now() - startMs
  const after = meter(load.pids)
  state.isOver = true
  await Promise.all(clients)
  return summary({ ...state, latencies, elapsedMs, before, after })
}

function meter(pids: ReadonlyMap<string, number>): Map<string, number> {
  const used = new Map([...pids].map(([name, pid]) => [name, cpuMicroseconds(pid)]))
  const { user, system } = process.cpuUsage()
  return used.set('client', user + system)
}

function summary(run: {
  readonly count: number
  readonly failed: number
  readonly latencies: Float64Array
  readonly elapsedMs: number
  readonly before: ReadonlyMap<string, number>
  readonly after: ReadonlyMap<string, number>
}): LoadResult {
  const { count, failed, elapsedMs, before, after } = run
  const latencies = run.latencies.subarray(0, count).sort()
  const cpuUs: Record<string, number> = {}
  for (const [name, used] of after) cpuUs[name] = (used - (before.get(name) ?? 0)) / Math.max(1, count)
  return {
    perSecond: (count * 1000) / elapsedMs,
    p50Ms: quantile(latencies, 0.5),
    p99Ms: quantile(latencies, 0.99),
    maxMs: quantile(latencies, 1),
    failed,
    cpuUs,
  }
}

/** Returns 0 for an empty array. */
export function quantile(sorted: ArrayLike<number>, q: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * q))] ?? 0
}
