/** URLs of members: scheme, host and port, nothing more, as etcd demands. */
import { type Address, formatAddress } from '../../platform/network.ts'

export interface MemberUrl {
  readonly address: Address
  readonly isTls: boolean
}

/**
 * Undefined for what is no `http://host:port` or `https://host:port`. Port 0 is one: a lone member may listen
 * anywhere.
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
