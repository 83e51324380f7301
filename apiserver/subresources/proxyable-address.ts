/**
 * Where the API server connects to for others. Whoever writes a pod's status or an endpoint chooses that
 * address, so it may be none that means something else to the API server than to the cluster: its own
 * loopback, its machine's link (cloud metadata is there), nobody, or everybody.
 * Source: k8s.io/kubernetes pkg/proxy/util.IsProxyableIP, which asks Go's net.IP.IsGlobalUnicast. Pure.
 */
import { isInBlock, parseIpAddress, parseIpBlock } from '../../api/meta/ip-address.ts'
import { badRequest } from '../../api/meta/status.ts'

const closed = [
  '0.0.0.0/32',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '224.0.0.0/4',
  '255.255.255.255/32',
  '::/128',
  '::1/128',
  'fe80::/10',
  'ff00::/8',
].flatMap((text) => parseIpBlock(text) ?? [])
/** IPv4 addresses as IPv6 has them. */
const mapped = parseIpBlock('::ffff:0:0/96')
const ipv4Mask = 0xffff_ffffn

/** Why the API server does not connect to `host`, or undefined when it may. */
export function addressProblem(host: string): string | undefined {
  const given = parseIpAddress(host)
  if (!given) return `invalid IP address ${JSON.stringify(host)}`
  const isMapped = mapped !== undefined && isInBlock(mapped, given)
  const address = isMapped ? ({ family: 'IPv4', value: given.value & ipv4Mask } as const) : given
  return closed.some((block) => isInBlock(block, address)) ? 'address not allowed' : undefined
}

/** @throws ApiError 400 for an address that may not be proxied to */
export function demandProxyable(host: string): void {
  const problem = addressProblem(host)
  if (problem !== undefined) throw badRequest(problem)
}
