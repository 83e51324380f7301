/** Extends a request's deadline and its seats to a body that is produced while it is sent. */
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, DeadlineExceeded } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { HttpResponse, HttpUpgrade } from '../../lib/platform/network.ts'
import { followBody } from './follow-body.ts'

interface Bound {
  readonly clock: Clock
  readonly log: Log
  readonly path: string
  readonly leftMs: number
  /** Called once: when the body has ended or failed, or at the deadline. */
  readonly onEnd: () => void
}

export function withBoundedBody<R extends HttpResponse | HttpUpgrade>(
  response: R,
  { clock, log, path, leftMs, onEnd }: Bound,
): R {
  if ('serve' in response || typeof response.body !== 'object' || !('read' in response.body)) {
    onEnd()
    return response
  }
  const source = response.body
  let expiry: Error | undefined
  // The status has been sent, so the client only sees a broken connection. The cause is logged here.
  const report = (error: unknown): void =>
    log.warn('a response has been cut off', { path, error: messageOf(error) })
  const timer = clock.setTimer(leftMs, () => {
    expiry = new DeadlineExceeded(`sending ${path}`, Math.round(leftMs))
    report(expiry)
    onEnd()
    source.cancel()
  })
  const read = async (): Promise<Uint8Array | undefined> => {
    const chunk = await source.read().catch((error: unknown) => {
      if (expiry === undefined) report(error)
      throw error
    })
    if (expiry) throw expiry
    return chunk
  }
  const end = (): void => {
    timer.cancel()
    if (expiry === undefined) onEnd()
  }
  return followBody({ ...response, body: { read, cancel: () => source.cancel() } }, { onEnd: end })
}
