/**
 * Finds out why the health check of an apiserver on this host is late. The apiserver may be busy, may be
 * waiting for the store, or may have stopped, that is, be frozen or cut off.
 *
 * The kernel shows whether a process is busy, and `/livez` needs no store. So an apiserver has stopped if its
 * process is idle while its `/livez` is unanswered. That is certain long before the health check times out.
 */
import { type Clock, sleep } from '../../../lib/platform/clock.ts'
import { fetchText } from '../../../lib/platform/connections/http-text.ts'
import type { HttpClient } from '../../../lib/platform/network.ts'
import { deadlinesMs } from '../../../lib/platform/timeouts/liveness.ts'
import type { BalancedServer, BackendPool } from './backend-pool.ts'

/**
 * What the process of a backend is doing. `busy`: it computes, or waits for a CPU. `blocked`: it waits for a
 * disk. `idle`: it waits for a message, or is stopped or gone.
 */
export type Activity = 'busy' | 'blocked' | 'idle'

export interface ObservedBackend {
  readonly backend: BalancedServer
  readonly pool: BackendPool
  readonly newClient: () => HttpClient
  /** Undefined if the process is on another host. */
  readonly activity: () => Activity | undefined
}

const lookEveryMs = 50
/**
 * A backend counts as stopped once its process has been found idle this many more times than it has been
 * found active.
 */
const idleLooks = 5

/**
 * Resolves with true if the backend has stopped while another backend responds, and with false as soon as it
 * answers `/livez`. Abort `signal` when the health check ends. @throws the reason of `signal`
 */
export async function hasStopped(
  clock: Clock,
  { backend, pool, newClient, activity }: ObservedBackend,
  signal: AbortSignal,
): Promise<boolean> {
  const isIdle = (): boolean =>
    clock.monotonicMs() - backend.lastDataMs >= lookEveryMs && activity() === 'idle'
  // Wait until the process is idle, to spare a busy apiserver the handshake of a new connection.
  while (!isIdle()) await sleep(clock, lookEveryMs, signal)
  const client = newClient()
  signal.addEventListener('abort', () => client.close(), { once: true })
  const responding = new Set<BalancedServer>()
  for (const each of pool.backends.filter((one) => one === backend || one.health.kind === 'ready')) {
    const request = { url: `https://${each.name}/livez`, timeoutMs: deadlinesMs.request, signal }
    fetchText({ clock }, client, request).then(
      () => responding.add(each),
      () => {},
    )
  }
  for (let score = 0; score < idleLooks;) {
    await sleep(clock, lookEveryMs, signal)
    if (responding.has(backend)) return false
    // An idle process counts only once another backend has responded. Until then, the load balancer itself
    // may be the one that is late.
    score = Math.max(0, score + (responding.size > 0 && isIdle() ? 1 : -1))
  }
  return true
}
