/**
 * Health-checks one apiserver. The checks of a ready one pause while the load balancer has no clients.
 *
 * A backend that fails `/readyz`, or is late with it, gets no new connections. Clients such as client-go
 * never leave an open connection, so it also loses those, once another backend has been ready for a whole
 * timeout. That fails the requests in flight, so a backend that is only slow keeps them.
 */
import { messageOf } from '../../platform/assert.ts'
import { type Clock, DeadlineExceeded, sleep } from '../../platform/clock.ts'
import { backoffs, deadlinesMs, silencesMs } from '../../platform/liveness.ts'
import type { HttpClient } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { untilAborted } from '../../platform/signals.ts'
import { stretched, stretchMs } from '../../platform/slowdown.ts'
import { fetchText } from '../../platform/http-text.ts'
import type { AdaptiveTimeout } from './adaptive-timeout.ts'
import type { Backend, BackendPool } from './backend-pool.ts'

export interface BackendWatch {
  readonly backend: Backend
  readonly pool: BackendPool
  readonly newClient: () => HttpClient
  readonly timeout: AdaptiveTimeout
  readonly hasClients: () => boolean
  /** Whether its process is known to be computing, or waiting for a CPU. */
  readonly isBusy: () => boolean
}

/** Runs until `signal` aborts. */
export async function watchBackend(
  platform: Pick<Platform, 'clock' | 'log'>,
  watch: BackendWatch,
  signal: AbortSignal,
): Promise<void> {
  const { backend } = watch
  // On a slow machine the checks would take the CPU from the requests.
  const clock = stretched(platform.clock)
  let client = watch.newClient()
  try {
    while (!signal.aborted && !backend.isRemoved) {
      const before = backend.state
      // A process that is out of file descriptors still serves the connections that it has.
      if (backend.hasIgnoredConnection) {
        backend.hasIgnoredConnection = false
        client.close()
        client = watch.newClient()
      }
      await checkOnce(clock, watch, client, signal)
      if (backend.state !== before)
        platform.log.info(
          `${backend.name} is ${backend.state}`,
          backend.reason ? { reason: backend.reason } : {},
        )
      await sleep(clock, backend.state === 'ready' ? silencesMs.watches : backoffs.urgent.maxMs, signal)
      if (backend.state === 'ready' && !watch.hasClients()) await untilAborted(backend.pause(), signal)
    }
  } finally {
    client.close()
  }
}

async function checkOnce(
  clock: Clock,
  watch: BackendWatch,
  client: HttpClient,
  signal: AbortSignal,
): Promise<void> {
  const { backend, timeout } = watch
  const startMs = clock.monotonicMs()
  const judge = (): void => {
    backend.readySinceMs = undefined
    backend.failingSinceMs ??= startMs
    if (hasFailed(clock, watch, backend.failingSinceMs)) backend.evict()
  }
  const onOverdue = (): void => {
    backend.markSilent()
    judge()
    timer = clock.setTimer(backoffs.urgent.maxMs, onOverdue)
  }
  let timer = clock.setTimer(timeout.ms, onOverdue)
  try {
    const url = `https://${backend.name}/readyz`
    const { status } = await fetchText({ clock }, client, {
      url,
      timeoutMs: deadlinesMs.request + timeout.ms,
      signal,
    })
    // The latency of a backend that has failed says nothing about the load of the machine.
    if (status === 200 && backend.state !== 'dead') timeout.record(clock.monotonicMs() - startMs)
    backend.markResponded(status === 200)
  } catch (error) {
    signal.throwIfAborted()
    if (!(error instanceof DeadlineExceeded)) backend.markGone(messageOf(error))
  } finally {
    timer.cancel()
  }
  if (backend.state !== 'ready') return judge()
  backend.failingSinceMs = undefined
  backend.lastReadyMs = clock.monotonicMs()
  backend.readySinceMs ??= backend.lastReadyMs
}

function hasFailed(clock: Clock, { backend, pool, timeout, isBusy }: BackendWatch, sinceMs: number): boolean {
  const isOver = (startMs: number, timeoutMs: number) =>
    clock.monotonicMs() - startMs >= stretchMs(timeoutMs, clock.slowdown())
  // All backends fail and recover together with their store, and are late together when this process is.
  const hasAlternative = pool.backends.some(
    ({ readySinceMs, lastReadyMs }) =>
      readySinceMs !== undefined && isOver(readySinceMs, timeout.ms) && lastReadyMs > sinceMs,
  )
  if (!hasAlternative || !isOver(sinceMs, timeout.ms)) return false
  if (backend.state !== 'silent' || isOver(sinceMs, deadlinesMs.request + timeout.ms)) return true
  // Data is weak evidence: one that cannot send to its store still delivers watch events.
  const isQuiet = isOver(backend.lastDataMs, silencesMs.watches + timeout.ms)
  return (isQuiet || isOver(sinceMs, deadlinesMs.stall + timeout.ms)) && !isBusy()
}
