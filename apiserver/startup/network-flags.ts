/** kube-apiserver's flags for node addresses and NodePorts, and the default of `--bind-address`. */
import { type Command, InvalidArgumentError } from 'commander'
import { parseIpAddress } from '../../lib/api/meta/ip-address.ts'
import { parseAddress } from '../../lib/component/component-flags.ts'
import type { Address } from '../../lib/platform/network.ts'
import type { ApiserverConfig } from '../index.ts'

export interface NetworkFlags {
  readonly bindAddress?: string
  readonly advertiseAddress?: string
  readonly advertiseAlias?: Address
  readonly kubeletPreferredAddressTypes?: readonly string[]
  readonly serviceNodePortRange?: ApiserverConfig['nodePortRange']
}

const addressTypes = ['InternalIP', 'ExternalIP', 'Hostname', 'InternalDNS', 'ExternalDNS']

export function addNetworkFlags(command: Command): Command {
  return command
    .option(
      '--kubelet-preferred-address-types <type,…>',
      `node address types for reaching kubelets (default: ${addressTypes.join(', ')})`,
      parseAddressTypes,
    )
    .option(
      '--service-node-port-range <min-max>',
      'ports for NodePort Services (default: 30000-32767)',
      parsePortRange,
    )
}

/** A server that advertises an address must be reachable there, possibly through NAT. */
export function bindHostsOf({
  bindAddress,
  advertiseAddress = '127.0.0.1',
}: NetworkFlags): readonly string[] {
  if (bindAddress !== undefined) return bindAddress.split(',')
  if (/^(127\.|::1$)/.test(advertiseAddress)) return [...new Set(['127.0.0.1', advertiseAddress])]
  return [advertiseAddress.includes(':') ? '::' : '0.0.0.0']
}

export function parseAlias(text: string): Address {
  const address = parseAddress(text)
  if (parseIpAddress(address.host)?.family === 'IPv4' && address.port > 0) return address
  throw new InvalidArgumentError('expected an IPv4 address and a port, such as 10.0.0.2:6443.')
}

function parseAddressTypes(text: string): readonly string[] {
  const types = text.split(',')
  if (types.every((type) => addressTypes.includes(type))) return types
  throw new InvalidArgumentError(`expected one or more of ${addressTypes.join(', ')}.`)
}

function parsePortRange(text: string): ApiserverConfig['nodePortRange'] {
  const [, min = 0, max = 0] = /^(\d+)-(\d+)$/.exec(text)?.map(Number) ?? []
  if (min >= 1 && min <= max && max <= 65_535) return { min, max }
  throw new InvalidArgumentError('expected a port range such as 30000-32767.')
}
