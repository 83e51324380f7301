/**
 * Chooses the proxy for a URL from HTTP_PROXY, HTTPS_PROXY and NO_PROXY, by the rules of Go's `httpproxy`.
 */
import { isInBlock, parseIpAddress, parseIpBlock } from '../../lib/api/meta/ip-address.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** Returns undefined for a direct connection. @throws Error if the proxy is not an HTTP or HTTPS URL */
export function proxyFor(environment: Environment, url: URL): URL | undefined {
  const read = (name: string): string => environment[name] || environment[name.toLowerCase()] || ''
  const variable = url.protocol === 'https:' ? 'HTTPS_PROXY' : 'HTTP_PROXY'
  const value = read(variable).trim()
  const exclusions = read('NO_PROXY')
    .toLowerCase()
    .split(/[,\s]+/)
  if (value === '' || isLoopbackHost(url.hostname) || exclusions.some((entry) => matches(entry, url)))
    return undefined
  const proxy = value.includes('://') ? value : `http://${value}`
  // The error omits the value, because it may contain a password.
  if (!/^https?:/i.test(proxy) || !URL.canParse(proxy))
    throw new Error(`${variable} must be an http:// or https:// URL`)
  return new URL(proxy)
}

export function isLoopbackHost(hostname: string): boolean {
  return /(^|\.)localhost$|^127(\.\d+){3}$|^\[::1\]$/.test(hostname)
}

function matches(entry: string, url: URL): boolean {
  const hostname = url.hostname.replace(/^\[|\]$/g, '')
  if (entry === '*' || entry === hostname) return true
  const address = parseIpAddress(hostname)
  const block = parseIpBlock(entry)
  if (block !== undefined) return address !== undefined && isInBlock(block, address)
  const [, host = '', port] = /^\*?(.*?)(?::(\d+))?$/.exec(entry) ?? []
  const urlPort = url.port || (url.protocol === 'https:' ? '443' : '80')
  if (host === '' || (port !== undefined && port !== urlPort)) return false
  // `example.com` matches itself and its subdomains; `.example.com` matches only subdomains.
  return (
    host === url.hostname ||
    (address === undefined && hostname.endsWith(host.startsWith('.') ? host : `.${host}`))
  )
}
