/** Health-checks one apiserver with `/readyz`, and acts on what `backend-health.ts` makes of the results. */
import { messageOf } from '../../../lib/platform/assert.ts'
import { type Clock, DeadlineExceeded, sleep } from '../../../lib/platform/clock.ts'
import { backoffs, deadlinesMs, silencesMs } from '../../../lib/platform/timeouts/liveness.ts'
import type { HttpClient } from '../../../lib/platform/network.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { untilAborted } from '../../../lib/platform/async/signals.ts'
import { stretched, stretchMs } from '../../../lib/platform/timeouts/slowdown.ts'
import { fetchText } from '../../../lib/platform/connections/http-text.ts'
import type { AdaptiveTimeout } from './adaptive-timeout.ts'
import { shouldEvict } from './backend-health.ts'
import type { Backend, BackendPool } from './backend-pool.ts'

export interface BackendWatch {
  readonly backend: Backend
  readonly pool: BackendPool
  readonly newClient: () => HttpClient
  readonly timeout: AdaptiveTimeout
  readonly hasClients: () => boolean
  /** See `LoadBalancerConfig`. */
  readonly isBusy: () => boolean | undefined
}

type WatchPlatform = Pick<Platform, 'clock' | 'log' | 'network'>

/** Under load, some request is nearly always in flight. Only a silence this long suggests a failure. */
const suspiciousSilenceMs = 20

/** Runs until `signal` aborts. */
export async function watchBackend(
  platform: WatchPlatform,
  watch: BackendWatch,
  signal: AbortSignal,
): Promise<void> {
  const { backend } = watch
  // A slow machine is checked less often, so that the checks do not take its CPU from the requests.
  const clock = stretched(platform.clock)
  let client = watch.newClient()
  try {
    while (!signal.aborted && !backend.isRemoved) {
      const before = backend.health.kind
      // A process that is out of file descriptors accepts no connection, but still answers health checks on
      // the one that it has. So after a client's connection has got no response, check on a new connection.
      if (backend.hasIgnoredConnection) {
        backend.hasIgnoredConnection = false
        client.close()
        client = watch.newClient()
      }
      await checkOnce({ ...platform, clock }, watch, client, signal)
      const { health } = backend
      if (health.kind !== before)
        platform.log.info(
          `${backend.name} is ${health.kind}`,
          'reason' in health ? { reason: health.reason } : {},
        )
      await (health.kind === 'ready'
        ? untilCheckIsDue(clock, backend, signal)
        : sleep(clock, backoffs.urgent.maxMs, signal))
      if (backend.health.kind === 'ready' && !watch.hasClients()) await untilAborted(backend.pause(), signal)
    }
  } finally {
    client.close()
  }
}

/** A backend that is in use is checked early when a client waits for it. An idle one costs no extra timer. */
async function untilCheckIsDue(clock: Clock, backend: Backend, signal: AbortSignal): Promise<void> {
  const looks = clock.monotonicMs() - backend.lastRequestMs < silencesMs.requests ? 5 : 1
  for (let look = 0; look < looks; look += 1) {
    await sleep(clock, silencesMs.watches / looks, signal)
    const isSilent =
      clock.monotonicMs() - backend.lastDataMs > stretchMs(suspiciousSilenceMs, clock.slowdown())
    if (isSilent && backend.lastRequestMs > backend.lastDataMs) return
  }
}

async function checkOnce(
  { clock, network, log }: WatchPlatform,
  watch: BackendWatch,
  client: HttpClient,
  signal: AbortSignal,
): Promise<void> {
  const { backend, timeout, pool } = watch
  const startMs = clock.monotonicMs()
  let isReachable = false
  const evictIfFailed = (): void => {
    const circumstances = {
      nowMs: clock.monotonicMs(),
      slowdown: clock.slowdown(),
      timeoutMs: timeout.ms,
      backends: pool.backends.map(({ health }) => health),
      lastDataMs: backend.lastDataMs,
      mayBeBusy: watch.isBusy() ?? isReachable,
    }
    if (!shouldEvict(backend.health, circumstances)) return
    const { name, health, connections } = backend
    if (connections.size > 0)
      log.info(`closing the connections of ${name}`, { state: health.kind, count: connections.size })
    backend.evict()
  }
  const onOverdue = (): void => {
    backend.record({ kind: 'overdue', startMs })
    evictIfFailed()
    overdue = clock.setTimer(backoffs.urgent.maxMs, onOverdue)
  }
  // A busy process cannot be told from a frozen one over the network. But the kernel accepts connections for
  // both, and not for a machine that is down or cut off, which need not be waited for.
  const probeMachine = (): void => {
    if (watch.isBusy() !== undefined) return
    const timeoutMs = stretchMs(timeout.ms, clock.slowdown())
    network.dialBytes({ address: backend.address, timeoutMs, signal }).then(
      (connection) => {
        isReachable = true
        connection.cancel()
      },
      () => {},
    )
  }
  let overdue = clock.setTimer(timeout.ms, onOverdue)
  const late = clock.setTimer(timeout.ms / 2, probeMachine)
  try {
    const request = {
      url: `https://${backend.name}/readyz`,
      timeoutMs: deadlinesMs.request + timeout.ms,
      signal,
    }
    const { status } = await fetchText({ clock }, client, request)
    const nowMs = clock.monotonicMs()
    // The latency of a backend that is recovering says nothing about the load of the machine.
    if (status === 200 && backend.health.kind !== 'dead') {
      // Nor does a single slow check that was still in time: an election in the store causes those.
      const tookMs = nowMs - startMs
      timeout.record(tookMs < timeout.ms ? Math.min(tookMs, backend.lastCheckTookMs) : tookMs)
      backend.lastCheckTookMs = tookMs
    }
    backend.record(status === 200 ? { kind: 'passed', nowMs } : { kind: 'failed', startMs })
  } catch (error) {
    signal.throwIfAborted()
    if (!(error instanceof DeadlineExceeded))
      backend.record({ kind: 'refused', startMs, reason: messageOf(error) })
  } finally {
    overdue.cancel()
    late.cancel()
  }
  if (backend.health.kind !== 'ready') evictIfFailed()
}
