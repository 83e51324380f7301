/** Cluster DNS flags. They are separate from `dns.ts` so that parsing them does not load the DNS server. */
import { type Command, InvalidArgumentError } from 'commander'
import type { Address } from '../../platform/network.ts'
import { parseAddress } from './component-flags.ts'

export const dnsPort = 53

export interface DnsFlags {
  readonly clusterDomain: string
  readonly dnsUpstream?: readonly Address[]
  readonly dnsStateFile?: string
  readonly dnsRelay?: string
}

/** Adds `--dns-upstream`, `--dns-relay` and `--dns-state-file`. */
export function addDnsFlags(command: Command): Command {
  return command
    .option(
      '--dns-upstream <ip[:port],…>',
      "DNS servers for names outside the cluster (default: the host's)",
      parseUpstreams,
    )
    .option('--dns-relay <ip>', "relay to query if the host's DNS servers listen only on loopback")
    .option('--dns-state-file <file>', 'file that caches DNS records for API outages')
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
