/** Reverse names: `5.1.244.10.in-addr.arpa` is 10.244.1.5. Pure. Source: RFC 1035 3.5, RFC 3596 2.5. */
import { formatIpAddress, parseIpAddress } from '../../lib/api/meta/ip-address.ts'

const ipv4End = '.in-addr.arpa'
const ipv6End = '.ip6.arpa'

/** Returns the address in canonical form, or undefined if `name` is not a reverse name. */
export function addressOfReverseName(name: string): string | undefined {
  const address = name.endsWith(ipv4End)
    ? name.slice(0, -ipv4End.length).split('.').reverse().join('.')
    : name.endsWith(ipv6End)
      ? name
          .slice(0, -ipv6End.length)
          .split('.')
          .reverse()
          .join('')
          .replace(/(.{4})(?!$)/g, '$1:')
      : ''
  const parsed = parseIpAddress(address)
  return parsed && formatIpAddress(parsed)
}
