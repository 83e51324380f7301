/**
 * Asks one apiserver how it is, over and over.
 *
 *     /readyz answers                        ready or unready: it says so itself
 *     … not within the patience              silent: no new connections while another is ready; /livez is
 *                                            asked too
 *     /livez answers                         unready: it lives, and its store does not answer; it can say so
 *                                            to its clients
 *     neither, for `frozenMs` at least       frozen: its connections are closed, if another is ready to take
 *                                            them
 *     the connection is refused              gone
 *
 * No connection of an apiserver that lives is ever closed here: a busy one answers late, and what it was
 * asked may have happened. One whose process is gone needs no help: its sockets are closed.
 */
import { messageOf } from '../../platform/assert.ts'
import { type Clock, DeadlineExceeded, sleep } from '../../platform/clock.ts'
import { formatAddress, type HttpClient } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { fetchText } from '../health/http-text.ts'
import { type AdaptiveTimeout, timeoutMsMax, timeoutMsMin } from './adaptive-timeout.ts'
import type { Backend } from './backend-pool.ts'

/** Between two questions to a backend that is ready, by default. */
export const checkMs = 1_000
/** Between two questions to one that is not: its return should be seen soon. */
export const checkUnreadyMs = 150
/** Silence of this many patiences means that it will not answer any more. */
const timeoutsUntilFrozen = 8
export const frozenMsMin = timeoutsUntilFrozen * timeoutMsMin
export const frozenMsMax = timeoutsUntilFrozen * timeoutMsMax

export interface BackendWatch {
  readonly backend: Backend
  readonly client: HttpClient
  readonly timeout: AdaptiveTimeout
  /** Between two questions to a backend that is ready. */
  readonly checkMs: number
  /** Whether its clients would find another apiserver. */
  readonly hasBetter: () => boolean
}

/** Runs until `signal` aborts. */
export async function watchBackend(
  platform: Pick<Platform, 'clock' | 'log'>,
  watch: BackendWatch,
  signal: AbortSignal,
): Promise<void> {
  const { backend } = watch
  while (!signal.aborted && !backend.isRemoved) {
    const before = backend.state
    await judge(platform.clock, watch, signal)
    if (signal.aborted) return
    if (backend.state !== before) {
      platform.log.info(
        `${backend.name} is ${backend.state}`,
        backend.reason ? { reason: backend.reason } : {},
      )
    }
    try {
      await sleep(
        platform.clock,
        backend.state === 'ready' ? watch.checkMs : Math.min(watch.checkMs, checkUnreadyMs),
        signal,
      )
    } catch {
      return // the front closes
    }
  }
}

/** One round. */
async function judge(clock: Clock, watch: BackendWatch, signal: AbortSignal): Promise<void> {
  const { backend, timeout, hasBetter } = watch
  // Not AbortSignal.any: the front's signal lives as long as the front, and would keep every round.
  const round = new AbortController()
  const onClose = () => round.abort(signal.reason)
  signal.addEventListener('abort', onClose, { once: true })
  const frozenMs = timeout.ms * timeoutsUntilFrozen
  const ask = (path: string) => answerOf(clock, watch, { path, timeoutMs: frozenMs, signal: round.signal })
  try {
    const ready = ask('/readyz')
    const late = sleep(clock, timeout.ms, round.signal).then(
      () => undefined,
      () => undefined,
    )
    const soon = await Promise.race([ready, late])
    if (!soon) backend.markSilent()
    const answer = soon ?? (await Promise.race([ready, ask('/livez').then(asAlive)]))
    if (signal.aborted) return
    if (answer.kind === 'refused') backend.markGone(answer.reason)
    else if (answer.kind === 'answered') backend.markAnswered(answer.isReady)
    else if (hasBetter()) backend.markFrozen(answer.reason)
  } finally {
    signal.removeEventListener('abort', onClose)
    round.abort(new Error('answered'))
  }
}

type Answer =
  | { readonly kind: 'answered'; readonly isReady: boolean }
  | { readonly kind: 'silent' | 'refused'; readonly reason: string }

/** Whoever answers `/livez` lives; whether it is ready only `/readyz` can tell. */
function asAlive(answer: Answer): Answer {
  return answer.kind === 'answered' ? { kind: 'answered', isReady: false } : answer
}

async function answerOf(
  clock: Clock,
  { backend, client, timeout }: BackendWatch,
  question: { readonly path: string; readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<Answer> {
  const startMs = clock.monotonicMs()
  const url = `https://${formatAddress(backend.address)}${question.path}`
  try {
    const { status } = await fetchText({ clock }, client, { ...question, url })
    const isReady = status === 200
    // An apiserver without a store takes long to say that it is not ready: that is no sign of load.
    if (isReady) timeout.saw(clock.monotonicMs() - startMs)
    return { kind: 'answered', isReady }
  } catch (error) {
    const reason = messageOf(error)
    return { kind: error instanceof DeadlineExceeded ? 'silent' : 'refused', reason }
  }
}
