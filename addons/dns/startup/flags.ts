/** Cluster DNS flags. They are separate from `dns.ts` so that parsing them does not load the DNS server. */
import { type Command, InvalidArgumentError } from 'commander'
import { parseIpAddress } from '../../../lib/api/meta/ip-address.ts'
import { isLoopbackAddress } from '../../../lib/platform/host/resolver-file.ts'
import type { Address } from '../../../lib/platform/network.ts'
import { parseAddress } from '../../../lib/component/component-flags.ts'

export const dnsPort = 53

type HostAliases = readonly (readonly [name: string, address: string])[]

export interface DnsFlags {
  readonly clusterDomain: string
  readonly dnsUpstream?: readonly Address[]
  readonly dnsStateFile?: string
  readonly dnsRelay?: string
  readonly hostAlias?: HostAliases
}

export function addDnsFlags(command: Command): Command {
  return addHostAliasFlag(command)
    .option(
      '--dns-upstream <ip[:port],…>',
      "DNS servers for names outside the cluster (default: the host's)",
      parseUpstreams,
    )
    .option('--dns-relay <ip>', "relay to query if the host's DNS servers listen only on loopback")
    .option('--dns-state-file <file>', 'file that caches DNS records for API outages')
}

export function addHostAliasFlag(command: Command): Command {
  return command.option(
    '--host-alias <name=target>',
    'a DNS name for pods, or *.DOMAIN, with an IP address or a full name as its target (repeatable)',
    collectAliases,
  )
}

function collectAliases(text: string, before: HostAliases = []): HostAliases {
  if (text === '') return []
  const [name = '', target = '', ...rest] = text.toLowerCase().split('=')
  const isName = (one: string) => /^([a-z0-9_-]{1,63}\.)*[a-z][a-z0-9-]{0,62}$/.test(one)
  if (rest.length > 0 || !isName(name.replace(/^\*\./, '')) || !(isName(target) || parseIpAddress(target)))
    throw new InvalidArgumentError('expected NAME=IP or NAME=NAME, such as db.test=host.skedia.internal.')
  if (/(^|\.)cluster\.local$/.test(name))
    throw new InvalidArgumentError('names in cluster.local belong to Services; use one of type ExternalName.')
  return [...before, [name, target]]
}

/** Parses a comma-separated list such as `10.0.0.2,10.0.0.2:5353,[fd00::2]:53`. */
export function parseUpstreams(text: string): readonly Address[] {
  return text.split(',').map((server) => {
    const address = /^[\d.]+$|^[^[\]]*:[^[\]]*:[^[\]]*$/.test(server)
      ? { host: server, port: dnsPort }
      : parseAddress(server)
    if (!/^[\d.]+$|:/.test(address.host))
      throw new InvalidArgumentError(`expected the IP address of a DNS server, found ${server}.`)
    return address
  })
}

/**
 * Like `parseUpstreams`, for `skedia up`. Its nodes have their own network namespaces, so it refuses every
 * loopback address except 127.0.0.1, the only one that they can reach on the host.
 */
export function parseUpstreamsOfNodes(text: string): readonly Address[] {
  const servers = parseUpstreams(text)
  const unreachable = servers.find(({ host }) => isLoopbackAddress(host) && host !== '127.0.0.1')
  if (unreachable === undefined) return servers
  throw new InvalidArgumentError(
    `nodes cannot reach ${unreachable.host} on this machine; let the server listen on 127.0.0.1, or omit the flag if /etc/resolv.conf names it.`,
  )
}
