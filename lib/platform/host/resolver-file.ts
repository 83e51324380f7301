/**
 * The machine's DNS servers according to resolv.conf(5), as seen from another network namespace, where a
 * stub resolver on the host's loopback is unreachable. See systemd-resolved.service(8).
 */
import type { Files } from '../files.ts'
import { isDefined } from '../narrowing.ts'

const usualPath = '/etc/resolv.conf'
const resolvedPath = '/run/systemd/resolve/resolv.conf'
/** MAXNS in resolv.conf(5). */
const serversMax = 3

/**
 * Returns a resolv.conf that works in other network namespaces; '' if the machine has none. A stub resolver
 * is replaced by `relay`, which forwards to it, followed by systemd-resolved's upstream servers. The relay
 * comes first because only the stub knows which domains belong to a VPN.
 */
export function resolverText(files: Files, relay?: string): string {
  const usual = textOf(files, usualPath)
  if (!isLocalOnly(usual)) return usual
  const upstreams = nameServersIn(textOf(files, resolvedPath)).filter((server) => !isLoopbackAddress(server))
  const servers = [...(relay === undefined ? [] : [relay]), ...upstreams].slice(0, serversMax)
  if (servers.length === 0) return usual
  const settings = usual.split('\n').filter((line) => !/^\s*nameserver\s/.test(line))
  return [...servers.map((server) => `nameserver ${server}`), ...settings].join('\n')
}

/** The machine's DNS servers if all of them are on the loopback; otherwise none. */
export function stubResolvers(files: Files): readonly string[] {
  const text = textOf(files, usualPath)
  return isLocalOnly(text) ? nameServersIn(text) : []
}

function isLocalOnly(text: string): boolean {
  const servers = nameServersIn(text)
  return servers.length > 0 && servers.every(isLoopbackAddress)
}

/** Addresses in the order in which they are queried. */
export function nameServersIn(text: string): readonly string[] {
  return text
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .map(([word, address]) => (word === 'nameserver' && address !== undefined ? address : undefined))
    .filter(isDefined)
}

/** Whether the address is a loopback address, which other network namespaces cannot reach. */
export function isLoopbackAddress(address: string): boolean {
  return address.startsWith('127.') || address === '::1'
}

function textOf(files: Files, path: string): string {
  return files.exists(path) ? files.readText(path) : ''
}
