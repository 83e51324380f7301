/**
 * Tells the node's kubelet which NetworkPolicies are in the kernel. `GET /<pod address>` returns
 * `selectingPolicies` for that pod, or 404 if the rules do not cover it yet. A proxy that enforces no
 * policies answers 501.
 */
import type { Address, Listener, Network } from '../platform/network.ts'

/** @throws NetworkError EADDRINUSE */
export function listenForKubelet(
  network: Network,
  address: Address,
  policies: { enforcedFor(podAddress: string): string | undefined } | undefined,
): Promise<Listener> {
  const request = async ({ url }: { readonly url: string }) => {
    const body = policies?.enforcedFor(url.slice(1))
    const status = policies === undefined ? 501 : body === undefined ? 404 : 200
    return { status, headers: { 'content-type': 'text/plain' }, body: body ?? '' }
  }
  return network.listenHttp({ address, tls: undefined, handler: { request } })
}
