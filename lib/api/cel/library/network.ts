/**
 * Functions on URLs, IP addresses and CIDR ranges.
 *
 * Source: k8s.io/apiserver pkg/cel/library/urls.go, ip.go, cidr.go.
 */
import {
  formatIpAddress,
  isInBlock,
  parseIpAddress,
  parseIpBlock,
  type IpAddress,
  type IpBlock,
} from '../../meta/ip-address.ts'
import { CelError } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { CallCost, Overload } from '../function-table.ts'
import { celSizeOf, traversal } from '../runtime-cost.ts'
import { CelList, CelMap, Opaque } from '../values.ts'
import type { CelValue } from '../values.ts'
import { contentOf, succeeds, textArgument, traversalCost } from './arguments.ts'
import { checkRequestUrl, parseUrlParts, queryValues, splitHost, type UrlParts } from './request-url.ts'

class Ip {
  readonly address: IpAddress
  constructor(address: IpAddress) {
    this.address = address
  }
}

/** A CIDR as written: `address` keeps its host bits. */
class Cidr {
  readonly address: IpAddress
  readonly block: IpBlock
  constructor(address: IpAddress, block: IpBlock) {
    this.address = address
    this.block = block
  }
}

const mappedBlock = blockOf('::ffff:0:0/96')

function blockOf(text: string): IpBlock {
  const block = parseIpBlock(text)
  if (block === undefined) throw new Error(`${text} is not a CIDR`)
  return block
}

function parseIp(text: string): IpAddress {
  const address = parseIpAddress(text)
  const quoted = JSON.stringify(text)
  if (text.includes('%')) throw new CelError(`IP address ${quoted} with zone value is not allowed`)
  if (address === undefined) {
    throw new CelError(
      `IP Address ${quoted} parse error during conversion from string: ParseAddr(${quoted}): unable to parse IP`,
    )
  }
  if (isInBlock(mappedBlock, address)) throw new CelError(`IPv4-mapped IPv6 address ${quoted} is not allowed`)
  return address
}

function parseCidr(text: string): Cidr {
  const block = parseIpBlock(text)
  const address = parseIpAddress(text.split('/', 1)[0] ?? '')
  if (block === undefined || address === undefined || isInBlock(mappedBlock, address)) {
    throw new CelError(`network address parse error during conversion from string: ${JSON.stringify(text)}`)
  }
  return new Cidr(address, block)
}

const ipType = 'net.IP'
const cidrType = 'net.CIDR'
const ipValue = (address: IpAddress): Opaque =>
  new Opaque(ipType, formatIpAddress(address), new Ip(address), { size: address.family === 'IPv4' ? 4 : 16 })
const cidrValue = (cidr: Cidr): Opaque =>
  new Opaque(cidrType, `${formatIpAddress(cidr.address)}/${cidr.block.prefixLength}`, cidr, {
    size: Math.ceil(cidr.block.prefixLength / 8),
  })
const addressOf = (value: CelValue | undefined): IpAddress => contentOf(value, Ip).address
const rangeOf = (value: CelValue | undefined): Cidr => contentOf(value, Cidr)

const unspecified = ['0.0.0.0/32', '::/128'].map(blockOf)
const loopback = ['127.0.0.0/8', '::1/128'].map(blockOf)
const linkLocal = ['169.254.0.0/16', 'fe80::/10'].map(blockOf)
const linkLocalMulticast = [
  '224.0.0.0/24',
  ...Array.from('0123456789abcdef', (flags) => `ff${flags}2::/16`),
].map(blockOf)
const notGlobal = [
  ...unspecified,
  ...loopback,
  ...linkLocal,
  ...['224.0.0.0/4', 'ff00::/8', '255.255.255.255/32'].map(blockOf),
]
const isIn = (blocks: readonly IpBlock[], address: IpAddress): boolean =>
  blocks.some((block) => isInBlock(block, address))

const ipTests: readonly (readonly [string, (address: IpAddress) => boolean])[] = [
  ['isUnspecified', (address) => isIn(unspecified, address)],
  ['isLoopback', (address) => isIn(loopback, address)],
  ['isLinkLocalMulticast', (address) => isIn(linkLocalMulticast, address)],
  ['isLinkLocalUnicast', (address) => isIn(linkLocal, address)],
  ['isGlobalUnicast', (address) => !isIn(notGlobal, address)],
]

const ips: readonly Overload[] = [
  globalFunction('ip', {
    parameters: 'string',
    result: ipType,
    run: (text) => ipValue(parseIp(textArgument(text))),
    cost: traversalCost(),
  }),
  globalFunction('isIP', {
    parameters: 'string',
    result: 'bool',
    run: (text) => succeeds(() => parseIp(textArgument(text))),
    cost: traversalCost(),
  }),
  globalFunction('ip.isCanonical', {
    parameters: 'string',
    result: 'bool',
    run: (text) => formatIpAddress(parseIp(textArgument(text))) === text,
    cost: traversalCost(2),
  }),
  memberFunction('family', {
    parameters: ipType,
    result: 'int',
    run: (value) => (addressOf(value).family === 'IPv4' ? 4n : 6n),
  }),
  ...ipTests.map(([name, test]) =>
    memberFunction(name, { parameters: ipType, result: 'bool', run: (value) => test(addressOf(value)) }),
  ),
]

function containsCidr({ block }: Cidr, inner: Cidr): boolean {
  return block.prefixLength <= inner.block.prefixLength && isInBlock(block, inner.address)
}

function masked({ block }: Cidr): Cidr {
  return new Cidr({ family: block.family, value: block.first }, block)
}

/** Comparing the prefixes, and parsing the argument if it is declared as a string. */
const containsIpCost: CallCost = ([range, other], _, [, otherType]) =>
  traversal(2 * celSizeOf(range)) + (otherType?.kind === 'string' ? traversal(celSizeOf(other)) : 0)
const containsCidrCost: CallCost = (args, result, types) =>
  containsIpCost(args, result, types) + traversal(celSizeOf(args[0])) + 1

const cidrs: readonly Overload[] = [
  globalFunction('cidr', {
    parameters: 'string',
    result: cidrType,
    run: (text) => cidrValue(parseCidr(textArgument(text))),
    cost: traversalCost(),
  }),
  globalFunction('isCIDR', {
    parameters: 'string',
    result: 'bool',
    run: (text) => succeeds(() => parseCidr(textArgument(text))),
    cost: traversalCost(),
  }),
  memberFunction('containsIP', {
    parameters: `${cidrType}, ${ipType}`,
    result: 'bool',
    run: (range, address) => isInBlock(rangeOf(range).block, addressOf(address)),
    cost: containsIpCost,
  }),
  memberFunction('containsIP', {
    parameters: `${cidrType}, string`,
    result: 'bool',
    run: (range, address) => isInBlock(rangeOf(range).block, parseIp(textArgument(address))),
    cost: containsIpCost,
  }),
  memberFunction('containsCIDR', {
    parameters: `${cidrType}, ${cidrType}`,
    result: 'bool',
    run: (outer, inner) => containsCidr(rangeOf(outer), rangeOf(inner)),
    cost: containsCidrCost,
  }),
  memberFunction('containsCIDR', {
    parameters: `${cidrType}, string`,
    result: 'bool',
    run: (outer, inner) => containsCidr(rangeOf(outer), parseCidr(textArgument(inner))),
    cost: containsCidrCost,
  }),
  memberFunction('ip', {
    parameters: cidrType,
    result: ipType,
    run: (range) => ipValue(rangeOf(range).address),
  }),
  memberFunction('masked', {
    parameters: cidrType,
    result: cidrType,
    run: (range) => cidrValue(masked(rangeOf(range))),
  }),
  memberFunction('prefixLength', {
    parameters: cidrType,
    result: 'int',
    run: (range) => BigInt(rangeOf(range).block.prefixLength),
  }),
]

const urlType = 'kubernetes.URL'

class Url {
  readonly parts: UrlParts
  constructor(parts: UrlParts) {
    this.parts = parts
  }
}

function urlValue(text: string): Opaque {
  try {
    checkRequestUrl(text)
    const parts = parseUrlParts(text)
    return new Opaque(urlType, JSON.stringify(parts), new Url(parts))
  } catch (error) {
    if (error instanceof CelError)
      throw new CelError(`URL parse error during conversion from string: ${error.message}`)
    throw error
  }
}

const urlGetters: readonly (readonly [string, (parts: UrlParts) => string])[] = [
  ['getScheme', ({ scheme }) => scheme],
  ['getHost', ({ host }) => host],
  ['getHostname', ({ host }) => splitHost(host).hostname],
  ['getPort', ({ host }) => splitHost(host).port],
  ['getEscapedPath', ({ escapedPath }) => escapedPath],
]

const urls: readonly Overload[] = [
  globalFunction('url', {
    parameters: 'string',
    result: urlType,
    run: (text) => urlValue(textArgument(text)),
    cost: traversalCost(),
  }),
  globalFunction('isURL', {
    parameters: 'string',
    result: 'bool',
    run: (text) => succeeds(() => checkRequestUrl(textArgument(text))),
    work: traversalCost(),
  }),
  ...urlGetters.map(([name, read]) =>
    memberFunction(name, {
      parameters: urlType,
      result: 'string',
      run: (value) => read(contentOf(value, Url).parts),
    }),
  ),
  memberFunction('getQuery', {
    parameters: urlType,
    result: 'map(string, list(string))',
    run: (value) => {
      const query = queryValues(contentOf(value, Url).parts)
      return CelMap.of(new Map(Array.from(query, ([key, list]) => [key, CelList.of(list)])))
    },
  }),
]

/** `string(x)` for IP addresses and CIDRs. */
const texts: readonly Overload[] = [ipType, cidrType].map((parameters) =>
  globalFunction('string', {
    parameters,
    result: 'string',
    run: (value) => (value instanceof Opaque ? value.key : ''),
  }),
)

export const networkLibrary: readonly Overload[] = [...ips, ...cidrs, ...urls, ...texts]
