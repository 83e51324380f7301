/**
 * Health-checks one apiserver. The checks of a ready one pause while the load balancer has no clients.
 *
 *     /readyz responds               ready or unready, as it reports
 *     /readyz is overdue             silent: avoided for new connections; /livez is checked too
 *     only /livez responds           unready: alive, but its store is unavailable
 *     no response for `frozenMs`     frozen: its connections are closed if another backend is ready
 *     connection refused             dead
 *
 * Connections to a live apiserver are never closed, because a slow request may still take effect.
 */
import { messageOf } from '../../platform/assert.ts'
import { type Clock, DeadlineExceeded, sleep } from '../../platform/clock.ts'
import { formatAddress, type HttpClient } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { untilAborted } from '../../platform/signals.ts'
import { stretched } from '../../platform/slowdown.ts'
import { fetchText } from '../health/http-text.ts'
import { type AdaptiveTimeout, timeoutMsMax, timeoutMsMin } from './adaptive-timeout.ts'
import type { Backend } from './backend-pool.ts'

/** The default check interval for a ready backend. */
export const checkMs = 1_000
/** Shorter, to notice a recovery quickly. */
export const checkUnreadyMs = 150
/** A backend counts as frozen after this many timeouts without a response. */
const timeoutsUntilFrozen = 8
export const frozenMsMin = timeoutsUntilFrozen * timeoutMsMin
export const frozenMsMax = timeoutsUntilFrozen * timeoutMsMax

export interface BackendWatch {
  readonly backend: Backend
  readonly client: HttpClient
  readonly timeout: AdaptiveTimeout
  /** The check interval for a ready backend. */
  readonly checkMs: number
  /** Whether another backend is ready. */
  readonly hasAlternative: () => boolean
  readonly hasClients: () => boolean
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
  while (!signal.aborted && !backend.isRemoved) {
    const before = backend.state
    await checkOnce(clock, watch, signal)
    if (signal.aborted) return
    if (backend.state !== before) {
      platform.log.info(
        `${backend.name} is ${backend.state}`,
        backend.reason ? { reason: backend.reason } : {},
      )
    }
    const pauseMs = backend.state === 'ready' ? watch.checkMs : Math.min(watch.checkMs, checkUnreadyMs)
    try {
      await sleep(clock, pauseMs, signal)
      if (backend.state === 'ready' && !watch.hasClients()) await untilAborted(backend.pause(), signal)
    } catch {
      return // the load balancer is closing
    }
  }
}

/** Runs one health check. */
async function checkOnce(clock: Clock, watch: BackendWatch, signal: AbortSignal): Promise<void> {
  const { backend, timeout, hasAlternative } = watch
  // AbortSignal.any would leak every round into the long-lived signal.
  const round = new AbortController()
  const onClose = () => round.abort(signal.reason)
  signal.addEventListener('abort', onClose, { once: true })
  const frozenMs = timeout.ms * timeoutsUntilFrozen
  const probe = (path: string) =>
    responseOf(clock, watch, { path, timeoutMs: frozenMs, signal: round.signal })
  try {
    const ready = probe('/readyz')
    const late = sleep(clock, timeout.ms, round.signal).then(
      () => undefined,
      () => undefined,
    )
    const soon = await Promise.race([ready, late])
    if (!soon) backend.markSilent()
    const response = soon ?? (await Promise.race([ready, probe('/livez').then(asAlive)]))
    if (signal.aborted) return
    if (response.kind === 'refused') backend.markGone(response.reason)
    else if (response.kind === 'responded') backend.markResponded(response.isReady)
    else if (hasAlternative()) backend.markFrozen(response.reason)
  } finally {
    signal.removeEventListener('abort', onClose)
    round.abort(new Error('responded'))
  }
}

type Reply =
  | { readonly kind: 'responded'; readonly isReady: boolean }
  | { readonly kind: 'silent' | 'refused'; readonly reason: string }

/** A response from `/livez` does not imply readiness. */
function asAlive(response: Reply): Reply {
  return response.kind === 'responded' ? { kind: 'responded', isReady: false } : response
}

async function responseOf(
  clock: Clock,
  { backend, client, timeout }: BackendWatch,
  request: { readonly path: string; readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<Reply> {
  const startMs = clock.monotonicMs()
  const url = `https://${formatAddress(backend.address)}${request.path}`
  try {
    const { status } = await fetchText({ clock }, client, { ...request, url })
    const isReady = status === 200
    // An unready apiserver is slow because it waits for its store, not because of load.
    if (isReady) timeout.record(clock.monotonicMs() - startMs)
    return { kind: 'responded', isReady }
  } catch (error) {
    const reason = messageOf(error)
    return { kind: error instanceof DeadlineExceeded ? 'silent' : 'refused', reason }
  }
}
