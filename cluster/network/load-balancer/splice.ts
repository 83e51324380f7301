/** Joins two byte streams. */
import type { ByteConnection } from '../../../lib/platform/network.ts'
import { copy } from './load-balancer.ts'

/** Copies in both directions until both end, one fails or `signal` aborts. Closes both connections. */
export async function splice(one: ByteConnection, other: ByteConnection, signal: AbortSignal): Promise<void> {
  const close = (): void => {
    one.cancel()
    other.cancel()
  }
  signal.addEventListener('abort', close, { once: true })
  if (!signal.aborted) await Promise.all([copy(one, other, close), copy(other, one, close)])
  signal.removeEventListener('abort', close)
  close()
}
