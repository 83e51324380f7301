/**
 * Prepends the proxy path to redirects and HTML links, since the backend assumes that it is served at the
 * root.
 * Source: k8s.io/apimachinery pkg/util/proxy/transport.go.
 */
import type { ByteSource } from '../../lib/platform/network.ts'

export interface ProxyPrefix {
  /** The backend URL, such as `http://10.244.1.5:8080`. */
  readonly base: string
  /** The proxy path, such as `/api/v1/namespaces/default/pods/web/proxy`. */
  readonly prefix: string
}

const tag = /<[a-z][^<>]*>/gi
const link = /(\s(?:action|background|cite|data|formaction|href|manifest|poster|src)=["']?)([^"'\s>]+)/gi
/** The buffer limit for a tag that spans chunks. A longer tag is not rewritten. */
const heldBytesMax = 16 * 1024

/** Leaves relative URLs and URLs for other hosts unchanged. */
export function proxiedUrl(url: string, { base, prefix }: ProxyPrefix): string {
  const origin = [base, new URL(base).origin].find((own) => url.startsWith(`${own}/`)) ?? ''
  const path = url.slice(origin.length)
  if (!path.startsWith('/') || path.startsWith('//')) return url
  return path.startsWith(`${prefix}/`) ? path : `${prefix}${path}`
}

/** Rewrites an HTML stream. Decoding as Latin-1 preserves the bytes of any encoding. */
export function withProxiedLinks(page: ByteSource, mount: ProxyPrefix): ByteSource {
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
