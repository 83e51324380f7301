/**
 * A proxied server believes that it is at the root. Its redirects and the links of its pages get the proxy's
 * path in front. Source: k8s.io/apimachinery pkg/util/proxy/transport.go.
 */
import type { ByteSource } from '../../platform/network.ts'

export interface Mount {
  /** Where the server is: `http://10.244.1.5:8080`. */
  readonly base: string
  /** Where clients see it: `/api/v1/namespaces/default/pods/web/proxy`. */
  readonly prefix: string
}

const tag = /<[a-z][^<>]*>/gi
const link = /(\s(?:action|background|cite|data|formaction|href|manifest|poster|src)=["']?)([^"'\s>]+)/gi
/** A longer tag that is cut by the end of a chunk passes unchanged. */
const heldBytesMax = 16 * 1024

/** Relative URLs and those of other hosts stay as they are. */
export function proxiedUrl(url: string, { base, prefix }: Mount): string {
  const origin = [base, new URL(base).origin].find((own) => url.startsWith(`${own}/`)) ?? ''
  const path = url.slice(origin.length)
  if (!path.startsWith('/') || path.startsWith('//')) return url
  return path.startsWith(`${prefix}/`) ? path : `${prefix}${path}`
}

/** Rewrites a page while it streams. It is read as Latin-1, which keeps the bytes of any other encoding. */
export function withProxiedLinks(page: ByteSource, mount: Mount): ByteSource {
  const rewrite = (found: string): string =>
    found.replace(link, (_all, name: string, url: string) => name + proxiedUrl(url, mount))
  let held = ''
  let isOver = false
  return {
    read: async () => {
      while (!isOver) {
        const chunk = await page.read()
        isOver = chunk === undefined
        const text = held + Buffer.from(chunk ?? []).toString('latin1')
        const open = text.lastIndexOf('<')
        const isCut = !isOver && open > text.lastIndexOf('>') && text.length - open <= heldBytesMax
        const end = isCut ? open : text.length
        held = text.slice(end)
        if (end > 0) return Buffer.from(text.slice(0, end).replace(tag, rewrite), 'latin1')
      }
      return undefined
    },
    cancel: () => page.cancel(),
  }
}
