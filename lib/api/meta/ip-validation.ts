/**
 * Validates IP addresses and CIDRs, with upstream's messages.
 *
 * Source: k8s.io/apimachinery pkg/util/validation/ip.go; pkg/apis/core/validation (ValidateNonSpecialIP).
 */
import { type FieldError, invalidValue } from './field-error.ts'
import { formatIpAddress, type IpBlock, isInBlock, parseIpAddress, parseIpBlock } from './ip-address.ts'

export function ipAddressProblems(field: string, text = ''): readonly FieldError[] {
  return parseIpAddress(text)
    ? []
    : [invalidValue(field, text, 'must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)')]
}

export function ipBlockProblems(field: string, text: string): readonly FieldError[] {
  return parseIpBlock(text)
    ? []
    : [invalidValue(field, text, 'must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)')]
}

const special: readonly (readonly [string, readonly string[]])[] = [
  ['may not be unspecified (0.0.0.0 or ::)', ['0.0.0.0/32', '::/128']],
  ['may not be in the loopback range (127.0.0.0/8, ::1/128)', ['127.0.0.0/8', '::1/128']],
  ['may not be in the link-local range (169.254.0.0/16, fe80::/10)', ['169.254.0.0/16', 'fe80::/10']],
  ['may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)', ['224.0.0.0/24', 'ff02::/16']],
]
const specialBlocks: readonly { readonly text: string; readonly blocks: readonly IpBlock[] }[] = special.map(
  ([text, ranges]) => ({ text, blocks: ranges.map(parseIpBlock).filter((block) => block !== undefined) }),
)

/** Requires an IP address that is safe as a traffic target: not unspecified, loopback or link-local. */
export function nonSpecialIpProblems(field: string, text: string): readonly FieldError[] {
  const address = parseIpAddress(text)
  if (address === undefined) return ipAddressProblems(field, text)
  return specialBlocks
    .filter(({ blocks }) => blocks.some((block) => isInBlock(block, address)))
    .map((found) => invalidValue(field, text, found.text))
}

/** Allows at most one address or CIDR per IP family. */
export function dualStackProblems(
  field: string,
  texts: readonly string[],
  what: 'IP' | 'CIDR',
): readonly FieldError[] {
  const families = new Set(texts.map((text) => text.includes(':')))
  return families.size < texts.length
    ? [invalidValue(field, texts, `may specify no more than one ${what} for each IP family`)]
    : []
}

/** `10.1.0.1/20` may mean a range or one address in it. */
export function ipBlockWarnings(field: string, text: string): readonly string[] {
  const block = parseIpBlock(text)
  if (!block?.hasHostBits) return []
  const range = `${formatIpAddress({ family: block.family, value: block.first })}/${block.prefixLength}`
  const single = text.replace(/(?<=\/)\d+$/, block.family === 'IPv4' ? '32' : '128')
  return [
    `${field}: CIDR value "${text}" is ambiguous in this context (should be "${range}" or "${single}"?)`,
  ]
}
