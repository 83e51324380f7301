/**
 * Tells the node's kubelet which NetworkPolicies are in the kernel. `GET /<pod address>` returns
 * `selectingPolicies` for that pod, or 404 if the rules do not cover it yet. A proxy that enforces no
 * policies answers 501. With `Cache-Control: no-cache`, the rules must also match the API's current policies.
 */
import type { Address, HttpRequest, Listener, Network } from '../../lib/platform/network.ts'

export interface EnforcedPolicies {
  /** `selectingPolicies` for a local pod, as enforced now. Undefined if the rules do not cover it yet. */
  enforcedFor(podAddress: string): string | undefined
  /** Whether the kernel has every policy that was stored before this call. @throws ApiError */
  areCurrent(signal: AbortSignal): Promise<boolean>
}

/** @throws NetworkError EADDRINUSE */
export function listenForKubelet(
  network: Network,
  address: Address,
  policies: EnforcedPolicies | undefined,
): Promise<Listener> {
  const request = async ({ url, headers, signal }: HttpRequest) => {
    const isFreshEnough =
      headers['cache-control'] !== 'no-cache' || (await policies?.areCurrent(signal).catch(() => false))
    const body = isFreshEnough ? policies?.enforcedFor(url.slice(1)) : undefined
    const status = policies === undefined ? 501 : body === undefined ? 404 : 200
    return { status, headers: { 'content-type': 'text/plain' }, body: body ?? '' }
  }
  return network.listenHttp({ address, tls: undefined, handler: { request } })
}
