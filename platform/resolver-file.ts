/**
 * Which name servers this machine uses, as resolv.conf(5) says it. Where systemd-resolved runs,
 * /etc/resolv.conf names its stub on the loopback, which nothing in another network namespace can reach: then
 * the list that the stub itself asks is meant. Source: systemd-resolved.service(8), kubeadm's choice of the
 * kubelet's resolvConf.
 */
import type { Files } from './files.ts'

const usualPath = '/etc/resolv.conf'
const resolvedPath = '/run/systemd/resolve/resolv.conf'

/**
 * The text of the file that holds for the whole machine; '' where there is none. Where only the loopback has
 * a name server, `relay` takes its place: an address at which somebody passes questions on to it.
 */
export function resolverText(files: Files, relay?: string): string {
  const usual = textOf(files, usualPath)
  if (!isLocalOnly(usual)) return usual
  const real = textOf(files, resolvedPath)
  if (nameServersIn(real).some((server) => !isLoopback(server))) return real
  if (relay === undefined) return usual
  const others = usual.split('\n').filter((line) => !/^\s*nameserver\s/.test(line))
  return [`nameserver ${relay}`, ...others].join('\n')
}

/** Whether all name servers in it are out of reach for other network namespaces. */
export function isLocalOnly(text: string): boolean {
  const servers = nameServersIn(text)
  return servers.length > 0 && servers.every(isLoopback)
}

/** Addresses in the order in which they are asked. */
export function nameServersIn(text: string): readonly string[] {
  return text
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .flatMap(([word, address]) => (word === 'nameserver' && address !== undefined ? [address] : []))
}

/** Reachable from this network namespace alone. */
export function isLoopback(address: string): boolean {
  return address.startsWith('127.') || address === '::1'
}

function textOf(files: Files, path: string): string {
  return files.exists(path) ? files.readText(path) : ''
}
