/**
 * Guards against server-side request forgery. Pod IPs and endpoints are user input, so the API server does
 * not proxy to loopback, link-local (including cloud metadata), unspecified, multicast or broadcast
 * addresses.
 * Source: k8s.io/kubernetes pkg/proxy/util.IsProxyableIP, which uses Go's net.IP.IsGlobalUnicast.
 */
import { isInBlock, parseIpAddress, parseIpBlock } from '../../lib/api/meta/ip-address.ts'
import { badRequest } from '../../lib/api/meta/status.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'

const forbiddenRanges = [
  '0.0.0.0/32',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '224.0.0.0/4',
  '255.255.255.255/32',
  '::/128',
  '::1/128',
  'fe80::/10',
  'ff00::/8',
]
  .map((text) => parseIpBlock(text))
  .filter(isDefined)
/** IPv4-mapped IPv6 addresses. */
const mapped = parseIpBlock('::ffff:0:0/96')
const ipv4Mask = 0xffff_ffffn

/** Returns the reason why `host` is forbidden, if any. */
export function addressProblem(host: string): string | undefined {
  const given = parseIpAddress(host)
  if (!given) return `invalid IP address ${JSON.stringify(host)}`
  const isMapped = mapped !== undefined && isInBlock(mapped, given)
  const address = isMapped ? ({ family: 'IPv4', value: given.value & ipv4Mask } as const) : given
  return forbiddenRanges.some((block) => isInBlock(block, address)) ? 'address not allowed' : undefined
}

/** @throws ApiError 400 for an address that may not be proxied to */
export function requireProxyable(host: string): void {
  const problem = addressProblem(host)
  if (problem !== undefined) throw badRequest(problem)
}
