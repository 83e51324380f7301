/** Lets an in-memory apiserver call webhooks on this machine. */
import type { HttpClient, Network } from '../../lib/platform/network.ts'

/**
 * Sends HTTP requests for loopback addresses over the real network. All other addresses stay in the
 * simulation. `opened` collects the real clients, which the caller must close.
 */
export function withLoopback(
  { inner, real }: { readonly inner: Network; readonly real: Network },
  opened: Set<{ close(): void }>,
): Network {
  const httpClient: Network['httpClient'] = (options) => {
    const inside = inner.httpClient(options)
    let outside: HttpClient | undefined
    const choose = (url: string): HttpClient => {
      if (!/^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(url).hostname)) return inside
      outside ??= real.httpClient(options)
      opened.add(outside)
      return outside
    }
    return {
      request: async (call) => choose(call.url).request(call),
      upgrade: async (call) => choose(call.url).upgrade(call),
      close: () => {
        inside.close()
        outside?.close()
      },
    }
  }
  return { ...inner, httpClient }
}
