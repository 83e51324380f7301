/**
 * Parses, formats and compares IP addresses and CIDRs. As in Go's netip, leading zeros in IPv4 are rejected.
 *
 * Source: RFC 4291 2.2, RFC 5952, RFC 4632.
 */

export type IpFamily = 'IPv4' | 'IPv6'

export interface IpAddress {
  readonly family: IpFamily
  readonly value: bigint
}

/** A CIDR, such as `10.244.0.0/16`. Host bits are allowed in the input and cleared in `first`. */
export interface IpBlock {
  readonly family: IpFamily
  readonly first: bigint
  readonly prefixLength: number
  /** Whether the input had bits set after the prefix. */
  readonly hasHostBits: boolean
}

const bitsOf = { IPv4: 32, IPv6: 128 } as const

/** Returns undefined for an invalid address. */
export function parseIpAddress(text: string): IpAddress | undefined {
  const ipv4 = parseIpv4Number(text)
  if (ipv4 !== undefined) return { family: 'IPv4', value: BigInt(ipv4) }
  const value = parseIpv6Number(text)
  return value === undefined ? undefined : { family: 'IPv6', value }
}

/** Returns undefined for an invalid CIDR. */
export function parseIpBlock(text: string): IpBlock | undefined {
  const [head = '', length = '', ...rest] = text.split('/')
  const address = parseIpAddress(head)
  if (address === undefined || rest.length > 0 || !/^(0|[1-9]\d{0,2})$/.test(length)) return undefined
  const prefixLength = Number(length)
  const bits = bitsOf[address.family]
  if (prefixLength > bits) return undefined
  const hostBits = BigInt(bits - prefixLength)
  const first = (address.value >> hostBits) << hostBits
  return { family: address.family, first, prefixLength, hasHostBits: first !== address.value }
}

/** The number of addresses in the block. */
export function sizeOfBlock({ family, prefixLength }: IpBlock): bigint {
  return 1n << BigInt(bitsOf[family] - prefixLength)
}

export function isInBlock(block: IpBlock, { family, value }: IpAddress): boolean {
  return family === block.family && value >= block.first && value < block.first + sizeOfBlock(block)
}

/** Whether `inner` is a strict subset of `outer`. */
export function isStrictlyInside(outer: IpBlock, inner: IpBlock): boolean {
  return inner.prefixLength > outer.prefixLength && isInBlock(outer, { ...inner, value: inner.first })
}

/** Formats an address in canonical form. */
export function formatIpAddress({ family, value }: IpAddress): string {
  if (family === 'IPv4') return [24n, 16n, 8n, 0n].map((shift) => (value >> shift) & 255n).join('.')
  return formatIpv6(Array.from({ length: 8 }, (_, at) => Number((value >> BigInt(112 - 16 * at)) & 0xffffn)))
}

function parseIpv4Number(text: string): number | undefined {
  const parts = text.split('.')
  if (parts.length !== 4 || !parts.every((part) => /^(0|[1-9]\d{0,2})$/.test(part) && Number(part) < 256))
    return undefined
  return parts.reduce((sum, part) => sum * 256 + Number(part), 0)
}

function parseIpv6Number(text: string): bigint | undefined {
  const lastColon = text.lastIndexOf(':')
  if (lastColon === -1) return undefined
  // The last two groups may be written as an IPv4 address.
  const embedded = text.includes('.') ? parseIpv4Number(text.slice(lastColon + 1)) : undefined
  const plain =
    embedded === undefined
      ? text
      : `${text.slice(0, lastColon + 1)}${(embedded >>> 16).toString(16)}:${(embedded & 0xffff).toString(16)}`
  const halves = plain.split('::')
  if (halves.length > 2) return undefined
  const [head = [], tail = []] = halves.map((half) => (half === '' ? [] : half.split(':')))
  const missing = 8 - head.length - tail.length
  // `::` stands for at least one group. Without it, all eight groups must be present.
  const hasValidLength = halves.length === 2 ? missing >= 1 : missing === 0
  if (!hasValidLength) return undefined
  const groups = [...head, ...Array.from({ length: missing }, () => '0'), ...tail]
  if (!groups.every((group) => /^[0-9a-f]{1,4}$/i.test(group))) return undefined
  return groups.reduce((sum, group) => (sum << 16n) | BigInt(`0x${group}`), 0n)
}

/** Compresses the longest run of two or more zero groups. The first run wins a tie. */
function formatIpv6(groups: readonly number[]): string {
  let best = { at: 0, length: 1 }
  for (let at = 0; at < 8; at += 1) {
    let length = 0
    while (at + length < 8 && groups[at + length] === 0) length += 1
    if (length > best.length) best = { at, length }
  }
  const text = (part: readonly number[]) => part.map((group) => group.toString(16)).join(':')
  if (best.length === 1) return text(groups)
  return `${text(groups.slice(0, best.at))}::${text(groups.slice(best.at + best.length))}`
}
