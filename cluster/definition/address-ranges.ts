/** The pod and Service ranges that a user chooses. Pure. */
import { formatIpAddress, parseIpBlock, sizeOfBlock } from '../../lib/api/meta/ip-address.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { AddressRanges } from './cluster-file.ts'

export const defaultServiceCidr = '10.96.0.0/16'

/** Each of up to 240 nodes gets a /24 of the pod range. */
const prefixLengths = { podCidr: [8, 16], serviceCidr: [12, 24] } as const
const unusable = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3']

export function rangeProblem(ranges: AddressRanges): string | undefined {
  for (const key of ['podCidr', 'serviceCidr'] as const) {
    const text = ranges[key]
    const [min, max] = prefixLengths[key]
    if (text === undefined) continue
    const block = parseIpBlock(text)
    if (block?.family !== 'IPv4' || block.prefixLength < min || block.prefixLength > max)
      return `${key} must be an IPv4 range from /${min} to /${max}, such as 172.20.0.0/16`
    if (block.hasHostBits)
      return `${key} must start at ${formatIpAddress({ family: 'IPv4', value: block.first })}`
    if (unusable.some((other) => overlaps(text, other))) return `${key} contains reserved addresses`
  }
  const { podCidr, serviceCidr = defaultServiceCidr } = ranges
  return podCidr && overlaps(podCidr, serviceCidr)
    ? `podCidr overlaps the Service range ${serviceCidr}`
    : undefined
}

/** False unless both are CIDRs. */
export function overlaps(one: string, other: string): boolean {
  const a = parseIpBlock(one)
  const b = parseIpBlock(other)
  if (a === undefined || a.family !== b?.family) return false
  return a.first < b.first + sizeOfBlock(b) && b.first < a.first + sizeOfBlock(a)
}

/** Returns the /24 subnet of `cidr` that has this number, counting from 0. */
export function subnetOf(cidr: string, number: number): string {
  const { first } = defined(parseIpBlock(cidr), `the range ${cidr}`)
  return `${formatIpAddress({ family: 'IPv4', value: first + BigInt(number * 256) })}/24`
}

export function nodeCidrOf(index: number): string {
  return `10.${64 + index}.0.0/16`
}

export function podCidrOf(index: number, ranges: AddressRanges | undefined): string {
  return ranges?.podCidr ?? `10.${244 - index}.0.0/16`
}
