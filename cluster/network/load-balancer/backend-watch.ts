/** Health-checks one apiserver with `/readyz`, and closes its connections when it has failed. */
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
import type { BalancedServer } from './backend-pool.ts'
import { hasStopped, type ObservedBackend } from './stopped-backend.ts'

export interface BackendWatch extends ObservedBackend {
  readonly timeout: AdaptiveTimeout
  readonly hasClients: () => boolean
}

type WatchPlatform = Pick<Platform, 'clock' | 'log' | 'network'>

/**
 * Under load, some request is nearly always unanswered, so an early health check needs a silence of at least
 * this long.
 */
const suspiciousSilenceMs = 20
/** If a health check takes longer than this, the load balancer looks at the backend's process. */
const lateCheckMs = 50
/** Three losses in a row stall a connection for about this many round trips, as TCP doubles its timeout. */
const roundTripsPerStall = 16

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
      // the connection that it has. So after a client's connection has got no response, check on a new
      // connection.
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

/**
 * Waits for the next health check. The wait ends early if a client's request is unanswered. The wait checks
 * for such requests only if a client has sent something recently, so an idle backend costs no extra timer.
 */
async function untilCheckIsDue(clock: Clock, backend: BalancedServer, signal: AbortSignal): Promise<void> {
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
      timeoutMs: patienceMs(watch),
      backends: pool.backends.map(({ health }) => health),
      lastDataMs: backend.lastDataMs,
      mayBeBusy: isReachable || watch.activity() === 'busy',
    }
    if (shouldEvict(backend.health, circumstances)) evict(log, backend)
  }
  const onOverdue = (): void => {
    backend.record({ kind: 'overdue', startMs })
    evictIfFailed()
    overdue = clock.setTimer(backoffs.urgent.maxMs, onOverdue)
  }
  // Over the network, a busy process cannot be told from a frozen one, because the kernel accepts connections
  // for both. A machine that is down or cut off accepts none, so its backend gets no extra time.
  const probeMachine = (): void => {
    if (watch.activity() !== undefined) return
    const timeoutMs = stretchMs(timeout.ms, clock.slowdown())
    network.dialBytes({ address: backend.address, timeoutMs, signal }).then(
      (connection) => {
        isReachable = true
        connection.cancel()
      },
      () => {},
    )
  }
  let observing: AbortController | undefined
  const observeProcess = (): void => {
    observing = new AbortController()
    // The promise rejects if the health check ends first, which is not an error.
    evictIfStopped({ clock, log }, watch, startMs, observing.signal).catch(() => {})
  }
  let overdue = clock.setTimer(timeout.ms, onOverdue)
  const timers = [clock.setTimer(lateCheckMs, observeProcess), clock.setTimer(timeout.ms / 2, probeMachine)]
  try {
    const request = {
      url: `https://${backend.name}/readyz`,
      timeoutMs: deadlinesMs.request + timeout.ms,
      signal,
    }
    const { status } = await fetchText({ clock }, client, request)
    const nowMs = clock.monotonicMs()
    if (status === 200) recordLatency(watch, nowMs - startMs)
    backend.record(status === 200 ? { kind: 'passed', nowMs } : { kind: 'failed', startMs })
  } catch (error) {
    signal.throwIfAborted()
    if (!(error instanceof DeadlineExceeded))
      backend.record({ kind: 'refused', startMs, reason: messageOf(error) })
  } finally {
    for (const timer of [overdue, ...timers]) timer.cancel()
    observing?.abort(new Error('the health check has ended'))
  }
  if (backend.health.kind !== 'ready') evictIfFailed()
}

/**
 * How long a backend must fail before it is evicted. If even the nearest other apiserver has a long round
 * trip, so do the store's members, and a few lost packets can then cut a healthy apiserver off from the store
 * for seconds.
 */
function patienceMs({ backend, pool, timeout }: BackendWatch): number {
  const others = pool.backends.filter((other) => other !== backend && other.health.kind === 'ready')
  const roundTripMs = Math.min(...others.map(({ lastCheckTookMs }) => lastCheckTookMs))
  return Math.max(timeout.ms, Math.min(deadlinesMs.request, roundTripsPerStall * roundTripMs))
}

/** `startMs` is when the late health check began. @throws the reason of `signal` */
async function evictIfStopped(
  { clock, log }: Pick<WatchPlatform, 'clock' | 'log'>,
  watch: BackendWatch,
  startMs: number,
  signal: AbortSignal,
): Promise<void> {
  const { backend } = watch
  if (backend.health.kind === 'dead' || watch.activity() === undefined) return
  if (!(await hasStopped(clock, watch, signal))) return
  backend.record({ kind: 'overdue', startMs })
  evict(log, backend)
}

function recordLatency({ backend, timeout }: BackendWatch, tookMs: number): void {
  // The latency of a backend that is recovering says nothing about the load of the machine.
  if (backend.health.kind === 'dead') return
  // Ignore a single slow check that was still in time, because any election in the store causes one.
  timeout.record(tookMs < timeout.ms ? Math.min(tookMs, backend.lastCheckTookMs) : tookMs)
  backend.lastCheckTookMs = tookMs
}

function evict(log: WatchPlatform['log'], backend: BalancedServer): void {
  const { name, health, connections } = backend
  if (connections.size > 0)
    log.info(`closing the connections of ${name}`, { state: health.kind, count: connections.size })
  backend.evict()
}
