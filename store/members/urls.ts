/** Member URLs. As in etcd, they consist of only a scheme, host and port. */
import { type Address, formatAddress } from '../../lib/platform/network.ts'

export interface MemberUrl {
  readonly address: Address
  readonly isTls: boolean
}

/**
 * Parses `http://host:port` or `https://host:port`, or returns undefined. Port 0 is valid, so that a single
 * member can listen on any free port.
 */
export function parseMemberUrl(text: string): MemberUrl | undefined {
  const match = /^(https?):\/\/(?:\[([0-9a-fA-F:.]+)\]|([^/:[\]]+)):(\d{1,5})\/?$/.exec(text)
  const [, scheme, bracketed, plain, port] = match ?? []
  const host = bracketed ?? plain
  if (host === undefined || Number(port) > 65_535) return undefined
  return { address: { host, port: Number(port) }, isTls: scheme === 'https' }
}

export function formatUrl({ address, isTls }: MemberUrl): string {
  return `${isTls ? 'https' : 'http'}://${formatAddress(address)}`
}
