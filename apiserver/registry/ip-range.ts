/** Service IP ranges, such as `10.96.0.0/16` or `fd00:96::/108`. */
import {
  formatIpAddress,
  type IpAddress,
  type IpBlock,
  type IpFamily,
  isInBlock,
  parseIpBlock,
  sizeOfBlock,
} from '../../lib/api/meta/ip-address.ts'

export interface IpRange {
  readonly cidr: string
  readonly family: IpFamily
  readonly block: IpBlock
}

/** Automatic allocation uses at most this many addresses of a range. */
const allocatableMax = 2n ** 32n
const prefixLengths = { IPv4: [8, 30], IPv6: [64, 126] } as const

/**
 * Parses one CIDR, or two comma-separated CIDRs of different families. The first is the primary.
 * @throws RangeError
 */
export function parseIpRanges(text: string): readonly IpRange[] {
  const ranges = text.split(',').map(parseIpRange)
  if (ranges.length <= 2 && new Set(ranges.map(({ family }) => family)).size === ranges.length) return ranges
  throw new RangeError(
    `service CIDR ${text}: at most one range per IP family, such as 10.96.0.0/16,fd00:96::/108`,
  )
}

function parseIpRange(cidr: string): IpRange {
  const block = parseIpBlock(cidr)
  if (block !== undefined) {
    const [least, most] = prefixLengths[block.family]
    if (block.prefixLength >= least && block.prefixLength <= most)
      return { cidr, family: block.family, block }
  }
  throw new RangeError(
    `service CIDR ${cidr} must be a range of /8 to /30 (IPv4) or /64 to /126 (IPv6), such as 10.96.0.0/16`,
  )
}

/** The first and last addresses of a range are not allocatable. */
export function isAllocatable(range: IpRange, address: IpAddress): boolean {
  const offset = address.value - range.block.first
  return isInBlock(range.block, address) && offset > 0n && offset < sizeOfBlock(range.block) - 1n
}

/** The size of the range for allocation purposes, including its first and last addresses. */
export function addressCountOf({ block }: IpRange): number {
  const size = sizeOfBlock(block)
  return Number(size < allocatableMax ? size : allocatableMax)
}

export function addressAt({ family, block }: IpRange, offset: number): string {
  return formatIpAddress({ family, value: block.first + BigInt(offset) })
}

/** The first usable address, which is reserved for the `kubernetes` Service. */
export function firstAddress(range: IpRange): string {
  return addressAt(range, 1)
}

/** The size of the band reserved for static allocation: min(max(16, size/16), 256). See KEP-3070. */
export function staticOffset(range: IpRange): number {
  return Math.min(Math.max(16, Math.floor(addressCountOf(range) / 16)), 256)
}
